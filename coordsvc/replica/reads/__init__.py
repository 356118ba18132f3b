"""When a read may be served: its round, and its wait for the state."""
