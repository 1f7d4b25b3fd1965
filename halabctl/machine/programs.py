"""The programs that halab, the chapters and the checks call, and the packages that contain them.

`programs.txt` lists them. `install/setup` reads it too, before there is a Python.
"""

import platform
from dataclasses import dataclass
from pathlib import Path

from halab.core.settings import Settings

TABLE = Path(__file__).with_suffix(".txt")


@dataclass(frozen=True)
class Package:
    """A row of the table: what needs a Debian package, and which of its programs are called."""

    needed_by: str
    name: str
    programs: tuple[str, ...]


def packages() -> list[Package]:
    """All rows of the table."""
    rows = []
    for line in TABLE.read_text().splitlines():
        if line and not line.startswith("#"):
            needed_by, name, *programs = line.replace("{machine}", platform.machine()).split()
            rows.append(Package(needed_by, name, tuple(programs)))
    return rows


def groups(settings: Settings) -> list[str]:
    """Those who need programs for a lab with these settings, as the table names them."""
    wanted = list(settings.capabilities.programs)
    if settings.bridge_type == "openvswitch":
        wanted.append("openvswitch")
    if settings.uplink:
        wanted.append("uplink")
    return wanted


def needed_by(who: str) -> dict[str, str]:
    """Program -> the Debian package that contains it, for one value of the table's first column."""
    found: dict[str, str] = {}
    for row in packages():
        if row.needed_by == who:
            found |= dict.fromkeys(row.programs, row.name)
    return found
