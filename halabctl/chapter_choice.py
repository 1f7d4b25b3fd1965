"""Which chapters a command runs, by its `--from`, `--to` or list, and whether this lab can."""

import re
from pathlib import Path

from halab.core.errors import UsageError
from halab.core.files import refuse_untrusted
from halab.core.paths import IN_CHECKOUT, ROOT
from halab.course.chapters import all_manifests, list_manifests_up_to, names, resolve_name


def list_notebooks_up_to(name: str) -> list[Path]:
    """Return the notebooks of the chapters that this one builds on, and its own, in order."""
    return [manifest.notebook for manifest in list_manifests_up_to(name)]


def select_range(first: str | None, last: str | None) -> list[str]:
    """Return the chapters from `first` to `last`, by name or number.

    Without `first`, they begin with the first chapter. Without `last`, they end with the last
    chapter that is not optional, or with `first` if that comes later.

    Raises UsageError for an unknown chapter, and for a range that holds no chapter.
    """
    all_names = names()
    begin = all_names.index(resolve_name(first)) if first is not None else 0
    required_indexes = [
        index for index, manifest in enumerate(all_manifests().values()) if not manifest.optional
    ]
    end = (
        all_names.index(resolve_name(last)) if last is not None else max([begin, *required_indexes])
    )
    if begin > end:
        raise UsageError(
            f"--from {first} is a later chapter than --to {last}",
            fix="give --from the earlier chapter",
        )
    return all_names[begin : end + 1]


def select_from_options(first: str | None, last: str | None, listed: str | None) -> list[str]:
    """Return the chapters of a list such as `01-07,12`, or else those from `first` to `last`.

    Raises UsageError for an unknown chapter, and if both ways are used.
    """
    if listed is None:
        return select_range(first, last)
    if first is not None or last is not None:
        raise UsageError("--chapters excludes --from and --to", fix="leave out one of them")
    all_names, chosen = names(), set()
    for word in listed.split(","):
        span = re.fullmatch(r"\s*(\d+)\s*[-–]\s*(\d+)\s*", word)
        ends = span.groups() if span else [word.strip()] * 2
        begin, end = (all_names.index(resolve_name(bound)) for bound in ends)
        if begin > end:
            raise UsageError(f"the chapters {word} run backwards", fix="write it like 01-07,12")
        chosen.update(all_names[begin : end + 1])
    return [name for name in all_names if name in chosen]


def require_nodes(chosen: list[str], nodes: int) -> None:
    """Raise UsageError when one of these chapters needs more nodes than the lab has."""
    manifests = all_manifests()
    for name in chosen:
        needed = manifests[name].nodes
        if nodes < needed:
            fitting = [manifest.name for manifest in manifests.values() if manifest.nodes <= nodes]
            raise UsageError(
                f"{name} needs at least {needed} nodes, and this lab has {nodes}",
                fix=f"`halab down; HALAB_NODES={needed} halab run`, "
                f"or `halab run --to {max(other for other in fitting if other < name)[:2]}`",
            )


def refuse_untrusted_working_directory() -> None:
    """Raise UsageError when other users may change what lies in the working directory.

    An installed package starts its kernels there, and they import from there. A checkout's code
    belongs to whoever owns the checkout anyway.
    """
    if not IN_CHECKOUT:
        refuse_untrusted(ROOT, "working directory")
