"""Chapter 13: two links, a new member, a retired one, and a quorum device."""

from contextlib import suppress
from functools import partial, wraps

import pytest

from halab.cluster import corosync, pacemaker
from halab.core.errors import StudentError
from halab.grading.expect import Finding, all_equal, describe, hinted, listed, require, require_soon
from halab.grading.needs import needs_met
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import corosync_conf, daily_work, invariants, survivor
from ..common.apache_trial import test_every_node_could_serve as could_serve
from ..common.drill_steps import run_drill
from ..common.facts import (
    STARTS_CLUSTER,
    find_boot_problem,
    read_service_state,
    search_boot_scripts,
)
from ..common.health import (
    HEALTHY,
    require_healthy,
    require_invariant,
    require_invariants,
    require_no_problem,
)
from ..common.lab_views import restrict_to
from ..common.marker import check
from ..common.pair_findings import explain_cannot_fence
from ..common.problem import Problem, explain_on_node
from . import _findings, chapter_13, member_boot, quorum_device
from .chapter_13 import Split, members
from .quorum_device import CERTIFICATE, CLIENT, SERVER

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker apache fencing qdevice"
#: The fixtures that break the cluster. `make mutants` runs only those that a mutant concerns.
FAULTS = ("link_lost", "split", "alarmed")
NODES = "Pacemaker Administration, Adding and Removing Cluster Nodes"
DEVICE = "corosync-qdevice(8)"
#: A unit that is corosync or pacemaker, or a line of a script that starts one of them.
STARTS_THE_CLUSTER = rf"^ExecStart=\S*/(corosync|pacemakerd)(\s|$)|{STARTS_CLUSTER}"


@HEALTHY
def test_healthy(lab: Lab) -> None:
    """The members are ready, nothing has failed, and fencing is on"""
    require_healthy(*members(lab))
    require_invariant(invariants.test_one_holder_each, lab)
    require_invariant(invariants.test_runs_with_the_address, restrict_to(*members(lab)))
    require_invariants(lab, *members(lab))


@check(
    2,
    "`corosync-cfgtool -s` on each member shows the links that corosync has, and their addresses",
    "for a link that is missing, read corosync's journal after a reload; for one that is "
    "disconnected, ping the other end",
    "corosync.conf(5), nodelist",
)
def test_links(lab: Lab) -> None:
    """The members reach each other over two links"""

    def find_problem(node: Node) -> str:
        count = chapter_13.count_links(node)
        used = [address for address, _ in corosync.parse_sockets(node.run("ss -Hunap").stdout)]
        second = member_boot.second_address(node)
        if second not in used:
            return f"corosync has no link at {second}"
        return f"only {count} of the 2 links are connected" if count < 2 else ""

    expected = "2 connected links to each other member, one of them over the new addresses"
    require_no_problem(
        members(lab),
        find_problem,
        expected,
        "corosync-cfgtool -s",
        "membership",
        says=_findings.explain_links,
    )


@check(
    3,
    "`crm_mon -1` shows whether it has joined; `journalctl -u corosync` on each node says why not",
    "`crm_node --list` shows an old entry of the same name, and `crm_node --remove` removes it",
    NODES,
)
def test_newcomer(lab: Lab) -> None:
    """The third node is a member again, with the id 4, and starts the cluster at boot"""
    first, new = lab[1], lab[3]

    def read_view() -> dict[str, object]:
        entries = pacemaker.cib(first).iterfind(f"./configuration/nodes/node[@uname='{new.name}']")
        return {
            "its ids in the CIB": [entry.get("id") for entry in entries],
            "ready": new.name in pacemaker.status(first).ready,
            "at boot": find_boot_problem(new, "pacemaker.service") or "pacemaker",
        }

    want = {"its ids in the CIB": ["4"], "ready": True, "at boot": "pacemaker"}
    require_soon(
        read_view,
        lambda view: view == want,
        within="election",
        expected=f"{new.name} is ready, has only the id 4, and starts pacemaker at boot",
        command="crm_node --list",
        says=lambda view: _findings.explain_newcomer(new, view),
    )


@check(
    3,
    "a node has three traces: its own units, the members' corosync.conf, and the CIB",
    "pacemaker forgets a node only after corosync has forgotten it",
    NODES,
)
def test_retired(lab: Lab) -> None:
    """The second node has left, and the cluster has forgotten it"""
    old = lab[2]
    traces = {old.name, str(old.address), member_boot.second_address(old)}

    def list_places_with_trace(node: Node) -> list[str]:
        loaded = [value for key, value in corosync.cmap(node).items() if key.startswith("nodelist")]
        in_file = [value for _, value in corosync_conf.read_section(node, "nodelist.node")]
        entries = pacemaker.cib(node).iterfind("./configuration/nodes/node")
        places = {
            "the running corosync": loaded,
            "corosync.conf": in_file,
            "the CIB": [entry.get("uname", "") for entry in entries],
            "pacemaker's list of nodes": node.run("crm_node --list").stdout.split(),
        }
        return [place for place, words in places.items() if traces & set(words)]

    problems = [f"it runs {name}" for name in ("corosync", "pacemakerd") if old.runs(name)]
    in_corosync = {"the running corosync", "corosync.conf"}
    if not problems and all(
        in_corosync.isdisjoint(list_places_with_trace(member)) for member in members(lab)
    ):
        needs_met()
    problems += [
        f"it starts {name} at boot" for name in search_boot_scripts(old, STARTS_THE_CLUSTER)
    ]
    with hinted(lambda: _hint_at_enabled_client(old)):
        require(
            not problems,
            expected=f"{old.name} runs neither corosync nor pacemaker, now or after a boot",
            observed=problems,
            command="systemctl status corosync; systemctl list-dependencies --reverse corosync",
            says=lambda: Finding(
                f"{old.name} must leave the cluster for good, but {listed(problems)}.",
                f"stop and disable both pacemaker and corosync on {old.name}",
                "run `systemctl disable --now pacemaker corosync` there",
            ),
        )
    require_no_problem(
        members(lab),
        lambda node: [f"{place} has it" for place in list_places_with_trace(node)],
        f"no trace of {old.name}",
        "crm_node -l",
        says=lambda node, _: _findings.explain_listed_in_file(node, old, traces),
    )


def _hint_at_enabled_client(node: Node) -> str:
    """Return a hint if the device's client starts corosync on a node that is no member."""
    if not node.run("systemctl is-enabled %s", CLIENT).ok:
        return ""
    return (
        f"{CLIENT} is enabled on {node.name}, and it requires corosync; only members need it\n"
        f"`systemctl disable --now {CLIENT} pacemaker corosync` there"
    )


@check(
    2,
    "the server runs outside the cluster, and each member needs the client and a certificate",
    "to begin again, remove /etc/corosync/qdevice/net/nssdb on both members",
    "corosync-qdevice-net-certutil(8)",
)
def test_arbiter(lab: Lab) -> None:
    """The second node runs the server, and the members have their certificate"""
    server = lab[2]
    with suppress(StudentError):
        problems = [quorum_device.find_certificate_problem(node, server) for node in members(lab)]
        if read_service_state(server, SERVER) == "active" and not any(problems):
            needs_met()

    def find_server_problem() -> str:
        if read_service_state(server, SERVER) != "active":
            return quorum_device.describe_unit(server, SERVER)
        return find_boot_problem(server, f"{SERVER}.service")

    require_soon(
        find_server_problem,
        lambda text: not text,
        expected=f"{server.name} runs {SERVER}, and starts it at boot",
        command=f"systemctl status {SERVER}",
        says=partial(explain_on_node, server),
    )
    require_no_problem(
        members(lab),
        lambda node: quorum_device.find_certificate_problem(node, server),
        "the client, and a certificate from this server for the cluster's name in corosync.conf",
        CERTIFICATE % quorum_device.DATABASES[CLIENT],
    )


@check(
    3,
    "`corosync-qdevice-tool -s` on a member says whether its client is connected",
    "restart the clients after each change; the server's journal says why it refuses one",
    DEVICE,
    "retired",
    "arbiter",
)
def test_vote(lab: Lab) -> None:
    """Each member counts the vote of the device"""
    expected = f"{chapter_13.format_all_votes(lab)} votes, 1 from the device on {lab[2].name}"
    command = "corosync-quorumtool -s; corosync-qdevice-tool -s"
    require_no_problem(members(lab), chapter_13.find_vote_problem, expected, command, "membership")


@check(
    1,
    "by default, the client falls back to plain text if the server has no TLS",
    "`tls: required` makes TLS mandatory; restart the client after a change",
    DEVICE,
    "vote",
)
def test_tls(lab: Lab) -> None:
    """The members insist on TLS"""

    def find_problem(node: Node) -> str:
        running = quorum_device.read_client_status(node).get("TLS", "unknown")
        in_file = dict(corosync_conf.read_section(node, "quorum.device.net")).get("tls", "no value")
        if running == "Required" and in_file.lower() == "required":
            return ""
        text = f"the running client has TLS: {running}, and corosync.conf has {in_file} for `tls`"
        if in_file.lower() == "required":
            return text
        return Problem(
            text,
            "in the section `net`, give `tls` the value that makes TLS mandatory, which "
            f"corosync-qdevice(8) names; {quorum_device.RELOAD}, then restart the clients",
            "write `tls: required`",
        )

    expected = "TLS: Required, now and after the next start"
    require_no_problem(members(lab), find_problem, expected, "corosync-qdevice-tool -sv")


@pytest.fixture(scope="module")
def link_lost(lab: Lab) -> bool:
    return run_drill(chapter_13.lose_a_link, lab, bool)


@check(
    2,
    "`journalctl -u corosync` shows when corosync noticed the dead link, and when it lost a member",
    "a link counts as dead after knet_ping_timeout, which must be well below the token",
    "corosync.conf(5), interface",
    "healthy",
    "links",
)
def test_link_fails(lab: Lab, link_lost: bool) -> None:
    """When link 0 fails, no member is lost"""
    expected = "all members stay"
    require(
        link_lost,
        expected=expected,
        observed="one has left",
        command="corosync-cfgtool -s",
        says=lambda: _findings.explain_slow_link(lab),
    )


@pytest.fixture(scope="module")
def split(lab: Lab) -> Split:
    """The tie breaker always picks the same side. So prove first that either side could go on."""

    def get_peer(node: Node) -> Node:
        return next(member for member in members(lab) if member is not node)

    require(
        not survivor.ignores_quorum(lab[1]),
        expected="the side without the device's vote does not act",
        observed="with no-quorum-policy=ignore, each side would fence the other one",
        command="crm configure show type:property",
        says=lambda: Finding(
            "The cluster has `no-quorum-policy=ignore`, so after a split each member would fence "
            "the other one.",
            "remove that property, so that only the side with the device's vote acts",
            "run `crm_attribute --name no-quorum-policy --delete`",
        ),
    )
    require_no_problem(
        members(lab),
        lambda node: survivor.find_fencing_problem(node, get_peer(node)),
        "each member could fence the other one",
        "fence_xvm -o status -H NAME; crm configure show",
        "membership",
        says=lambda node, problem: explain_cannot_fence(node, get_peer(node), problem),
    )
    require_no_problem(
        members(lab),
        lambda node: survivor.find_takeover_problem(node, get_peer(node)),
        "each member could serve the page without the other one",
        "crm configure show",
        "membership",
        says=_findings.explain_no_takeover,
    )
    # Run chapter 05's check without its test of `statusurl`: a wrong one has cost its point there,
    # and does not keep a node from serving. `wraps` keeps the check's marker, which has its hints.
    serves = wraps(could_serve)(partial(could_serve, status_page=False))
    require_invariant(serves, restrict_to(*members(lab)))
    return run_drill(chapter_13.lose_each_other, lab, Split)


@check(
    3,
    "the side with the device's vote must fence the other one, and the other one must not act",
    "`stonith_admin --history '*'` shows who was fenced; `crm_simulate -sL` shows where a resource "
    "may run",
    DEVICE,
    "healthy",
    "links",
    "vote",
)
def test_split(split: Split) -> None:
    """When the members lose each other, one is fenced, and the other one serves"""
    expected = "one member is fenced, and the other one alone serves the page"
    require(not split.during, expected=expected, observed=split.during, command="crm_mon -1")


@check(
    1,
    "a boot uses only the files on the disk; compare them with what runs now, on both members",
    "look at `systemctl is-enabled`, /etc/network/interfaces, and the folder /etc/corosync",
    DEVICE,
    "split",
)
def test_returns(lab: Lab, split: Split) -> None:
    """After a boot, a member returns with both links and the device's vote"""
    require(
        not split.after,
        expected="both members are ready again, with two links and all votes",
        observed=split.after,
        command="corosync-quorumtool -s; corosync-cfgtool -s",
        says=lambda: _findings.explain_first_problem(lab, chapter_13.find_return_problem),
    )
    require(
        not split.next_boot,
        expected="the next boot brings the second address, corosync as it runs now, pacemaker, "
        f"and {CLIENT}",
        observed=split.next_boot,
        command=f"ifquery --list; systemctl is-enabled pacemaker {CLIENT}; corosync-cmapctl",
        says=lambda: _findings.explain_first_problem(lab, member_boot.find_next_boot_problem),
    )
    require_soon(
        lambda: lab.each(member_boot.describe_shared_settings, members(lab)),
        all_equal,
        expected="the same key and config_version on both members",
        command="sha256sum /etc/corosync/authkey; corosync-cmapctl totem.config_version",
        says=lambda by_node: Finding(
            f"The members differ in corosync's key or `config_version` ({describe(by_node)}).",
            "give both the same key and corosync.conf, or a member that boots cannot join",
        ),
    )
    lacking = run_drill(chapter_13.restart_the_device, lab, str)
    require(
        not lacking,
        expected="the vote is back after a restart of the server and of both clients",
        observed=lacking,
        command=f"systemctl status {SERVER} {CLIENT}",
        says=lambda: _findings.explain_no_vote(lab),
    )


@pytest.fixture(scope="module")
def alarmed(lab: Lab) -> list[tuple[int, str]]:
    return run_drill(chapter_13.ask_without_a_link, lab, list[tuple[int, str]])


@daily_work.feedback(
    "the exercise link-alarm is optional; only corosync knows its links",
    "`corosync-cfgtool -s` ends with 0 even when a link is down, so search its output",
    daily_work.PLUGINS,
)
def test_link_alarm(lab: Lab, alarmed: list[tuple[int, str]]) -> None:
    """Your program for the monitoring notices a lost link and a stopped resource"""
    first, program = lab.nodes[0], chapter_13.CHECK_CLUSTER
    daily_work.require_program(first, program)
    if not alarmed:
        return  # other checks report this cluster, and the program is right to complain
    with_both_links, with_one_link = alarmed
    daily_work.require_answer(program, with_both_links, 0, "while all is well")
    daily_work.require_answer(program, with_one_link, 1, "when a link is down")
    daily_work.require_status(
        first, program, 2, "when Apache is stopped", "//lrm_resource[@id='WebSite']"
    )
    daily_work.require_quorum_alarm(first, program)
    daily_work.require_corosync_alarm(first, program)
