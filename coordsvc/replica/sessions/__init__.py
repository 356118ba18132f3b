"""Who is attached, what they have pending, and who has lapsed or closes."""
