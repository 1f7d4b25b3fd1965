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
_DOWN = """systemctl --quiet is-active pacemaker && exit
grep -qs '<primitive' /var/lib/pacemaker/cib/cib.xml && exit 1; exit 2"""
_RUNNING, _STOPPED_WITH_RESOURCES = 0, 1


@dataclass(frozen=True)
class Prerequisite:
    """The result of one chapter, which the chapters after it need.

    `what` names it; `missing` looks at a lab and returns what is not as it should be: what was
    asked (a node's name, for instance) -> what was seen. An empty result means that nothing is
    missing.
    """

    what: str
    missing: Callable[[Lab], dict]


def reached(lab: Lab) -> int:
    """Return how many chapters, from the first on, have left their result in this lab."""
    for number, result in enumerate(PREREQUISITES):
        if result.missing(lab):
            return number
    return len(PREREQUISITES)


def how_to_start(lab: Lab, own: Manifest | None = None) -> str:
    """What to do if the cluster is down, as it may be after `halab stop`; else empty."""
    with suppress(HalabError):  # a cell that needs a silent node will say so
        if any(node.state != "running" for node in lab):
            return "run `halab up` in a terminal, which powers on the nodes, and this cell again"
        found = lab.each(lambda node: node.run(_DOWN).status).values()
        if _STOPPED_WITH_RESOURCES in found and _RUNNING not in found:
            if own and function_of(own, "cold_start"):
                return "run tools.cold_start(lab) in a new cell"
            return "run `systemctl start pacemaker` on each member, in a cell `%%node NAME`"
    return ""


def _owner(lab: Lab) -> Manifest | None:
    """The optional chapter that has put its own cluster in place of that of the others."""
    with suppress(HalabError):
        for manifest in manifests.read_all().values():
            # A chapter's code may have its own test; otherwise its packages give it away.
            begun_hook = function_of(manifest, "begun") if manifest.optional else None
            if begun_hook:
                if begun_hook(lab):
                    return manifest
            elif manifest.rebuilds and optional_packages.begun(lab, manifest):
                return manifest
    return None


def function_of(manifest: Manifest, name: str) -> Callable | None:
    return (
        getattr(manifests.import_course_module(manifest.code), name, None)
        if manifest.code.exists()
        else None
    )


def result_of(manifest: Manifest) -> Prerequisite:
    return Prerequisite(manifest.result, partial(_missing, manifest))


def _is_observed(manifest: Manifest) -> bool:
    """False if the chapter has no way to look for its result."""
    return bool(function_of(manifest, "missing"))


def _missing(manifest: Manifest, lab: Lab) -> dict:
    return (
        manifests.import_course_module(manifest.code).missing(lab) if _is_observed(manifest) else {}
    )


#: The results of the chapters that are not optional, from the first on.
PREREQUISITES = tuple(
    result_of(manifest) for manifest in manifests.read(NOTEBOOKS).values() if not manifest.optional
)
