"""The modules that `scripts/package.py` uses to build the release packages."""
