"""A replicated coordination service: locks, sessions, watches and small files.

PYTEST_DONT_REWRITE: or pytest, for the plugin's sake, warns who has imported this before it.
"""

__version__ = "0.1.0"
