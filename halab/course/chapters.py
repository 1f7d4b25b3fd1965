"""The chapters of the course: their names, their notebooks, and which of them a lab can run."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from halab.core.errors import UsageError, unknown
from halab.core.files import refuse_untrusted
from halab.core.paths import IN_CHECKOUT, NOTEBOOKS, ROOT

if TYPE_CHECKING:
    from nbformat import NotebookNode

    from halab.core.settings import Settings

#: Stands in an exercise until somebody answers it.
MISSING = "your_answer_is_missing"
#: The chapters that need neither nodes that halab makes nor a network of the lab's own. Chapter 01
#: makes the nodes and switches forwarding and rules off. Chapters 06 and 07 cut the power through
#: the hypervisor and drop packets on the bridge.
ANYWHERE = ("02", "03", "04", "05")
#: From this chapter on a node dies, so at least three nodes are needed: the others must be a
#: majority.
FIRST_WITH_A_LOSS = 4


def names() -> list[str]:
    """Return the names of the chapters in order: `01-environment`, `02-corosync`, …"""
    return [path.stem for path in sorted(NOTEBOOKS.glob("[0-9][0-9]-*.ipynb"))]


def number(name: str) -> int:
    """Return the number of a chapter from its name: 3 for `03-pacemaker`."""
    return int(name.split("-")[0])


def path(name: str) -> Path:
    """Return the notebook of a chapter."""
    return NOTEBOOKS / f"{name}.ipynb"


#: Words per minute for a student who reads and runs the cells, and minutes per exercise.
WORDS, EXERCISE = 100, 5


@dataclass(frozen=True)
class Facts:
    """What a chapter is about.

    `title` begins with the number: `1. The environment`. `minutes` are an estimate.
    """

    name: str
    title: str
    goal: str
    needs: str
    minutes: int


def facts(name: str, notebook: NotebookNode) -> Facts:
    """Return what the first cell of a chapter says about it; "" for what it does not say.

    The time follows from the length of the text and the number of exercises.
    """
    first = notebook.cells[0].source
    paragraphs = dict(re.findall(r"^\*\*(.+?)\.\*\* *(.*)", first, re.M))
    return Facts(
        name=name,
        title=first.splitlines()[0].lstrip("# "),
        goal=paragraphs.get("Goal", ""),
        needs=paragraphs.get("What you need", ""),
        minutes=_minutes(notebook),
    )


def _minutes(notebook: NotebookNode) -> int:
    """Estimate how long a student needs, in steps of 5 minutes."""
    text = " ".join(cell.source for cell in notebook.cells if cell.cell_type == "markdown")
    exercises = sum("exercise" in cell.metadata.get("halab", {}) for cell in notebook.cells)
    return 5 * round((len(text.split()) / WORDS + EXERCISE * exercises) / 5)


def up_to(name: str) -> list[Path]:
    """Return the notebooks of the chapters up to and including this one."""
    return [path(each) for each in names() if each <= name]


def named(which: str, known: list[str] | None = None) -> str:
    """Return the full name of a chapter from its name or number.

    `known` are the chapters to choose from; by default all. Raises UsageError if there is none.
    """
    known = names() if known is None else known
    for name in known:
        if which == name or which.zfill(2) == name.split("-")[0]:
            return name
    raise unknown("chapter", which, known)


def pick(first: str | None, last: str | None) -> list[str]:
    """Return the chapters from `first` to `last`, by name or number; None means no limit.

    Raises UsageError for an unknown chapter, and for a range that holds no chapter.
    """
    known = names()
    begin = known.index(named(first)) if first is not None else 0
    end = known.index(named(last)) if last is not None else len(known) - 1
    if begin > end:
        raise UsageError(
            f"--from {first} is a later chapter than --to {last}",
            fix="give --from the earlier chapter",
        )
    return known[begin : end + 1]


def possible(chosen: list[str], settings: Settings) -> list[str]:
    """Return those of these chapters that a lab with these settings can run.

    Raises UsageError when it can run none of them.
    """
    capabilities = settings.capabilities
    if capabilities.private_host:
        return chosen
    left = [name for name in chosen if name[:2] in ANYWHERE]
    if not left:
        if capabilities.makes_nodes:
            missing = "a network of the lab's own; this lab has host = system"
        else:
            missing = "nodes that halab makes; this lab has machines of an inventory"
        raise UsageError(
            f"this lab cannot run {', '.join(chosen)}: it needs {missing}",
            fix="halab run --from 02 --to 05",
        )
    return left


def require_nodes(chosen: list[str], nodes: int) -> None:
    """Raise UsageError when one of these chapters needs more nodes than the lab has."""
    if nodes >= 3:
        return
    for name in chosen:
        if number(name) >= FIRST_WITH_A_LOSS:
            raise UsageError(
                f"{name} needs at least three nodes, and this lab has {nodes}",
                fix="`halab down; HALAB_NODES=3 halab run`, or `halab run --to 03`",
            )


def refuse_strangers_folder() -> None:
    """Raise UsageError when other users may change what lies in the working directory.

    An installed package starts its kernels there, and they import from there. A checkout's code
    belongs to whoever owns the checkout anyway.
    """
    if not IN_CHECKOUT:
        refuse_untrusted(ROOT, "working directory")
