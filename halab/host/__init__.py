"""The lab host: its start, its supervisor, its daemons and its network."""

from halab import _moved

_moved.add_old_names(__name__)
