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


def read_packages() -> list[Package]:
    """Return all rows of the table."""
    rows = []
    for line in TABLE.read_text().splitlines():
        if line and not line.startswith("#"):
            needed_by, name, *programs = line.replace("{machine}", platform.machine()).split()
            rows.append(Package(needed_by, name, tuple(programs)))
    return rows


def list_groups(settings: Settings) -> list[str]:
    """Return the groups in the table's first column that a lab with these settings needs."""
    wanted = list(settings.capabilities.programs)
    if settings.bridge_type == "openvswitch":
        wanted.append("openvswitch")
    if settings.uplink:
        wanted.append("uplink")
    return wanted


def find_needed_programs(group: str) -> dict[str, str]:
    """Return program -> the Debian package that contains it, for one group of the table."""
    packages_by_program: dict[str, str] = {}
    for row in read_packages():
        if row.needed_by == group:
            packages_by_program |= dict.fromkeys(row.programs, row.name)
    return packages_by_program
