"""Which chapters a command runs, by its `--from`, `--to` or list, and whether this lab can."""

import re
from pathlib import Path

from halab.core.errors import UsageError
from halab.core.files import refuse_untrusted
from halab.core.paths import IN_CHECKOUT, ROOT
from halab.course.chapters import all_manifests, list_manifests_up_to, names, resolve_name


def up_to(name: str) -> list[Path]:
    """Return the notebooks of the chapters that this one builds on, and its own, in order."""
    return [record.notebook for record in list_manifests_up_to(name)]


def pick(first: str | None, last: str | None) -> list[str]:
    """Return the chapters from `first` to `last`, by name or number.

    Without `first`, they begin with the first chapter. Without `last`, they end with the last
    chapter that is not optional, or with `first` if that comes later.

    Raises UsageError for an unknown chapter, and for a range that holds no chapter.
    """
    known = names()
    begin = known.index(resolve_name(first)) if first is not None else 0
    required = [k for k, record in enumerate(all_manifests().values()) if not record.optional]
    end = known.index(resolve_name(last)) if last is not None else max([begin, *required])
    if begin > end:
        raise UsageError(
            f"--from {first} is a later chapter than --to {last}",
            fix="give --from the earlier chapter",
        )
    return known[begin : end + 1]


def from_list(first: str | None, last: str | None, listed: str | None) -> list[str]:
    """The chapters of a list such as `01-07,12`; without a list, as `pick`. Raises UsageError."""
    if listed is None:
        return pick(first, last)
    if first is not None or last is not None:
        raise UsageError("--chapters excludes --from and --to", fix="leave out one of them")
    known, found = names(), set()
    for word in listed.split(","):
        span = re.fullmatch(r"\s*(\d+)\s*[-–]\s*(\d+)\s*", word)
        ends = span.groups() if span else [word.strip()] * 2
        begin, end = (known.index(resolve_name(one)) for one in ends)
        if begin > end:
            raise UsageError(f"the chapters {word} run backwards", fix="write it like 01-07,12")
        found.update(known[begin : end + 1])
    return [name for name in known if name in found]


def require_nodes(chosen: list[str], nodes: int) -> None:
    """Raise UsageError when one of these chapters needs more nodes than the lab has."""
    records = all_manifests()
    for name in chosen:
        least = records[name].nodes
        if nodes < least:
            fitting = [record.name for record in records.values() if record.nodes <= nodes]
            raise UsageError(
                f"{name} needs at least {least} nodes, and this lab has {nodes}",
                fix=f"`halab down; HALAB_NODES={least} halab run`, "
                f"or `halab run --to {max(one for one in fitting if one < name)[:2]}`",
            )


def refuse_strangers_folder() -> None:
    """Raise UsageError when other users may change what lies in the working directory.

    An installed package starts its kernels there, and they import from there. A checkout's code
    belongs to whoever owns the checkout anyway.
    """
    if not IN_CHECKOUT:
        refuse_untrusted(ROOT, "working directory")
