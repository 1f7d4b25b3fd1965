"""Look for a mistake that no reboot can mend, so that an incident's check need not crash a node.

The look calls some of the checks that must pass after the crashes anyway. So it only brings a no
forward, and whatever it cannot observe is left to the whole test. It calls them in this process,
because pytest, their waits and their explanations would take most of its time.
"""

import copy
import inspect
import re
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial

from lxml import etree

from halab import our_checks
from halab.cluster import corosync, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core import manifests
from halab.core.errors import HalabError
from halab.core.fact_cache import FACT_CACHE
from halab.core.timeouts import short_waits
from halab.grading import finding
from halab.grading.expect import Mismatch, require
from halab.lab.lab import Lab

#: Checks of the configuration and the files. They hold in any state of the cluster. Quick ones
#: come first. A node that could not serve must take over before the test reboots it.
OF_SETUP = (
    "04-virtual-ip/no_leftovers",
    "05-apache/no_leftovers",
    "02-corosync/same_configuration",
    "03-pacemaker/unhindered",
    "04-virtual-ip/resource",
    "05-apache/resource",
    "05-apache/operation_defaults",
    "06-drills/watched",
    "07-fencing/watched",
    "02-corosync/majority",
    "02-corosync/consensus",
    "02-corosync/starts_at_boot",
    "03-pacemaker/starts_at_boot",
    "05-apache/every_node_could_serve",
    "05-apache/pages_differ",
    "05-apache/systemd_lets_go",
    "04-virtual-ip/not_at_boot",
)
#: These read the running corosync, so they count only if its next start would change nothing.
OF_COROSYNC = ("02-corosync/majority", "02-corosync/consensus")
#: Checks of what the configuration would do with a failure. They need a healthy cluster.
OF_RECOVERY = (
    "06-drills/threshold",
    "07-fencing/device",
    "07-fencing/enabled",
    "05-apache/recovers",
    "04-virtual-ip/recovers",
    "05-apache/colocation",
    "05-apache/order",
    "04-virtual-ip/stickiness",
    "03-pacemaker/no_quorum_policy",
)
#: How a trial on a node ends that has run out of time. A busy machine can cause that.
LATE = re.compile(r"exit status 124|timed out", re.IGNORECASE)
#: A node that has joined the cluster, as the CIB's section `status` has it.
JOINED = {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}


def in_setup(lab: Lab, chapters: Collection[str]) -> bool:
    """Whether the configuration or a file is wrong, by the checks of these chapters."""
    cib = _configuration(lab)
    if cib is None:
        return False
    with suppress(HalabError):  # a boot would also read the units anew
        lab.each(lambda node: node.run("systemctl daemon-reload"))
    with short_waits(0), FACT_CACHE.shared(True), finding.skip_explanations():
        has_service = manifests.with_service().name in chapters
        if has_service and _fails(partial(_require_service, lab, cib)):
            return True
        for name in _among(OF_SETUP, chapters):
            check = partial(_run, name, lab, cib)
            fails_twice = _fails(check) and _fails(check)  # one wrong answer may be transient
            if fails_twice and (name not in OF_COROSYNC or _is_as_saved(lab)):
                return True
    return False


def in_recovery(lab: Lab, chapters: Collection[str]) -> bool:
    """Whether a healthy cluster is configured so that it would not recover from a failure."""
    with FACT_CACHE.shared(True), finding.skip_explanations():
        for name in _among(OF_RECOVERY, chapters):
            check = partial(_run, name, lab)
            with short_waits(0):
                doubtful = _fails(check)
            if doubtful and _fails(check):  # a fence device may need a second request
                return True
    return False


def _among(names: tuple[str, ...], chapters: Collection[str]) -> list[str]:
    return [name for name in names if name.partition("/")[0] in chapters]


def _configuration(lab: Lab) -> Element | None:
    """The CIB as it is when all nodes have just booted; None unless the nodes agree on one.

    A node that is about to join again may still have the configuration from before a repair.
    """
    answering = {}
    for node in lab:
        with suppress(HalabError):
            answering[pacemaker.digest(node)] = pacemaker.cib(node)
    return booted(*answering.values()) if len(answering) == 1 else None


def booted(cib: Element) -> Element:
    """A copy of the CIB in which all nodes are online, and have no history."""
    made = copy.deepcopy(cib)
    made.set("have-quorum", "1")
    etree.strip_elements(made, "status")
    status = etree.SubElement(made, "status")
    for node in made.iterfind("./configuration/nodes/node"):
        names = {"id": node.get("id", ""), "uname": node.get("uname", "")}
        etree.SubElement(status, "node_state", names | JOINED)
    return made


def _require_service(lab: Lab, cib: Element) -> None:
    """The cluster would start the whole service on one node. Other checks judge its locations."""
    started = scheduler.simulate(lab.nodes[0], scheduler.unplaced(cib)).after({})
    places = [started.get(name) for name in manifests.with_service().service]
    require(
        all(places) and len(set(places)) == 1,
        expected="the service starts on one node",
        observed=places,
        command="crm configure show",
    )


def _is_as_saved(lab: Lab) -> bool:
    """Whether corosync runs on every node as it would after its next start."""
    with suppress(HalabError):
        return not any(lab.each(corosync.not_in_force).values())
    return False


def _run(name: str, lab: Lab, cib: Element | None = None) -> None:
    """Call a check. If it asks for a CIB, it gets this one, or else that of the cluster."""
    chapter, _, word = name.partition("/")
    module = our_checks.folder_of(chapter) / f"test_{chapter.replace('-', '_')}.py"
    check = getattr(manifests.code(module), f"test_{word}")
    if "cib" in inspect.signature(check).parameters:
        check(lab, pacemaker.cib(lab.nodes[0]) if cib is None else cib)
    else:
        check(lab)


def _fails(check: Callable[[], None]) -> bool:
    """Run a check, and tell whether it gets a wrong answer. A missing one does not count."""
    with suppress(Exception):  # a check may break on a cluster that is not as it needs it
        try:
            check()
        except Mismatch as mismatch:
            FACT_CACHE.forget()
            return _has_wrong_answer(mismatch)
    return False


def _has_wrong_answer(mismatch: Mismatch) -> bool:
    """Tell whether a finding rests on an answer that is neither an error nor a timeout."""
    if mismatch.unobserved or mismatch.harmless:
        return False
    value = mismatch.raw_value
    answers = value.values() if isinstance(value, dict) else [value]
    return any(
        not isinstance(answer, Exception) and not LATE.search(str(answer)) for answer in answers
    )
