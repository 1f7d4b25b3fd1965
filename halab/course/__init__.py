"""The chapters: running them, checking them, resetting to their start, the student's edition."""

from halab import _moved

_moved.add_old_names(__name__)
