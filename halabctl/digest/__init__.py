"""Digests of the code and the course, which name kept disks and date grades."""
