"""The commands of `halab`."""

from halab import _moved

_moved.add_old_names(__name__)
