"""The whole lab inside one QEMU guest, for a user without root (docs/guest.md).

`install/guest/halab` runs this before anything is installed, so it needs only Python 3.9's standard
library.
"""

import os
import sys
from pathlib import Path

HERE = Path(__file__).absolute().parent
ROOT = HERE.parents[1]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "halab-guest").absolute()
DATA = Path(os.environ.get("XDG_DATA_HOME") or Path.home() / ".local/share", CACHE.name).absolute()
MIRROR = os.environ.get("HALAB_MIRROR", "http://deb.debian.org/debian").rstrip("/")


class Failure(Exception):
    """What is wrong, and what to do."""


def say(text: str) -> None:
    """Tell the user. stdout belongs to halab."""
    print(f"guest: {text}", file=sys.stderr, flush=True)
