"""The released names of this module. The code is in `_boot` and `_clusters`."""

from halab.course._boot import resume, until_settled
from halab.course._clusters import choose, restore, set_aside

__all__ = ["choose", "restore", "resume", "set_aside", "until_settled"]
