"""Snapshots: when one is taken, how it is stored, sent and taken in."""
