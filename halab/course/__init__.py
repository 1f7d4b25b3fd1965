"""The chapters: running them, checking them, resetting to their start, the student's edition."""

from halab._compat import first_release

first_release.add_old_names(__name__)
