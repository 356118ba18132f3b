"""Links to the other members: where they are, dialling, and telling that a link lives."""
