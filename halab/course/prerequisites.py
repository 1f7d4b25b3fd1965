"""What each chapter needs: the result of the chapters that it builds on (`halab.course.begin`).

A chapter's manifest names its result, and the function `missing` in its code looks for it. Looking
at all of them takes a fraction of a second when nothing is missing.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from halab.core import manifests
from halab.core.errors import HalabError
from halab.core.manifests import Manifest
from halab.core.paths import NOTEBOOKS
from halab.course import optional_packages
lazy from halab.lab.lab import Lab

#: Exits with 0 if pacemaker runs on a node, and with 1 if it has resources but does not run.
_PACEMAKER_STATE_SCRIPT = """systemctl --quiet is-active pacemaker && exit
grep -qs '<primitive' /var/lib/pacemaker/cib/cib.xml && exit 1; exit 2"""
_RUNNING, _STOPPED_WITH_RESOURCES = 0, 1


@dataclass(frozen=True)
class Prerequisite:
    """The result of one chapter, which the chapters after it need.

    `what` describes the result. The function `missing` examines a lab, and maps each thing that is
    wrong, such as a node's name, to what it has seen there. It returns an empty dictionary if the
    lab has the result.
    """

    what: str
    missing: Callable[[Lab], dict]


def count_finished_chapters(lab: Lab) -> int:
    """Return how many chapters, from the first on, have left their result in this lab."""
    for number, result in enumerate(PREREQUISITES):
        if result.missing(lab):
            return number
    return len(PREREQUISITES)


def explain_how_to_start(lab: Lab, manifest: Manifest | None = None) -> str:
    """Say how to start the cluster if it is down, as after `halab stop`; else return "".

    `manifest` is that of the present chapter, which may have its own way to start it.
    """
    with suppress(HalabError):  # a cell that needs a silent node will say so
        if any(node.state != "running" for node in lab):
            return "run `halab up` in a terminal, which powers on the nodes, and this cell again"
        statuses = lab.each(lambda node: node.run(_PACEMAKER_STATE_SCRIPT).status).values()
        if _STOPPED_WITH_RESOURCES in statuses and _RUNNING not in statuses:
            if manifest and find_hook(manifest, "cold_start"):
                return "run tools.cold_start(lab) in a new cell"
            return "run `systemctl start pacemaker` on each member, in a cell `%%node NAME`"
    return ""


def find_owning_chapter(lab: Lab) -> Manifest | None:
    """Return the optional chapter that has rebuilt the lab's cluster for itself, or None."""
    with suppress(HalabError):
        for manifest in manifests.read_all().values():
            # A chapter's code may have its own test; otherwise its packages give it away.
            begun_hook = find_hook(manifest, "begun") if manifest.optional else None
            if begun_hook:
                if begun_hook(lab):
                    return manifest
            elif manifest.rebuilds and optional_packages.has_begun(lab, manifest):
                return manifest
    return None


def find_hook(manifest: Manifest, name: str) -> Callable | None:
    """Return the function with this name in a chapter's own code, or None."""
    return (
        getattr(manifests.import_course_module(manifest.code), name, None)
        if manifest.code.exists()
        else None
    )


def make_prerequisite(manifest: Manifest) -> Prerequisite:
    """Return the result of a chapter, as later chapters need it."""
    return Prerequisite(manifest.result, partial(find_missing, manifest))


def can_examine_result(manifest: Manifest) -> bool:
    """Tell whether a chapter's code has the function `missing`, which looks for its result."""
    return bool(find_hook(manifest, "missing"))


def find_missing(manifest: Manifest, lab: Lab) -> dict:
    """Return what the lab lacks of a chapter's result; empty if the chapter cannot tell."""
    return (
        manifests.import_course_module(manifest.code).missing(lab)
        if can_examine_result(manifest)
        else {}
    )


#: The results of the chapters that are not optional, from the first on.
PREREQUISITES = tuple(
    make_prerequisite(manifest)
    for manifest in manifests.read(NOTEBOOKS).values()
    if not manifest.optional
)
