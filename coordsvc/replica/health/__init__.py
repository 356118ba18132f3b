"""Whether a member is fit: its disk, its state beside the others', its version."""
