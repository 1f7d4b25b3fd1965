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
_BUILTIN_MANIFESTS = manifests.read(NOTEBOOKS).values()
#: The numbers of our chapters that any lab can run.
RUNNABLE_ANYWHERE = tuple(
    manifest.name[:2] for manifest in _BUILTIN_MANIFESTS if not manifest.capabilities
)


def all_manifests() -> dict[str, Manifest]:
    """Return name -> manifest of all chapters. Raises UsageError for a wrong manifest."""
    return manifests.read(NOTEBOOKS, *manifests.list_teacher_folders())


def names() -> list[str]:
    """Return the names of the chapters in order: `01-environment`, `02-corosync`, …"""
    return list(all_manifests())


def parse_number(name: str) -> int:
    """Return the number of a chapter from its name: 3 for `03-pacemaker`."""
    return int(name.split("-")[0])


def path(name: str) -> Path:
    """Return the notebook of a chapter."""
    manifest = all_manifests().get(name)
    return manifest.notebook if manifest else NOTEBOOKS / f"{name}.ipynb"


#: The pace of a student who reads the text and runs the cells.
WORDS_PER_MINUTE = 100
MINUTES_PER_EXERCISE = 5


@dataclass(frozen=True)
class Overview:
    """What a chapter is about, for the first page and the book.

    `title` begins with the number: `1. The environment`. `minutes` are an estimate.
    """

    name: str
    title: str
    goal: str
    needs: str
    minutes: int


def read_overview(name: str, notebook: NotebookNode) -> Overview:
    """Return what the first cell of a chapter says about it; "" for what it does not say.

    The time is that of its manifest; else it follows from the text and the number of exercises.
    """
    first_cell = notebook.cells[0].source
    manifest = all_manifests().get(name)
    # Paragraphs such as "**Goal.** Build a cluster.": the bold title -> the text.
    paragraphs = dict(re.findall(r"^\*\*(.+?)\.\*\* *(.*)", first_cell, re.M))
    return Overview(
        name=name,
        title=first_cell.partition("\n")[0].lstrip("# ") or name,
        goal=paragraphs.get("Goal", ""),
        needs=paragraphs.get("What you need", ""),
        minutes=round(60 * manifest.hours)
        if manifest and manifest.hours
        else _estimate_minutes(notebook),
    )


def _estimate_minutes(notebook: NotebookNode) -> int:
    """Estimate how long a student needs, in steps of 5 minutes."""
    text = " ".join(cell.source for cell in notebook.cells if cell.cell_type == "markdown")
    exercise_count = sum("exercise" in cell.metadata.get("halab", {}) for cell in notebook.cells)
    return 5 * round(
        (len(text.split()) / WORDS_PER_MINUTE + MINUTES_PER_EXERCISE * exercise_count) / 5
    )


def read_stated_points(name: str) -> float:
    """Return the points that a chapter's notebook says it is worth; 0 if it does not say."""
    try:
        return _parse_points(path(name).read_bytes())
    except OSError, ValueError, TypeError, AttributeError, LookupError:
        return 0


@lru_cache(maxsize=32)
def _parse_points(content: bytes) -> float:
    """Return the points in a notebook's metadata, or else the sum of its cells' points."""
    notebook = json.loads(content)
    nbgrader_metadata = [cell["metadata"].get("nbgrader", {}) for cell in notebook["cells"]]
    stated = notebook["metadata"].get("halab", {}).get("points")
    return stated or sum(metadata.get("points", 0) for metadata in nbgrader_metadata)


def list_manifests_up_to(name: str) -> list[Manifest]:
    """Return the manifests of the chapters that this one builds on, and its own, in order."""
    chapter_manifests = all_manifests()
    chain = [chapter_manifests[resolve_name(name)]]
    while chain[0].after:
        chain.insert(0, chapter_manifests[chain[0].after])
    return chain


def can_follow(name: str, previous: str | None) -> bool:
    """Tell whether a chapter can begin on the cluster that the chapter `previous` has left."""
    manifest = all_manifests()[name]
    return previous is not None and manifest.after == previous and not manifest.fresh


def find_next(name: str) -> str:
    """Return the chapter that comes after this one; empty if there is none, or a choice."""
    successors = [manifest for manifest in all_manifests().values() if manifest.after == name]
    successors = [manifest for manifest in successors if not manifest.optional] or successors
    return successors[0].name if len(successors) == 1 else ""


def list_predecessors(name: str, among: Collection[str]) -> list[str]:
    """Return the chapters of `among` that run right before this one on its cluster, in order."""
    previous = all_manifests()[name].after or ""
    if previous in among and can_follow(name, previous):
        return [*list_predecessors(previous, among), previous]
    return []


def resolve_name(name_or_number: str, known: list[str] | None = None) -> str:
    """Return the full name of a chapter from its name or number.

    `known` are the chapters to choose from; by default all. Raises UsageError if there is none.
    """
    known = names() if known is None else known
    for name in known:
        if name_or_number == name or name_or_number.zfill(2) == name.split("-")[0]:
            return name
    raise make_unknown_name_error("chapter", name_or_number, known)


def select_runnable(chosen: list[str], settings: Settings) -> list[str]:
    """Return those of the chosen chapters that a lab with these settings can run.

    Raises UsageError when it can run none of them.
    """
    chapter_manifests = all_manifests()
    runnable, lacking_capabilities = [], []
    for name in chosen:
        needs = chapter_manifests[name].capabilities if name in chapter_manifests else ()
        unmet = [need for need in needs if not getattr(settings.capabilities, need)]
        lacking_capabilities += unmet
        if not unmet and not describe_lacking_settings(name, settings):
            runnable.append(name)
    if chosen and not runnable:
        raise _explain_why_none_runs(chosen, lacking_capabilities, settings)
    return runnable


def _explain_why_none_runs(
    chosen: list[str], lacking_capabilities: list[str], settings: Settings
) -> UsageError:
    """Return the error for a lab that can run none of the chosen chapters."""
    capabilities = settings.capabilities
    needed_settings = describe_lacking_settings(chosen[0], settings)
    if needed_settings and (capabilities.private_host or not lacking_capabilities):
        message = f"this lab cannot run {chosen[0]}: it needs {needed_settings}"
        return UsageError(message, fix=_explain_second_lab(chosen[0], settings))
    if capabilities.private_host:
        missing = f"{', '.join(lacking_capabilities)}, which the engine {settings.engine} lacks"
    elif capabilities.makes_nodes:
        missing = "a network of the lab's own; this lab has host = system"
    else:
        missing = "nodes that halab makes; this lab has machines of an inventory"
    return UsageError(
        f"this lab cannot run {', '.join(chosen)}: it needs {missing}",
        fix=f"halab run --from {RUNNABLE_ANYWHERE[0]} --to {RUNNABLE_ANYWHERE[-1]}",
    )


def describe_lacking_settings(name: str, settings: Settings) -> str:
    """Return the settings that a chapter needs and this lab lacks, as `key=value` text."""
    return format_settings(find_lacking_settings(name, settings)) if name in all_manifests() else ""


def find_lacking_settings(name: str, settings: Settings) -> dict[str, Value]:
    """Return the settings that a chapter and those before it demand, and that this lab lacks."""
    return {
        key: value
        for key, value in collect_demanded_settings(name).items()
        if getattr(settings, key) != value
    }


def collect_demanded_settings(name: str) -> dict[str, Value]:
    """Return the settings that a chapter and those before it demand."""
    demanded: dict[str, Value] = {}
    for manifest in list_manifests_up_to(name):
        demanded.update(manifest.settings.items())
    return demanded


def needs_virtual_machines(name: str) -> bool:
    """Tell whether a chapter demands virtual machines."""
    return collect_demanded_settings(name).get("engine") == "vm"


def format_settings(settings: Mapping[str, Value]) -> str:
    """Return settings as text, such as `engine=vm, nodes=2`."""
    return ", ".join(f"{key}={str(value).lower()}" for key, value in settings.items())


def make_environment(settings: Mapping[str, Value]) -> dict[str, str]:
    """Return the environment variables that give a lab these settings."""
    return {f"{PREFIX}{key.upper()}": str(value).lower() for key, value in settings.items()}


def name_second_lab(name: str) -> str:
    """Return the name of a student's second lab, for a chapter that the first lab cannot run."""
    return f"chapter-{name[:2]}"


def _explain_second_lab(name: str, settings: Settings) -> str:
    """Say how to open a chapter that demands other settings in a second lab."""
    variables = make_environment(
        {"name": name_second_lab(name), **find_lacking_settings(name, settings)}
    )
    assignments = [f"{key}={value}" for key, value in variables.items()]
    command = " ".join([*assignments, "make lab" if IN_CHECKOUT else "halab lab"])
    text = f"close JupyterLab, and open it in a second lab; your own cluster stays: `{command}`"
    if needs_virtual_machines(name):
        text += ". That lab needs QEMU and a further image. Without KVM it is many times slower"
    return text
