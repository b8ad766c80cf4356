"""The modules of bad-days.py."""
