"""Undo an experiment of halab 0.6 that a stored cluster may still have.

Before a cell breaks something, halab stores a note with the cell's label, to undo the cell later.
Such a note can name an experiment that the chapter no longer has.
"""

from halab.drills.node_repair import APACHE, BACKUP
from halab.lab.lab import Lab


def _put_the_file_back(lab: Lab) -> str:
    """Undo the cell that moved Apache's file away, and return what was done, if anything."""
    node = lab.node(2)
    was_away = node.run("mv %s %s", APACHE + BACKUP, APACHE).ok
    return f"put {APACHE} back on {node.name}" if was_away else ""


#: The label in a stored note -> what undoes that cell.
UNDO = {"file lost": _put_the_file_back}
