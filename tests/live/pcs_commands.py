"""The crm commands that `test_pcs.py` compares with their pcs commands on copies of a CIB."""

import nbformat

from halab.course import chapters
from halabctl import chapter_choice
from halabctl.editions import pcs

#: Commands that need a running cluster.
LIVE = (
    "crm cluster",
    "crm node",
    "crm report",
    "crm resource cleanup",
    "crm resource restart",
    "crm status",
)


def typed() -> list[str]:
    """Return the crm commands of the required chapters that need no cluster."""
    found = []
    for name in chapter_choice.select_range(None, None):
        for cell in nbformat.read(chapters.path(name), as_version=4).cells:
            if cell.cell_type == "code":
                found += pcs.find_commands(cell.source)
    found = [command.replace("%s", "pacemaker02").replace(" --wait", "") for command in found]
    return [command for command in found if not command.startswith(LIVE)]


COMMANDS = typed()
