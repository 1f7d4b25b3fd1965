"""The lab and its nodes, and what observes them from outside."""

from halab._compat import first_release

first_release.add_old_names(__name__)
