"""Commands on their way into the log, and the log on its way to the disk."""
