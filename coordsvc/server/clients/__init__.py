"""The ports for clients: accepting, reading, sending to many, closing."""
