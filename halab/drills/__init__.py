"""Faults, their repair, and what a client outside sees meanwhile."""

from halab._compat import first_release

first_release.add_old_names(__name__)
