"""The process itself: memory, descriptors, threads, logs, the service manager."""
