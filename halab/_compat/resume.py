"""The names that `halab.course._resume` had."""

from halab.course._clusters import set_aside
from halabctl.run.booting import resume, until_settled
from halabctl.run.exchange import choose, restore

__all__ = ["choose", "restore", "resume", "set_aside", "until_settled"]
