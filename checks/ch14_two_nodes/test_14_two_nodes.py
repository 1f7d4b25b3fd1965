"""Chapter 14: a cluster of two nodes, made with pcs, in which the serving node wins a race."""

from contextlib import suppress
from functools import partial

import pytest

from halab.cluster import corosync, effective, pacemaker, resource_tree, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.grading.expect import Finding, holder_names, require, require_on_every_node, require_soon
from halab.grading.needs import needs_met
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import corosync_conf, pair, pair_findings, recovery, stonith, survivor
from ..common.drill_steps import Verdicts, run_drill
from ..common.facts import (
    STARTS_APACHE,
    check_monitors,
    check_root_only,
    find_boot_problem,
    read_service_state,
    search_boot_scripts,
)
from ..common.health import require_healthy, require_invariants, require_no_problem
from ..common.lab_views import restrict_to
from ..common.marker import check
from ..common.pair import ADDRESS, WEB, members
from ..common.problem import Problem
from . import _findings, fence_race

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker apache fencing pcsd"
#: The fixtures that break the cluster. `make mutants` runs only those that a mutant concerns.
FAULTS = ("races", "outage")
PCS, QUORUM = "pcs(8)", "votequorum(5)"
FENCING = "Pacemaker Explained, Fencing, and Cluster Options"
NAME, TOKEN = "pair", "2000"
#: The ends of the names of the agents that run Apache.
APACHE = (":apache", ":apache2", ":apache2.service")


@check(
    2,
    "log in to both nodes, also to the first; each needs a running pcsd and a password before that",
    "while Debian's example cluster exists, pcs prints `Authorized` and keeps no token",
    f"{PCS}, host auth",
)
def test_login(lab: Lab) -> None:
    """pcsd runs on both nodes, and pcs on the first one may use both"""

    def find_problem(node: Node) -> str:
        if (state := read_service_state(node, "pcsd")) != "active":
            return f"pcsd is {state}"
        return find_boot_problem(node, "pcsd.service")

    expected = "pcsd runs, and starts at boot"
    require_no_problem(members(lab), find_problem, expected, "systemctl status pcsd", "boot")
    names = " ".join(node.name for node in members(lab))
    require_soon(
        lambda: sorted(map(str.strip, lab[1].run(f"pcs pcsd status {names}").stdout.splitlines())),
        lambda lines: sum(line.endswith(": Online") for line in lines) == 2,
        expected="both nodes are Online for pcs",
        command=f"pcs pcsd status {names}",
        says=lambda lines: _findings.explain_login(lab, lines),
    )


@check(
    2,
    "`pcs cluster corosync` prints the file that pcs has written",
    "`pcs cluster setup --help` shows where the options of `totem` go",
    f"{PCS}, cluster setup",
)
def test_created(lab: Lab) -> None:
    """Both nodes have the configuration of the cluster pair"""
    names = sorted(node.name for node in members(lab))
    want = {"name": NAME, "nodes": names, "token": TOKEN}

    def read_file(node: Node) -> dict[str, object]:
        text = node.run("cat %s", pair.FILE).stdout
        totem = dict(corosync_conf.parse_section(text, "totem"))
        nodes = corosync_conf.parse_section(text, "nodelist.node")
        return {
            "name": totem.get("cluster_name"),
            "nodes": sorted(value for option, value in nodes if option == "name"),
            "token": totem.get("token"),
        }

    with suppress(StudentError):
        # Later checks need only the same two nodes on both, so a wrong token does not skip them.
        in_files = [read_file(node) | {"token": TOKEN} for node in members(lab)]
        if in_files[0] == in_files[1] and in_files[0]["nodes"] == names:
            needs_met()
    require_on_every_node(
        restrict_to(*members(lab)),
        read_file,
        want,
        expected=f"the cluster {NAME} of {' and '.join(names)}, with a token of {TOKEN} ms",
        command=f"cat {pair.FILE}",
        says=lambda node, in_file: _findings.explain_wrong_file(node, in_file, want),
    )


@check(
    2,
    "`pcs status` shows the nodes, and at its end which daemons start at boot",
    "without --all, pcs starts and enables only the node on which you type",
    f"{PCS}, cluster start and cluster enable",
    "created",
)
def test_started(lab: Lab) -> None:
    """Both nodes are ready, start the cluster at boot, and need one vote for quorum"""
    names = tuple(node.name for node in members(lab))

    def find_problem(node: Node) -> str:
        if (state := read_service_state(node, "pacemaker")) != "active":
            return f"pacemaker is {state}"
        if (ready := pacemaker.status(node).ready) != names:
            return f"the ready nodes are: {', '.join(ready) or 'none'}"
        return find_boot_problem(node, "pacemaker.service")

    expected = "both nodes are ready, and start pacemaker at boot"
    require_no_problem(
        members(lab),
        find_problem,
        expected,
        "pcs status",
        "election",
        says=_findings.explain_not_started,
    )
    require_on_every_node(
        restrict_to(*members(lab)),
        corosync.read_quorum_votes,
        1,
        expected="one vote is enough for quorum",
        command="pcs quorum status",
        says=lambda node, votes: Finding(
            f"{node.name} needs {votes or 'more'} votes for quorum, so it cannot go on alone.",
            "put `two_node: 1` back into the section `quorum` on both nodes, and restart them",
        ),
    )


@check(
    3,
    "try the agent by hand on each node: `fence_xvm -o status -H MACHINE`",
    "`pcs stonith config` shows the device; `pcs stonith update` changes it",
    f"{PCS}, stonith create",
    "started",
)
def test_fencing(lab: Lab) -> None:
    """Each node could fence the other one, and the cluster watches the device"""

    def find_fencing_problem(node: Node) -> str:
        return survivor.find_fencing_problem(node, pair.get_peer(node))

    def find_upkeep_problem(node: Node) -> str:
        if (mode := check_root_only(node, stonith.find_key_file(node))) is not True:
            return f"others than root can read the device's key: {mode}"
        unwatched = [
            name for name, device in stonith.read_devices(node).items() if not device.watched
        ]
        return f"the cluster has no monitor for {', '.join(unwatched)}" if unwatched else ""

    expected = "a monitored device that can fence the other node"
    command = "pcs stonith config"
    require_no_problem(
        members(lab),
        find_fencing_problem,
        expected,
        command,
        "membership",
        says=lambda node, problem: pair_findings.explain_cannot_fence(
            node, pair.get_peer(node), problem
        ),
    )
    needs_met()
    require_no_problem(members(lab), find_upkeep_problem, expected, command)


@check(
    2,
    "`crm_mon -1` says whether the nodes have quorum, and where the resources run",
    "the cluster starts nothing without quorum, or while a node is unclean",
    "pcs status --full",
)
def test_page(lab: Lab) -> None:
    """One node holds the address, and the cluster serves the page there"""

    def read_view() -> dict[str, object]:
        server = pair.fetch_page(lab)
        places = pacemaker.status(lab[1]).resources
        return {
            "the page comes from": [server] if server else [],
            "the address is on": holder_names(lab),
            f"{ADDRESS} runs on": list(places.get(ADDRESS, ())),
            f"{WEB} runs on": list(places.get(WEB, ())),
        }

    def is_all_on_one_node(view: dict[str, object]) -> bool:
        server = view["the page comes from"]
        return bool(server) and all(place == server for place in view.values())

    require_soon(
        read_view,
        is_all_on_one_node,
        within="resource",
        expected="the page, the address and both resources on one node",
        command="pcs status; curl $VIP",
        says=lambda _: _findings.explain_no_page(lab[1]),
    )


@check(
    1,
    "a change of the configuration lasts; for one cold start, pcs has a command that does not",
    "`pcs quorum update` changes an option of the quorum, but only while the cluster is stopped",
    f"{QUORUM}, wait_for_all",
)
def test_waits(lab: Lab) -> None:
    """After a cold start, the first node would wait for the other one"""
    # We ask only the first node, because the other one may be off. A drill tests that one.
    first = lab[1]
    nodes = [option for option, _ in corosync_conf.read_section(first, "nodelist.node")]
    count = nodes.count("ring0_addr")
    require(
        count == 2,
        expected=f"{first.name} has the configuration of the cluster {NAME}",
        observed=f"its file lists {count} nodes" if count > 2 else "it knows no other node",
        command=f"cat {pair.FILE}",
        says=lambda: Finding(
            f"On {first.name}, corosync.conf must list two nodes, but it lists {count or 'none'}.",
            "the exercise `pair` writes this file, with exactly two nodes",
        ),
    )
    pair.require_wait_for_peer(first)


@check(
    2,
    "`pcs resource config` shows the group, its order, and the operations",
    "a group starts its members in the order in which you have added them",
    f"{PCS}, resource group add",
    "page",
)
def test_group(lab: Lab, cib: Element) -> None:
    """The group Site has the address and then Apache, and the cluster watches both"""
    grouped = resource_tree.list_member_ids(cib, "Site")
    web = effective.resources(lab[1], cib, lab[1].name).get(WEB)
    if {ADDRESS, WEB} <= set(grouped) and web and web.agent.endswith(APACHE):
        needs_met()
    require(
        [name for name in grouped if name in (ADDRESS, WEB)] == [ADDRESS, WEB],
        expected=f"the group Site has {ADDRESS}, and then {WEB}",
        observed=f"it has {', '.join(map(str, grouped))}" if grouped else "there is no such group",
        command="pcs resource config",
        says=lambda: _findings.explain_group(grouped),
    )

    def find_problem(node: Node) -> str:
        resources = effective.resources(node, cib, node.name)
        if not resources[WEB].agent.endswith(APACHE):
            wrong_agent = f"{WEB} has the agent {resources[WEB].agent}, which does not run Apache"
            return Problem(wrong_agent, "create it again, with the agent for Apache")
        for name in (ADDRESS, WEB):
            if (result := check_monitors(resources[name])) is not True:
                return f"{name} has {result}"
        if search_boot_scripts(node, STARTS_APACHE):
            return "systemd starts Apache at boot, behind the cluster's back"
        return ""

    expected = "the cluster monitors both resources, and only the cluster starts Apache"
    require_no_problem(
        members(lab), find_problem, expected, "pcs resource config; systemctl is-enabled apache2"
    )
    pair.require_recovery(
        scheduler.compute_graph(lab[1], recovery.copy_after_restart(cib)), ADDRESS, WEB
    )


@check(
    2,
    "`pcs constraint --full` shows the preference, and `pcs resource defaults` the stickiness",
    "without a score, `prefers` means INFINITY; a group adds up the stickiness of its members",
    f"{PCS}, constraint location",
    "group",
    "started",
)
def test_placed(lab: Lab, cib: Element) -> None:
    """The site starts on the second node, and does not move back to it"""
    first, second = members(lab)
    leaves = {node.name: pair.would_leave(first, cib, node.name) for node in members(lab)}
    if not any(leaves.values()):  # a drill lets each node serve
        needs_met()
    place = pair.simulate_first_place(first, cib)
    require(
        place == second.name,
        expected=f"when both nodes start, the site starts on {second.name}",
        observed=f"it could start on {place or 'no node'}",
        command="pcs constraint --full",
        says=lambda: Finding(
            f"When both nodes start, the site could start on {place or 'no node'} instead of "
            f"{second.name}.",
            f"a location constraint must prefer {second.name}, with a score below the stickiness; "
            f"you have {_findings.describe_preferences(cib)}",
        ),
    )
    for node in members(lab):
        require(
            not leaves[node.name],
            expected="the site stays on whichever node serves",
            observed=f"it would leave {node.name}",
            command="pcs constraint --full; pcs resource defaults",
            says=partial(_findings.explain_move_back, node, cib),
        )


@check(
    2,
    "`pcs status --full` shows what is not ready, and what has failed",
    "remove the cause of a failure first; then `pcs resource cleanup` clears it",
    PCS,
    "started",
)
def test_healthy(lab: Lab) -> None:
    """Nothing has failed, and fencing is on"""
    require_healthy(*members(lab))
    require_invariants(lab, *members(lab))


@pytest.fixture(scope="module")
def races(lab: Lab) -> Verdicts:
    """A drill sees only one outcome of a gamble. So first rule out that luck decides."""
    require_no_problem(
        members(lab),
        lambda node: pair.find_head_start_problem(node, pacemaker.cib(node)),
        "the serving node always has the head start",
        "pcs property config; pcs resource config; pcs stonith config",
        "now",
        says=_findings.explain_head_start,
    )
    return run_drill(fence_race.race_with_each_server, lab, Verdicts)


@check(
    4,
    "a delay for one fixed node helps only while that node serves",
    f"the head start must be longer than {pair.HANDICAP} s; it needs a property and a priority",
    FENCING,
    "fencing",
    "waits",
    "placed",
    "healthy",
)
def test_server_wins(lab: Lab, races: Verdicts) -> None:
    """When the link is cut, the serving node wins, whichever node that is"""
    expected = "the serving node fences the other one, and goes on"
    require(
        not races.during,
        expected=expected,
        observed=races.during,
        command="pcs status",
        says=lambda: _findings.explain_lost_race(lab, races.during),
    )


@check(
    1,
    "a node that boots alone must wait for the other one; see the flags in `pcs quorum status`",
    "`pcs quorum update` changes the options of the quorum, while the cluster is stopped",
    f"{QUORUM}, wait_for_all",
    "server_wins",
)
def test_no_loop(lab: Lab, races: Verdicts) -> None:
    """The loser waits after its boot, and joins when the link is back"""
    expected = "no quorum while the link is cut, and both nodes ready afterwards"
    require(
        not races.after,
        expected=expected,
        observed=races.after,
        command="pcs quorum status",
        says=lambda: _findings.explain_fence_loop(lab, races.after),
    )


@pytest.fixture(scope="module")
def outage(lab: Lab) -> str:
    return run_drill(fence_race.lose_the_server, lab, str)


@check(
    2,
    "the survivor cannot know that the serving node is dead, so it waits before it fences",
    "add up token, consensus, all delays of the fencing, and the start of the site",
    FENCING,
    "no_loop",
)
def test_takeover(lab: Lab, outage: str) -> None:
    """When the serving node dies, the other one takes over in time"""
    expected = f"the page is back within {fence_race.LONGEST_OUTAGE} s, and the node returns"
    require(
        not outage,
        expected=expected,
        observed=outage,
        command="pcs property config",
        says=lambda: _findings.explain_late_takeover(lab, outage),
    )
