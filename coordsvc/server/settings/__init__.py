"""What a node is told to be: options, where their values come from, and how they are checked."""
