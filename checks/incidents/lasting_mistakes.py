"""Find mistakes that no reboot can mend, so that an incident's check need not crash a node.

`outcome.py` asks this module before its crash test. We call some of the checks that must pass after
the crashes anyway, so this can only make a failure come sooner. Whatever we cannot observe is left
to the full test. We call the checks in this process, because pytest, their waits and their
explanations would take most of the time.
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

from ..common.agents import SlowStart

#: Checks of the configuration and the files, which hold in any state of the cluster. Quick ones
#: come first. `every_node_could_serve` counts although a reboot might mend it, because in the
#: crash test a node must take over before it is rebooted.
SETUP_CHECKS = (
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
COROSYNC_CHECKS = ("02-corosync/majority", "02-corosync/consensus")
#: Checks of what the configuration would do with a failure. They need a healthy cluster.
RECOVERY_CHECKS = (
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
#: What pacemaker and the network's programs say after a timeout, which a busy machine can cause.
TIMED_OUT = re.compile("timed out", re.IGNORECASE)
#: A node that has joined the cluster, as the CIB's section `status` has it.
JOINED = {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}


def has_setup_mistake(lab: Lab, chapters: Collection[str]) -> bool:
    """Tell whether the configuration or a file is wrong, by the checks of these chapters."""
    cib = _read_booted_cib(lab)
    if cib is None:
        return False
    with suppress(HalabError):  # a boot would also read the units anew
        lab.each(lambda node: node.run("systemctl daemon-reload"))
    with short_waits(0), FACT_CACHE.shared(True), finding.skip_explanations():
        has_service = manifests.find_first_with_service().name in chapters
        if has_service and _fails(partial(_require_service, lab, cib)):
            return True
        for name in _select_checks(SETUP_CHECKS, chapters):
            check = partial(_call_check, name, lab, cib)
            fails_twice = _fails(check) and _fails(check)  # one wrong answer may be transient
            if fails_twice and (name not in COROSYNC_CHECKS or _is_corosync_as_saved(lab)):
                return True
    return False


def has_recovery_mistake(lab: Lab, chapters: Collection[str]) -> bool:
    """Tell whether a healthy cluster is configured so that it would not recover from a failure."""
    with FACT_CACHE.shared(True), finding.skip_explanations():
        for name in _select_checks(RECOVERY_CHECKS, chapters):
            check = partial(_call_check, name, lab)
            with short_waits(0):
                fails_at_once = _fails(check)
            if fails_at_once and _fails(check):  # a fence device may need a second request
                return True
    return False


def _select_checks(check_ids: tuple[str, ...], chapters: Collection[str]) -> list[str]:
    """Return those ids of checks that belong to one of these chapters."""
    return [check_id for check_id in check_ids if check_id.partition("/")[0] in chapters]


def _read_booted_cib(lab: Lab) -> Element | None:
    """Return the CIB as it would be after a boot of all nodes; None unless they agree on one.

    A node that is about to join again may still have the configuration from before a repair.
    """
    cib_by_digest = {}
    for node in lab:
        with suppress(HalabError):
            cib_by_digest[pacemaker.read_digest(node)] = pacemaker.cib(node)
    return make_booted_cib(*cib_by_digest.values()) if len(cib_by_digest) == 1 else None


def make_booted_cib(cib: Element) -> Element:
    """Return a copy of the CIB in which all nodes are online, and have no history."""
    new_cib = copy.deepcopy(cib)
    new_cib.set("have-quorum", "1")
    etree.strip_elements(new_cib, "status")
    status = etree.SubElement(new_cib, "status")
    for node in new_cib.iterfind("./configuration/nodes/node"):
        names = {"id": node.get("id", ""), "uname": node.get("uname", "")}
        etree.SubElement(status, "node_state", names | JOINED)
    return new_cib


def _require_service(lab: Lab, cib: Element) -> None:
    """Require that the cluster would start the whole service on one node, whichever that is."""
    started = scheduler.simulate(lab.nodes[0], scheduler.copy_without_locations(cib)).after({})
    places = [started.get(name) for name in manifests.find_first_with_service().service]
    require(
        all(places) and len(set(places)) == 1,
        expected="the service starts on one node",
        observed=places,
        command="crm configure show",
    )


def _is_corosync_as_saved(lab: Lab) -> bool:
    """Tell whether corosync runs on every node as it would after its next start."""
    with suppress(HalabError):
        return not any(lab.each(corosync.find_pending_changes).values())
    return False


def _call_check(check_id: str, lab: Lab, cib: Element | None = None) -> None:
    """Call the check with this id. If it takes a CIB, give it `cib`, or else the cluster's."""
    chapter, _, short_name = check_id.partition("/")
    module = our_checks.get_chapter_folder(chapter) / f"test_{chapter.replace('-', '_')}.py"
    check = getattr(manifests.import_course_module(module), f"test_{short_name}")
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
        not isinstance(answer, Exception | SlowStart) and not TIMED_OUT.search(str(answer))
        for answer in answers
    )
