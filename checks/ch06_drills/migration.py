"""Undo an experiment of halab 0.6, whose note may still lie on a cluster."""

from halab.drills.node_repair import APACHE, BACKUP
from halab.lab.lab import Lab


def _put_the_file_back(lab: Lab) -> str:
    """Undo the cell that moved Apache's file away, and return what was done, if anything."""
    node = lab.node(2)
    was_away = node.run("mv %s %s", APACHE + BACKUP, APACHE).ok
    return f"put {APACHE} back on {node.name}" if was_away else ""


#: The label in a stored note -> what undoes that cell.
UNDO = {"file lost": _put_the_file_back}
