"""The parts of compare-behaviour.py. tests/behaviour/README.md defines the file formats."""
