"""Chapter 09: the cluster meets its specification. A verdict says what was seen, and no remedy."""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from typing import Any

import pytest

from halab.cluster import corosync, effective, pacemaker, scheduler, trial_start
from halab.cluster.pacemaker import Element
from halab.core import answers
from halab.core.errors import StudentError
from halab.core.timeouts import CHECK_WAITS, full_waits, seconds
from halab.grading.expect import (
    describe,
    holder_names,
    listed,
    require,
    require_on_every_node,
    require_soon,
)
from halab.grading.needs import needs_met
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import drill_progress, stonith
from ..common.facts import STARTS_APACHE, search_boot_scripts
from ..common.fence_delays import compute_fence_delay
from ..common.outages import LEAST_WORK, Outage
from . import _findings, exam_pages
from .chapter_09 import Specification, draw_specification
from .exam_drills import Site
from .exam_what_ifs import WhatIfs

#: The fixtures that break the cluster. `make mutants` runs only those that a mutant concerns.
FAULTS = ("killed", "cut", "crashes", "black_out")
#: The agents of Debian's packages that can manage an address, and those that can manage Apache.
FOR_ADDRESS, FOR_APACHE = ("IPaddr2", "IPaddr", "anything"), ("apache", "anything")
#: The only mistake of item 3 with which the later items can still be checked.
NOT_MONITORED = "it is not monitored"


def item(number: int, points: int, *needs: str) -> pytest.MarkDecorator:
    """Return the marker of the check for one item of the specification."""
    return pytest.mark.check(
        points=points,
        needs=needs,
        hint=f"compare your cluster with each sentence of item {number}",
        more="an exam has no further hints",
        read="your specification",
    )


@pytest.fixture(scope="module")
def spec(lab: Lab) -> Specification:
    return draw_specification(lab.settings)


@pytest.fixture(scope="module")
def site(lab: Lab, spec: Specification) -> Iterator[Site]:
    service = Site(lab, spec)
    yield service
    service.lab.close()


def _run_drill[T](drill: Callable[[], T], kind: type[T]) -> T:
    """Run a drill. The evidence keeps its result, which depends on the clock and on the load."""

    def run() -> T:
        with answers.recording.paused(), full_waits(), drill_progress.offer_timelines():
            return drill()

    return answers.ask(run, kind, "drill", drill.__name__)


def _is_in_time(gap: float, spec: Specification) -> bool:
    """Tell whether a gap is allowed. A slow lab gets more time (HALAB_TIMEOUT_SCALE)."""
    return gap <= spec.outage * max(1, seconds(1) / CHECK_WAITS)


@cache
def _read_next_cmap(node: Node) -> dict[str, str]:
    """Return the cmap that corosync would have after its next start, when it reads its file."""
    try:
        return corosync.parse_cmap(trial_start.run(node, "corosync.service", "corosync-cmapctl"))
    except StudentError:
        return corosync.cmap(node)  # items 10 and 11 find a corosync that does not start


def _summarize_identity(cmap: dict[str, str]) -> dict[str, object]:
    """Return the cluster's name, and the different numbers of votes that its nodes have."""
    votes = set()
    for key in cmap:
        if entry := re.match(r"nodelist\.node\.\d+\.", key):
            votes.add(cmap.get(f"{entry[0]}quorum_votes", "1"))
    return {"name": cmap.get("totem.cluster_name"), "votes of a node": sorted(votes)}


def _find_lone_quorum(cmap: dict[str, str]) -> str:
    """Say so if `expected_votes` is 1, which gives one node quorum alone (votequorum(5))."""
    return "expected_votes is 1" if cmap.get("quorum.expected_votes") == "1" else ""


@item(1, 3)
def test_cluster(lab: Lab, spec: Specification) -> None:
    """All nodes form the named cluster, and need a majority"""
    count = len(lab.nodes)

    def read_view(node: Node) -> dict[str, object]:
        ready = pacemaker.status(node).ready
        options = effective.options(node, pacemaker.cib(node)) if ready else {}  # no nodes yet
        return {
            "name": corosync.cmap(node).get("totem.cluster_name"),
            "nodes ready": len(ready),
            "votes for quorum": corosync.read_quorum_votes(node),
            "stops without quorum": options.get("no-quorum-policy") not in ("ignore", "freeze"),
        }

    want: dict[str, object] = {
        "name": spec.cluster,
        "nodes ready": count,
        "votes for quorum": count // 2 + 1,
        "stops without quorum": True,
    }
    require_on_every_node(
        lab,
        read_view,
        want,
        within="election",
        must_answer=True,
        expected=f"the cluster {spec.cluster}, with all nodes ready and one vote each",
        command="corosync-quorumtool -s; crm_mon -1",
        says=lambda node, view: _findings.describe_cluster(node.name, view, want),
    )
    identity = {"name": spec.cluster, "votes of a node": ["1"]}
    require_on_every_node(
        lab,
        lambda node: _summarize_identity(corosync.cmap(node)),
        identity,
        expected="one vote for each node",
        command="corosync-quorumtool -s",
        says=lambda node, found_identity: _findings.describe_identity(
            f"On {node.name}", found_identity, spec.cluster
        ),
    )
    require_on_every_node(
        lab,
        lambda node: _summarize_identity(_read_next_cmap(node)),
        identity,
        expected=f"the cluster {spec.cluster} with one vote each, also after corosync's next start",
        command="cat /etc/corosync/corosync.conf",
        says=lambda node, next_identity: _findings.describe_identity(
            f"After corosync's next start on {node.name}", next_identity, spec.cluster
        ),
    )
    require_on_every_node(
        lab,
        lambda node: _find_lone_quorum(_read_next_cmap(node)),
        "",
        expected="no node has quorum alone after corosync's next start",
        command="grep expected_votes /etc/corosync/corosync.conf",
        says=lambda node, _: (
            f"After corosync's next start, {node.name} would have quorum alone, "
            "because `expected_votes` is 1."
        ),
    )
    first = lab.nodes[0]
    without_quorum = scheduler.copy_without_quorum(scheduler.all_restarted(pacemaker.cib(first)))
    started = set(scheduler.simulate(first, without_quorum).after({}))
    started -= set(pacemaker.status(first).devices)  # a fence device needs no quorum
    require(
        not started,
        expected="nodes without quorum run no resource",
        observed=f"they would run {' and '.join(sorted(started))}",
        command="crm_simulate --live-check --run --quorum false",
        says=lambda: f"Nodes without quorum would still run {listed(sorted(started))}.",
    )


@item(2, 2, "cluster")
def test_encrypted(lab: Lab) -> None:
    """The cluster's traffic is encrypted"""
    require_on_every_node(
        lab,
        lambda node: (
            corosync.is_encrypting(corosync.cmap(node))
            and corosync.count_encrypted_packets(node) > 0
        ),
        True,
        expected="corosync sends encrypted packets",
        command="corosync-cmapctl totem.crypto",
        says=lambda node, _: f"On {node.name}, corosync sends no encrypted, authenticated packets.",
    )
    require_on_every_node(
        lab,
        lambda node: corosync.is_encrypting(_read_next_cmap(node)),
        True,
        expected="corosync also encrypts after its next start",
        command="cat /etc/corosync/corosync.conf",
        says=lambda node, _: (
            f"On {node.name}, corosync encrypts now, but would not after its next start."
        ),
    )


def _has_wrong_agent(node: Node, resource: effective.Resource, fitting: tuple[str, ...]) -> bool:
    """Tell whether a resource has a packaged OCF agent that is not among the `fitting` ones.

    We cannot know what any other agent does, so the drills judge those.
    """
    standard, *names = resource.agent.split(":")
    if standard != "ocf" or names[-1] in fitting:
        return False
    return node.run("dpkg-query --search %s", "/".join(["/usr/lib/ocf/resource.d", *names])).ok


@item(3, 2, "cluster")
def test_resources(lab: Lab, spec: Specification, cib: Element) -> None:
    """The cluster manages and monitors both resources, under their names"""
    first = lab.nodes[0]
    resources = effective.resources(first, cib, first.name)
    unmanaged = pacemaker.status(first).unmanaged
    address, web = spec.address_resource, spec.web_resource
    # The resources that plainly do each job, whatever their names are.
    candidates = {
        address: [
            name for name in resources if resources[name].params.get("ip") == str(spec.address)
        ],
        web: [name for name in resources if exam_pages.APACHE.fullmatch(resources[name].agent)],
    }
    wrong = {}
    for name, job, fitting in ((address, "the address", FOR_ADDRESS), (web, "Apache", FOR_APACHE)):
        if name not in resources:
            wrong[name] = _findings.NO_SUCH_RESOURCE
        elif _has_wrong_agent(first, resources[name], fitting):
            wrong[name] = f"its agent {resources[name].agent} does not manage {job}"
        elif candidates[name] and name not in candidates[name]:
            wrong[name] = f"another resource manages {job}: {candidates[name][0]}"
        elif name in unmanaged:
            wrong[name] = "it is not managed"
        elif not resources[name].monitors:
            wrong[name] = NOT_MONITORED
    if set(wrong.values()) <= {NOT_MONITORED}:
        needs_met()
    # For Apache, item 7 says what must follow a failure.
    if address not in wrong and not WhatIfs(lab, spec, cib).list_effective_monitors(address):
        wrong[address] = "the cluster does nothing when its monitor fails"
    require(
        not wrong,
        expected="two monitored resources",
        observed=wrong,
        command="crm_mon -1r",
        says=lambda: _findings.describe_resource(*next(iter(wrong.items()))),
    )


@item(4, 4, "resources")
def test_page(site: Site, spec: Specification) -> None:
    """Clients get the page of the one node that holds the address"""

    first = site.lab.nodes[0]

    def read_view() -> dict[str, object]:
        view: dict[str, object] = {
            "the holder's page comes from": site.server(),
            "the address is on": holder_names(site.lab),
            "the cluster runs Apache on": pacemaker.status(first).resources[spec.web_resource],
        }
        if names := site.list_named_nodes():
            view["the page names"] = names
        return view

    def is_right(view: dict[str, Any]) -> bool:  # item 5 finds an Apache on further nodes
        return view["the holder's page comes from"] in view["the cluster runs Apache on"]

    require_soon(
        read_view,
        is_right,
        within="resource",
        expected="the page of the node that runs both resources",
        command=f"curl {spec.url}",
        says=lambda view: _findings.describe_page(view, spec),
    )


@item(5, 3, "page")
def test_together(lab: Lab, spec: Specification, cib: Element) -> None:
    """Apache runs only with the address, starts after it, and stops before it"""
    first, address, web = lab.nodes[0], spec.address_resource, spec.web_resource

    def list_strays(node: Node) -> list[str]:
        problems = [
            f"{name} starts it at boot" for name in search_boot_scripts(node, STARTS_APACHE)
        ]
        if node.runs("apache2") and lab.where(address) != node.name:
            problems.append("it runs there without the address")
        return problems

    require_on_every_node(
        lab,
        list_strays,
        [],
        expected="Apache only where the address is, also after a boot",
        command="pgrep -a apache2; systemctl list-dependencies --reverse apache2",
        says=_findings.describe_stray_apache,
    )
    places = pacemaker.status(first).places
    here = places[address] or ""
    there = next(node.name for node in lab if node.name != here)
    moved = scheduler.only_on(scheduler.copy_without_locations(cib), address, there)
    steps = ((web, "stop"), (address, "stop"), (address, "start"), (web, "start"))
    apart = scheduler.simulate(first, scheduler.only_on(moved, web, here)).after(places)
    move = scheduler.simulate(first, moved)
    wrong = ""
    if move.is_in_order((web, "start"), (address, "start")):
        wrong = "Apache starts first, and the address after it"
    elif apart[web] and not apart[address]:
        wrong = "Apache could run without the address"
    elif apart[web] not in (None, apart[address]):
        wrong = "Apache could run on another node than the address"
    elif not move.is_in_order(*steps):
        wrong = "when the address moves, Apache does not stop first and start last"
    else:
        wrong = WhatIfs(lab, spec, cib).check_address_failure()
    require(
        not wrong,
        expected="together, and in order",
        observed=wrong,
        command="crm_simulate",
        says=lambda: _findings.describe_unmet_item(5, wrong),
    )


@item(6, 2, "page")
def test_preferred(lab: Lab, spec: Specification, cib: Element) -> None:
    """After a start of all nodes, the site runs on the preferred node"""
    started = WhatIfs(lab, spec, cib).simulate_restart()
    for device in stonith.read_devices(lab.nodes[0]):
        started = scheduler.copy_with_stopped(started, device)
    # Among equal scores, the scheduler takes the node with the fewest resources. So we also ask
    # with another resource on the preferred node.
    busy = scheduler.only_on(started, "what-if", spec.preferred)
    busy = scheduler.copy_with_preference(busy, "what-if", spec.preferred, 1)
    scheduler.set_meta(scheduler.add_dummy(busy, "what-if"), {"priority": "INFINITY"})
    possible_places = set()
    for case in (started, busy):
        start = scheduler.simulate(lab.nodes[0], case)
        places = start.after({})
        holder = places.get(spec.address_resource)
        # Of several Apaches, the one with the address serves. Item 5 finds the others.
        serves = (spec.web_resource, "start", holder) in start.operations
        possible_places.add(holder if serves else places.get(spec.web_resource))
    names = sorted(place or "no node" for place in possible_places)
    others = " or ".join(name for name in names if name != spec.preferred)
    require(
        possible_places == {spec.preferred},
        expected=f"the scheduler prefers {spec.preferred}",
        observed=f"it would start the site on {' or '.join(names)}",
        command="crm_simulate -sL",
        says=lambda: (
            f"When all nodes start together, the site could run on {others} "
            f"instead of {spec.preferred}."
        ),
    )


@pytest.fixture(scope="module")
def killed(site: Site) -> Outage:
    return _run_drill(site.kill_apache, Outage)


@item(7, 4, "page")
def test_apache_dies(lab: Lab, spec: Specification, killed: Outage, cib: Element) -> None:
    """When Apache dies, the page is back in time, and on the right node"""
    what_ifs = WhatIfs(lab, spec, cib)
    monitors = what_ifs.list_effective_monitors(spec.web_resource)
    # At the worst moment, Apache dies right after a monitor, or right after its start.
    wait = min((max(monitor.interval, monitor.delay) / 1000 for monitor in monitors), default=0)
    # The seconds of the restart itself: the measured gap without the wait for the monitor, and
    # corrected for the machine's load.
    work = killed.work(wait if killed.unnoticed is None else killed.unnoticed)
    wrong = ""
    if not monitors:
        wrong = "the cluster does nothing when Apache's monitor fails"
    elif wait + LEAST_WORK >= spec.outage:
        wrong = f"a death can go unnoticed for {wait:g} s, which leaves no time for the start"
    elif not killed.ended or not killed.server:
        wrong = f"after Apache died, there was no page for {killed.gap:.1f} s and more"
    elif not _is_in_time(wait + work, spec):
        wrong = f"a death can go unnoticed for {wait:g} s, and the start then takes {work:.1f} s"
    elif (killed.server != killed.victim) != spec.moves_after_crash:
        wrong = f"Apache died on {killed.victim}, and started again on {killed.server}"
    elif spec.moves_after_crash:
        wrong = what_ifs.check_failure_expiry(monitors[0])
    place = "another" if spec.moves_after_crash else "the same"
    expected = f"the page within the longest outage, from {place} node"
    require(
        not wrong,
        expected=expected,
        observed=wrong,
        command="pkill -KILL apache2",
        says=lambda: _findings.describe_unmet_item(7, wrong),
    )


@pytest.fixture(scope="module")
def cut(site: Site) -> Outage:
    return _run_drill(site.cut_power, Outage)


@item(8, 5, "page")
def test_power_cut(lab: Lab, spec: Specification, cut: Outage) -> None:
    """When the serving node loses its power, the page is back in time"""
    expected = f"no page for {spec.outage} s at most"
    require(
        cut.ended,
        expected=expected,
        observed=f"{cut.gap:.1f} s and more",
        command=f'lab["{cut.victim}"].power_off()',
        says=lambda: (
            f"After {cut.victim} lost its power, the page was not back within {cut.gap:.0f} s."
        ),
    )
    first = next(node for node in lab if node.name != cut.victim)  # the victim may stay away
    cib, devices = pacemaker.cib(first), stonith.read_devices(first)

    def detection(cmap: dict[str, str]) -> float:
        return sum(corosync.timeouts(cmap)) / 1000

    # The drill has cut one node. To get the worst case, in seconds, take from its gap only the time
    # for the takeover, and add the longest detection and the longest fencing delay of any node.
    detection_now = detection(corosync.cmap(first))
    delays = {node.name: compute_fence_delay(first, cib, devices, node.name) for node in lab}
    takeover = cut.work(detection_now + delays[cut.victim])
    # If the files differ, the first node that misses the token begins a new membership.
    detection_after_restart = min(lab.each(lambda node: detection(_read_next_cmap(node))).values())
    # The node whose fencing waits longest; among equal ones, the drill's victim.
    slowest = max(delays, key=lambda name: (delays[name], name == cut.victim))
    worst = max(detection_now, detection_after_restart) + delays[slowest] + takeover
    observed = f"{worst:.1f} s"
    if delays[slowest]:
        observed += f" when {slowest} fails, whose fencing waits up to {delays[slowest]} s"
    if detection_after_restart > detection_now:
        observed += " after corosync's next start"
    require(
        _is_in_time(worst, spec),
        expected=expected,
        observed=observed,
        command=f'lab["{slowest}"].power_off()',
        says=lambda: (
            f"A power cut may cost {spec.outage} s, but the page can be gone for {observed}."
        ),
    )


@item(9, 3, "page")
def test_failback(lab: Lab, spec: Specification, cut: Outage) -> None:
    """When the preferred node returns, the site does what the specification says"""
    if not cut.server:
        wrong = "the cluster did not recover"
    elif (cut.server == spec.preferred) != spec.failback:
        wrong = f"it runs on {cut.server}"
    else:
        wrong = WhatIfs(lab, spec, pacemaker.cib(lab.nodes[0])).check_failback()
    expected = "the site moves back" if spec.failback else "the site stays where it is"
    must = "move back" if spec.failback else "stay where it is"
    require(
        not wrong,
        expected=expected,
        observed=wrong,
        command="crm_simulate -sL",
        says=lambda: f"When {spec.preferred} returns, the site must {must}, but {wrong}.",
    )


def _find_wrong_page(what_ifs: WhatIfs, site: Site, spec: Specification) -> str:
    """Return what is wrong with the page of a node that does not serve; empty if nothing is.

    This belongs to item 4, but there one wrong file would make us skip all later items.
    """
    server = site.server()
    if what_ifs.further or not server:
        return ""  # a further resource may bring the page; the drill then sees that of each node
    for node in site.lab:
        if node.name != server:
            web = effective.resources(node, what_ifs.cib, node.name)[spec.web_resource]
            names = exam_pages.try_apache(node, spec, web)
            if names not in (None, [node.name]):
                return f"the page of {node.name} names {describe(names)}, against item 4"
    return ""


@pytest.fixture(scope="module")
def crashes(site: Site, spec: Specification) -> str:
    with suppress(StudentError):  # the drill tells of a node that has not returned
        what_ifs = WhatIfs(site.lab, spec, pacemaker.cib(site.lab.nodes[0]))
        if wrong := what_ifs.check_fencing_first() or _find_wrong_page(what_ifs, site, spec):
            return wrong
    return _run_drill(site.crash_each, str)


@item(10, 8, "page")
def test_fenced(crashes: str) -> None:
    """Each node that crashes is fenced, the next one serves, and the fenced one returns"""
    expected = "the site survives a crash of each node"
    require(
        not crashes,
        expected=expected,
        observed=crashes,
        command="killall -KILL corosync",
        says=lambda: _findings.describe_unmet_item(10, crashes),
    )


@pytest.fixture(scope="module")
def black_out(site: Site) -> str:
    return _run_drill(site.black_out, str)


@item(11, 4, "page")
def test_cold_start(black_out: str) -> None:
    """After a power failure of all nodes, everything starts by itself"""
    expected = "all nodes ready, the page, and no failed action"
    require(
        not black_out,
        expected=expected,
        observed=black_out,
        command="crm_mon -1",
        says=lambda: (
            f"The cluster did not start cleanly after a power failure of all nodes: {black_out}."
        ),
    )
