"""The chapters of the course: their names, their notebooks, and which of them a lab can run."""

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

lazy from nbformat import NotebookNode

from halab.core import manifests
from halab.core.errors import UsageError, make_unknown_name_error
from halab.core.manifests import Manifest, Value
from halab.core.paths import IN_CHECKOUT, NOTEBOOKS
from halab.core.settings import PREFIX
lazy from halab.core.settings import Settings

#: Stands in an exercise until somebody answers it.
MISSING = "your_answer_is_missing"
_OURS = manifests.read(NOTEBOOKS).values()
#: The numbers of our chapters that any lab can run.
ANYWHERE = tuple(manifest.name[:2] for manifest in _OURS if not manifest.capabilities)


def all_manifests() -> dict[str, Manifest]:
    """Name -> manifest of all chapters. Raises UsageError for a wrong manifest."""
    return manifests.read(NOTEBOOKS, *manifests.list_teacher_folders())


def names() -> list[str]:
    """Return the names of the chapters in order: `01-environment`, `02-corosync`, …"""
    return list(all_manifests())


def number(name: str) -> int:
    """Return the number of a chapter from its name: 3 for `03-pacemaker`."""
    return int(name.split("-")[0])


def path(name: str) -> Path:
    """Return the notebook of a chapter."""
    manifest = all_manifests().get(name)
    return manifest.notebook if manifest else NOTEBOOKS / f"{name}.ipynb"


#: The pace of a student who reads the text and runs the cells.
WORDS = 100
EXERCISE = 5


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

    The time is that of its manifest; else it follows from the text and the number of exercises.
    """
    first = notebook.cells[0].source
    manifest = all_manifests().get(name)
    # Paragraphs such as "**Goal.** Build a cluster.": the bold title -> the text.
    paragraphs = dict(re.findall(r"^\*\*(.+?)\.\*\* *(.*)", first, re.M))
    return Facts(
        name=name,
        title=first.partition("\n")[0].lstrip("# ") or name,
        goal=paragraphs.get("Goal", ""),
        needs=paragraphs.get("What you need", ""),
        minutes=round(60 * manifest.hours) if manifest and manifest.hours else _minutes(notebook),
    )


def _minutes(notebook: NotebookNode) -> int:
    """Estimate how long a student needs, in steps of 5 minutes."""
    text = " ".join(cell.source for cell in notebook.cells if cell.cell_type == "markdown")
    exercises = sum("exercise" in cell.metadata.get("halab", {}) for cell in notebook.cells)
    return 5 * round((len(text.split()) / WORDS + EXERCISE * exercises) / 5)


def stated_points(name: str) -> float:
    """What a chapter is worth, as its notebook says; 0 if it does not."""
    try:
        return _points_in(path(name).read_bytes())
    except OSError, ValueError, TypeError, AttributeError, LookupError:
        return 0


@lru_cache(maxsize=32)
def _points_in(data: bytes) -> float:
    notebook = json.loads(data)
    cells = [cell["metadata"].get("nbgrader", {}) for cell in notebook["cells"]]
    stated = notebook["metadata"].get("halab", {}).get("points")
    return stated or sum(about.get("points", 0) for about in cells)


def way_to(name: str) -> list[Manifest]:
    """The manifests of a chapter and of those that it builds on, the first one first."""
    chapter_manifests = all_manifests()
    way = [chapter_manifests[named(name)]]
    while way[0].after:
        way.insert(0, chapter_manifests[way[0].after])
    return way


def goes_on(name: str, previous: str | None) -> bool:
    """True if a chapter can begin on the cluster that the chapter `previous` has left."""
    manifest = all_manifests()[name]
    return previous is not None and manifest.after == previous and not manifest.fresh


def following(name: str) -> str:
    """The chapter that comes after this one; empty if the student has a choice."""
    later = [one for one in all_manifests().values() if one.after == name]
    later = [one for one in later if not one.optional] or later
    return later[0].name if len(later) == 1 else ""


def leading_to(name: str, among: Collection[str]) -> list[str]:
    """Those of these chapters that lead to a chapter without a gap, on one cluster, in order."""
    before = all_manifests()[name].after or ""
    if before in among and goes_on(name, before):
        return [*leading_to(before, among), before]
    return []


def named(which: str, known: list[str] | None = None) -> str:
    """Return the full name of a chapter from its name or number.

    `known` are the chapters to choose from; by default all. Raises UsageError if there is none.
    """
    known = names() if known is None else known
    for name in known:
        if which == name or which.zfill(2) == name.split("-")[0]:
            return name
    raise make_unknown_name_error("chapter", which, known)


def possible(chosen: list[str], settings: Settings) -> list[str]:
    """Return those of the chosen chapters that a lab with these settings can run.

    Raises UsageError when it can run none of them.
    """
    chapter_manifests = all_manifests()
    runnable, lacking_capabilities = [], []
    for name in chosen:
        needs = chapter_manifests[name].capabilities if name in chapter_manifests else ()
        unmet = [need for need in needs if not getattr(settings.capabilities, need)]
        lacking_capabilities += unmet
        if not unmet and not other_settings(name, settings):
            runnable.append(name)
    if chosen and not runnable:
        raise _explain_why_none_runs(chosen, lacking_capabilities, settings)
    return runnable


def _explain_why_none_runs(
    chosen: list[str], lacking_capabilities: list[str], settings: Settings
) -> UsageError:
    """Return the error for a lab that can run none of the chosen chapters."""
    capabilities = settings.capabilities
    needed_settings = other_settings(chosen[0], settings)
    if needed_settings and (capabilities.private_host or not lacking_capabilities):
        message = f"this lab cannot run {chosen[0]}: it needs {needed_settings}"
        return UsageError(message, fix=_second_lab(chosen[0], settings))
    if capabilities.private_host:
        missing = f"{', '.join(lacking_capabilities)}, which the engine {settings.engine} lacks"
    elif capabilities.makes_nodes:
        missing = "a network of the lab's own; this lab has host = system"
    else:
        missing = "nodes that halab makes; this lab has machines of an inventory"
    return UsageError(
        f"this lab cannot run {', '.join(chosen)}: it needs {missing}",
        fix=f"halab run --from {ANYWHERE[0]} --to {ANYWHERE[-1]}",
    )


def other_settings(name: str, settings: Settings) -> str:
    """The settings that a chapter needs and this lab lacks, as text."""
    return as_text(lacking_settings(name, settings)) if name in all_manifests() else ""


def lacking_settings(name: str, settings: Settings) -> dict[str, Value]:
    """The settings that a chapter and those before it demand, and that this lab does not have."""
    return {
        key: value
        for key, value in demanded_settings(name).items()
        if getattr(settings, key) != value
    }


def demanded_settings(name: str) -> dict[str, Value]:
    """The settings that a chapter and those before it demand."""
    demanded: dict[str, Value] = {}
    for manifest in way_to(name):
        demanded.update(manifest.settings.items())
    return demanded


def on_machines(name: str) -> bool:
    """True if a chapter demands virtual machines."""
    return demanded_settings(name).get("engine") == "vm"


def as_text(settings: Mapping[str, Value]) -> str:
    return ", ".join(f"{key}={str(value).lower()}" for key, value in settings.items())


def as_variables(settings: Mapping[str, Value]) -> dict[str, str]:
    """The variables that give a lab these settings."""
    return {f"{PREFIX}{key.upper()}": str(value).lower() for key, value in settings.items()}


def lab_for(name: str) -> str:
    """The name of a student's second lab, for a chapter that the first one cannot run."""
    return f"chapter-{name[:2]}"


def _second_lab(name: str, settings: Settings) -> str:
    """How a student opens a chapter that demands other settings, and what that takes."""
    variables = as_variables({"name": lab_for(name), **lacking_settings(name, settings)})
    words = [f"{key}={value}" for key, value in variables.items()]
    command = " ".join([*words, "make lab" if IN_CHECKOUT else "halab lab"])
    text = f"close JupyterLab, and open it in a second lab; your own cluster stays: `{command}`"
    if on_machines(name):
        text += ". That lab needs QEMU and a further image. Without KVM it is many times slower"
    return text
