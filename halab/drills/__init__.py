"""Faults, their repair, and what a client outside sees meanwhile."""

from halab import _moved

_moved.add_old_names(__name__)
