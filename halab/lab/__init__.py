"""The lab and its nodes, and what observes them from outside."""

from halab import _moved

_moved.add_old_names(__name__)
