"""TLS: contexts, handshakes in turns, and connections once they have a key."""
