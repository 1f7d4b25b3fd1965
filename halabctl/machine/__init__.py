"""This machine: what it lacks for a lab, and what halab installs and removes."""
