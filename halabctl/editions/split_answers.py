"""Answers that span several cells, in notebooks from before a second try took back the first."""

import re

from nbformat import NotebookNode

#: The first line of an exercise's shell cell, and what it prints when it takes back a try.
TRY = re.compile(r"\A\s*%%(?:nodes?|host|console) .*--exercise[ =]([\w-]+)")
TAKEN_BACK = re.compile("Put back as before your last try|Stopped corosync on|from your last try")


def keep(old: NotebookNode, new: NotebookNode) -> None:
    """In `new`, let further cells of an exercise add to its first one, if they did so in `old`."""
    outputs = str([cell.get("outputs") for cell in old.cells])
    was_additive = _having(old, "exercise") and not _having(old, "changes")
    if not was_additive or not _having(new, "changes") or TAKEN_BACK.search(outputs):
        return
    # Each cell of these began anew even then.
    anew = _having(old, "undo") - _having(new, "changes")
    seen: set[str] = set()
    for cell in new.cells:
        if cell.cell_type == "code" and (found := TRY.match(cell.source)):
            if found[1] in seen - anew:
                cell.source = f"{found[0]} --keep{cell.source[found.end() :]}"
            seen.add(found[1])


def _having(notebook: NotebookNode, key: str) -> set[str]:
    """The exercises whose metadata has this key."""
    found = [cell.metadata.get("halab") for cell in notebook.cells]
    return {str(one.get("exercise")) for one in found if isinstance(one, dict) and key in one}
