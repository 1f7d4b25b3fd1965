"""Chapter 05: Apache where the address is, after the address, managed by the cluster alone."""

import copy
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

import pytest

from halab.access.http import ask
from halab.cluster import causes, effective, pacemaker, scheduler
from halab.cluster.errors import Unobserved
from halab.cluster.pacemaker import Element
from halab.core import manifests
from halab.grading.expect import (
    Finding,
    Mismatch,
    holder_names,
    listed,
    require,
    require_on_every_node,
    require_soon,
)
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import apache_trial, opt_in, symptoms, trial_resources
from ..common.definition_findings import blame_settings
from ..common.facts import STARTS_APACHE, read_service_state, require_managed, search_boot_scripts
from ..common.invariants import (  # noqa: F401
    test_agreement,
    test_all_ready,
    test_no_cores,
    test_no_failures,
    test_no_orphans,
    test_one_holder_each,
    test_runs_with_the_address,
)
from ..common.recovery import build_failure_options, require_recovery
from . import _findings

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker apache"
#: Unlike `crm configure primitive`, this also replaces a resource, and keeps its constraints.
DEFINE = (
    "echo primitive WebSite ocf:heartbeat:apache params configfile=/etc/apache2/apache2.conf "
    "statusurl=http://127.0.0.1/server-status op monitor interval=1min "
    "| crm configure load update -"
)
#: The agents with which the cluster lets systemd run Apache.
THROUGH_SYSTEMD = re.compile(r"(systemd|service|lsb):apache2(\.service)?")
#: The limits for the default timeout of operations, in ms: 240 seconds and one hour.
SHORTEST_TIMEOUT, LONGEST_TIMEOUT = 240_000, 3_600_000
#: These checks change nothing, so they share their facts (`halabctl.checker.plugin`).
READ_ONLY = True
#: Check -> the checks of earlier chapters that explain its failure (`halabctl.checker.plugin`).
RESTS_ON = {
    "resource": ("03-pacemaker/service",),
    "systemd_lets_go": ("01-environment/running",),
    "tidy": ("02-corosync/members", "04-virtual-ip/no_orphans"),
}


@pytest.mark.check(
    points=2,
    hint="compare the agent and the monitor of WebSite with the task",
    more=f"`{DEFINE}` replaces the definition",
    read="ocf_heartbeat_apache(7)",
)
def test_resource(lab: Lab) -> None:
    """The cluster manages Apache and monitors it"""
    require_managed(lab, "WebSite", {"agent": "ocf:heartbeat:apache"}, define=DEFINE)


@pytest.mark.check(
    points=2,
    hint="every node needs Apache, but only the cluster may start it",
    more="`systemctl disable --now apache2` on every node",
    read="systemctl(1)",
)
def test_systemd_lets_go(lab: Lab) -> None:
    """systemd does not start Apache on any node"""

    def list_faults(node: Node) -> list[str]:
        """Return what starts Apache besides the cluster, and whether Apache is missing."""
        faults = [f"{name} starts it at boot" for name in search_boot_scripts(node, STARTS_APACHE)]
        state = read_service_state(node, "apache2")
        if state not in ("inactive", "failed") and not _is_unit_run_by_cluster(node):
            faults.append(f"it is {state} in systemd")
        if not node.run("command -v apache2").ok:
            faults.append("it is not installed")
        return faults

    require_on_every_node(
        lab,
        list_faults,
        [],
        expected="nothing but the cluster starts Apache",
        command="systemctl status apache2; systemctl list-dependencies --reverse apache2",
        says=_findings.explain_other_starter,
    )


def _is_unit_run_by_cluster(node: Node) -> bool:
    """Tell whether the cluster itself has asked systemd to run Apache on this node."""
    with suppress(Unobserved):
        active = pacemaker.status(node).resources
        for name, resource in effective.resources(node, pacemaker.cib(node), node.name).items():
            if THROUGH_SYSTEMD.fullmatch(resource.agent) and node.name in active.get(name, ()):
                return True
    return False


@pytest.mark.check(
    points=2,
    needs=("runs_with_the_address",),
    hint="`curl -i http://$VIP/` on the host shows what a client gets",
    more=(
        "try `curl http://127.0.0.1/` on the holder: if only that works, look at Listen in "
        "/etc/apache2/ports.conf"
    ),
    read="curl(1)",
)
def test_page(lab: Lab) -> None:
    """The page at the virtual IP comes from the holder, which names itself"""

    def observe() -> dict[str, object]:
        return {
            "the page names": ask(f"http://{lab.virtual_ip}/", 2),
            "the address is on": holder_names(lab),
        }

    require_soon(
        observe,
        lambda view: [view["the page names"]] == view["the address is on"],
        within="http",
        expected="the holder's page",
        command=f"curl http://{lab.virtual_ip}/",
        says=lambda view: _findings.explain_page(lab, view["the page names"]),
    )


# Not imported by name: a check's place in this module is its place in the report.
test_pages_differ = apache_trial.test_pages_differ
test_every_node_could_serve = apache_trial.test_every_node_could_serve


#: The nodes of the address and of Apache; None: it does not run.
Placement = tuple[str | None, str | None]
ANYWHERE = "any node"


@dataclass(frozen=True)
class WhatIf:
    """A change of the configuration, and where pacemaker must run the address and Apache then."""

    case: str
    change: Callable[[Element], Element]
    want: Placement


def _list_what_ifs(names: list[str], holder: str | None) -> list[WhatIf]:
    """Return the changes to simulate. `holder` is the node that has the address now."""

    def restrict(resource: str, name: str) -> Callable[[Element], Element]:
        return lambda cib: scheduler.only_on(cib, resource, name)

    def stop(resource: str) -> Callable[[Element], Element]:
        return lambda cib: scheduler.copy_with_stopped(cib, resource)

    first, second = names[:2]
    spare = next(name for name in names if name != holder)
    return [
        *(
            WhatIf(
                f"if ClusterIP may run on {name} only", restrict("ClusterIP", name), (name, name)
            )
            for name in names
        ),
        WhatIf(
            f"if ClusterIP may run on {first} only, and WebSite on {second} only",
            lambda cib: restrict("WebSite", second)(restrict("ClusterIP", first)(cib)),
            (first, None),
        ),
        WhatIf("if ClusterIP is stopped", stop("ClusterIP"), (None, None)),
        WhatIf("if WebSite is stopped", stop("WebSite"), (ANYWHERE, None)),
        WhatIf(f"if WebSite may run on {spare} only", restrict("WebSite", spare), (spare, spare)),
    ]


def _describe_placement(what_if: WhatIf, placement: Placement) -> str:
    """Say where both resources would run: "if ClusterIP is stopped: ClusterIP nowhere, …"."""
    address, apache = (f"on {node}" if node else "nowhere" for node in placement)
    return f"{what_if.case}: ClusterIP {address}, WebSite {apache}"


@pytest.mark.check(
    points=2,
    needs=("all_ready", "no_failures", "resource"),
    hint="read all colocations and groups that name WebSite or ClusterIP",
    more=_findings.COLOCATE,
    read="Pacemaker Explained, colocation",
)
def test_colocation(lab: Lab, cib: Element) -> None:
    """Apache must run where the address is, according to pacemaker's scheduler"""
    status = pacemaker.status(lab.nodes[0])
    places = status.places
    if not status.quorum:
        raise Unobserved("the cluster may start resources", "no quorum")
    if "ClusterIP" not in places:
        raise Unobserved("the address of chapter 04", "no resource ClusterIP")

    def simulate(what_if: WhatIf, cib: Element) -> Placement:
        changed = what_if.change(scheduler.copy_without_locations(cib))
        final = scheduler.simulate(lab.nodes[0], changed).after(places)
        address, apache = final.get("ClusterIP"), final.get("WebSite")
        wanted_address, _ = what_if.want
        if address and wanted_address == ANYWHERE:
            address = ANYWHERE
        return address, apache

    what_ifs = _list_what_ifs([node.name for node in lab], places.get("ClusterIP"))
    with ThreadPoolExecutor() as pool:
        placements = list(pool.map(lambda what_if: simulate(what_if, cib), what_ifs))
    wrong = []
    for what_if, placement in zip(what_ifs, placements, strict=True):
        if placement != what_if.want:
            wrong.append((what_if, placement))

    def is_cured(cib: Element) -> bool:
        return all(simulate(what_if, cib) == what_if.want for what_if, _ in wrong)

    def explain() -> Finding:
        what_if, placement = wrong[0]
        address, apache = (f"on {node}" if node else "nowhere" for node in placement)
        sentence = f"The cluster would run ClusterIP {address} and WebSite {apache} {what_if.case}."
        return _findings.explain_colocation(cib) or blame_settings(
            sentence, causes.advice(cib, is_cured)
        )

    require(
        not wrong,
        expected=(
            "Apache on the node of the address and nowhere else; the address runs without "
            "Apache too"
        ),
        observed=_describe_placement(*wrong[0]) if wrong else "",
        command="crm configure show type:colocation",
        says=explain,
    )


@pytest.mark.check(
    points=2,
    needs=("all_ready", "no_failures", "resource", "runs_with_the_address"),
    hint="read all orders and groups that name WebSite or ClusterIP",
    more=_findings.ORDER,
    read="Pacemaker Explained, ordering",
)
def test_order(lab: Lab, cib: Element) -> None:
    """When the address fails, Apache stops before it and starts after it"""
    failure = build_failure_options(lab, cib, "ClusterIP")
    steps = [
        ("WebSite", "stop"),
        ("ClusterIP", "stop"),
        ("ClusterIP", "start"),
        ("WebSite", "start"),
    ]

    def simulate_recovery(cib: Element) -> scheduler.Transition:
        return scheduler.simulate(lab.nodes[0], cib, *failure)

    def explain() -> Finding:
        return _findings.explain_order(cib) or blame_settings(
            "If the address failed, the cluster would not stop Apache, restart the address, and "
            "only then start Apache.",
            causes.advice(cib, lambda other: simulate_recovery(other).is_in_order(*steps)),
        )

    transition = simulate_recovery(cib)
    complete = len(transition.operations) >= len(steps)
    require(
        transition.is_in_order(*steps),
        expected=f"one after the other: {', '.join(f'{task} {name}' for name, task in steps)}",
        observed=f"{transition}, in another order" if complete else str(transition),
        command=(
            f"crm configure show type:order; crm_simulate --live-check --run {' '.join(failure)}"
        ),
        says=explain,
    )


@pytest.mark.check(
    points=1,
    needs=("resource", "runs_with_the_address"),
    hint=(
        "no single setting explains this: look at `on-fail` of its monitors, at the cluster's "
        "options and at the attributes of the nodes"
    ),
    more=(
        "`crm configure show` and `crm_mon -1A` show them; if nothing starts at all, ask "
        "`crm_verify -L -V`"
    ),
    read="Pacemaker Explained, operations",
)
def test_recovers(lab: Lab, cib: Element) -> None:
    """If Apache fails, the cluster starts it again, according to pacemaker's scheduler"""
    require_recovery(lab, cib, "WebSite")


@pytest.mark.check(
    points=1,
    needs=("resource",),
    hint=(
        "set the default timeout of all operations, not that of one operation; a number without a "
        "unit means seconds"
    ),
    more="`crm configure show type:op_defaults`; `crm configure op_defaults timeout=240s`",
    read="Pacemaker Explained, operations",
)
def test_operation_defaults(lab: Lab) -> None:
    """By default an operation may take at least 240 seconds, and at most one hour"""

    def judge_timeout(node: Node) -> bool | str:
        """Return True if the default timeout is within its limits; otherwise its value."""
        plain = effective.resources(node, pacemaker.cib(node), node.name)[effective.PLAIN]
        timeouts = [plain.timeout, *(monitor.timeout for monitor in plain.monitors)]
        wrong = [limit for limit in timeouts if not SHORTEST_TIMEOUT <= limit <= LONGEST_TIMEOUT]
        return f"{wrong[0] / 1000:g} s" if wrong else True

    require_on_every_node(
        lab,
        judge_timeout,
        True,
        expected="op_defaults timeout of 240 s or more, one hour at most",
        command="crm configure show type:op_defaults",
        says=lambda node, value: _findings.explain_timeout(pacemaker.cib(node), value),
    )


@pytest.mark.check(
    points=2,
    needs=("resource",),
    hint="a location constraint decides where Apache runs",
    more="`crm configure delete ID` removes it",
    read="crm_resource(8), --clear",
)
def test_no_leftovers(lab: Lab, cib: Element) -> None:
    """No constraint ties Apache to a node, such as those that `move` and `ban` leave behind"""
    opt_in.require_every_node(lab, cib, "WebSite")
    constraints = {constraint["id"]: constraint for constraint in pacemaker.list_constraints(cib)}
    from_cli = [name for name in constraints if name.startswith("cli-")]
    handwritten = [
        name
        for name in effective.find_effective_locations(lab.nodes[0], cib, "WebSite")
        if name not in from_cli
    ]
    ties = [name for name in handwritten if _can_outweigh_stickiness(lab, cib, [name])]
    if not ties and len(handwritten) > 1 and _can_outweigh_stickiness(lab, cib, handwritten):
        ties = handwritten

    def explain() -> Finding:
        names = listed(f"`{name}`" for name in ties or from_cli)
        if ties:
            return Finding(
                f"The location score of {names} would move Apache despite its stickiness.",
                f"delete {names}, so that the cluster decides where Apache runs",
                f"`crm configure delete {' '.join(from_cli + ties)}`",
            )
        resources = sorted({constraints[name].get("rsc", "WebSite") for name in from_cli})
        return Finding(
            f"A `move` or `ban` has left {names}, so the cluster cannot choose the node freely.",
            f"clear such constraints from {listed(resources)}; they are no failures, so "
            "`crm resource cleanup` does not remove them",
            " and ".join(f"`crm resource clear {name}`" for name in resources),
        )

    require(
        not from_cli and not ties,
        expected="no cli-prefer or cli-ban, and no location that outweighs Apache's stickiness",
        observed=sorted(from_cli + ties),
        command="crm configure show type:location",
        says=explain,
    )


def _can_outweigh_stickiness(lab: Lab, cib: Element, locations: list[str]) -> bool:
    """Tell whether these location constraints would take Apache away from some node.

    In a copy of the CIB, we put Apache on each node in turn, add only these constraints, and see
    whether the scheduler stops it there.
    """
    node = lab.nodes[0]
    free = scheduler.copy_with_all_managed(scheduler.copy_without_locations(cib))
    for option, value in trial_resources.HARMLESS_OPTIONS.items():
        scheduler.set_option(free, option, value)
    for place in lab:
        moved = scheduler.apply_transition(node, scheduler.only_on(free, "WebSite", place.name))
        tied = scheduler.copy_without_locations(moved)
        for location in cib.iter("rsc_location"):
            if location.get("id") in locations:
                next(tied.iter("constraints")).append(copy.deepcopy(location))
        if ("WebSite", "stop", place.name) in scheduler.simulate(node, tied).operations:
            return True
    return False


@pytest.mark.check(
    points=1,
    needs=("resource",),
    hint="`crm_mon -1rf` shows what has failed, what is stopped, and what is left over",
    more=(
        "`crm resource cleanup` or `crm resource start NAME`; for a leftover `crm --wait resource "
        "stop NAME`, `crm configure delete NAME`"
    ),
    read="crm_resource(8), --cleanup",
)
def test_tidy(lab: Lab) -> None:
    """ClusterIP and WebSite run, and the cluster has no other resources except fence devices"""
    of_others = {name for manifest in manifests.read_all().values() for name in manifest.resources}
    of_others -= {"ClusterIP", "WebSite"}  # what remains belongs to other chapters
    want = {"ClusterIP": "runs", "WebSite": "runs"}
    # Node -> where it last saw WebSite. A node is in here only if it saw nothing wrong, except
    # perhaps a start that has not ended.
    places: dict[str, str] = {}

    def read_states(node: Node) -> dict[str, str]:
        """Return resource -> its state in words, for all that this chapter judges."""
        places.pop(node.name, None)
        status, roles = pacemaker.status(node), symptoms.read_roles(node)
        failed_starts = [failure for failure in status.failures if failure.task == "start"]
        stopped = "does not run" + "".join(
            f" ({text})" for text in pacemaker.merge_failures(failed_starts)
        )
        # crm_mon follows the order of the CIB, which says nothing to the reader.
        ordered = sorted(status.resources, key=lambda name: (name not in want, name))
        states = {}
        for name in ordered:
            if name in status.devices or name in of_others:
                continue
            # Our two resources also need a role, because one that fails or stops has a place, too.
            is_running = status.resources[name] and (name in roles or name not in want)
            states[name] = "runs" if is_running else stopped
        if states == want:
            places[node.name] = status.resources["WebSite"][0]
        return states | {
            name: "is still starting" for name in states if roles.get(name) == "Starting"
        }

    try:
        require_on_every_node(
            lab,
            read_states,
            want,
            within="resource",
            expected="ClusterIP and WebSite, running",
            command="crm_mon -1r",
            says=_findings.explain_untidy,
        )
    except Mismatch:
        # A start may take longer than we wait. It is a mistake only if a trial shows an error.
        starters = [node for node in lab if node.name in places.values()]
        if len(places) < len(lab.nodes) or any(map(symptoms.explain_trial_start, starters)):
            raise
