"""Chapter 13: two links, a new member, a retired one, and a quorum device."""

import re
from collections.abc import Callable

import chapter_13
import pytest
from chapter_13 import Split, members
from further import HEALTHY, check, drilled, require_healthy

from halab.cluster import corosync, pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import attempt, require, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The fixtures that break the cluster.
FAULTS = ("link_lost", "split")
NODES = "Pacemaker Administration, Adding and Removing Cluster Nodes"
DEVICE = "corosync-qdevice(8)"
CERTIFICATE = "certutil -L -d /etc/corosync/qdevice/net/nssdb -n 'Cluster Cert'"


def _require_on_members(
    lab: Lab, ask: Callable[[Node], object], want: object, expected: str, command: str
) -> None:
    """Ask the nodes that stay members, until each answers `want`."""
    require_soon(
        lambda: lab.each(lambda node: attempt(node, ask), members(lab)),
        lambda seen: all(answer == want for answer in seen.values()),
        within="membership",
        expected=expected,
        command=command,
    )


def _at_boot(node: Node, *units: str) -> list[str]:
    """Those of these units that systemd starts at boot."""
    return [unit for unit in units if node.run("systemctl is-enabled %s", unit).ok]


def _certified(node: Node) -> str:
    """The name for which this node has a certificate."""
    found = re.search(r'Subject: "CN=([^",]+)', node.run(CERTIFICATE).stdout)
    return found[1] if found else "no certificate"


@HEALTHY
def test_healthy(lab: Lab) -> None:
    """The members are ready, nothing has failed, and fencing is on"""
    require_healthy(*members(lab))


@check(
    2,
    "every node's section needs its second address, in the file of every member",
    "corosync reads a changed file only after a reload; its journal says why it refused one",
    "corosync.conf(5), nodelist",
)
def test_links(lab: Lab) -> None:
    """The members reach each other over two links"""
    _require_on_members(
        lab,
        lambda node: min(chapter_13.links(node), 2),
        2,
        "2 connected links to each other member",
        "corosync-cfgtool -s",
    )


@check(
    3,
    "all members and the newcomer need the same file, and the members must have read it",
    "`crm_node --list` shows an old entry of the same name, and `crm_node --remove` removes it",
    NODES,
)
def test_newcomer(lab: Lab) -> None:
    """The third node is a member again, with the id 4, and starts the cluster at boot"""
    first, new = lab[1], lab[3]

    def view() -> dict[str, object]:
        entries = pacemaker.cib(first).iterfind(f"./configuration/nodes/node[@uname='{new.name}']")
        return {
            "its ids in the CIB": [entry.get("id") for entry in entries],
            "ready": new.name in pacemaker.status(first).ready,
            "at boot": _at_boot(new, "pacemaker"),
        }

    require_soon(
        view,
        lambda seen: list(seen.values()) == [["4"], True, ["pacemaker"]],
        within="election",
        expected=f"{new.name} is ready, has only the id 4, and starts pacemaker at boot",
        command="crm_node --list",
    )


@check(
    3,
    "a node has three traces: its own units, the members' corosync.conf, and the CIB",
    "pacemaker forgets a node only after corosync has forgotten it",
    NODES,
)
def test_retired(lab: Lab, cib: Element) -> None:
    """The second node has left, and the cluster has forgotten it"""
    old = lab[2]
    traces = {
        "it runs corosync": old.runs("corosync"),
        "it starts the cluster at boot": _at_boot(old, "corosync", "pacemaker"),
        "the CIB has it": cib.find(f"./configuration/nodes/node[@uname='{old.name}']") is not None,
    }
    for node in members(lab):
        listed = [value for key, value in corosync.cmap(node).items() if key.startswith("nodelist")]
        entry = f"^[^#]*name:[[:space:]]*{old.name}"
        in_file = node.run("grep -E %s %s", entry, corosync.file_read(node)).ok
        traces[f"corosync on {node.name} has it"] = old.name in listed or in_file
    found = [text for text, seen in traces.items() if seen]
    require(not found, expected=f"no trace of {old.name}", observed=found, command="crm_node -l")


@check(
    2,
    "the server runs outside the cluster, and each member needs the client and a certificate",
    "to begin again, remove /etc/corosync/qdevice/net/nssdb on both members",
    "corosync-qdevice-net-certutil(8)",
)
def test_arbiter(lab: Lab) -> None:
    """The second node runs the server, and the members have their certificate"""
    both = "systemctl is-active corosync-qnetd && systemctl is-enabled corosync-qnetd"
    require(
        lab[2].run(both).ok,
        expected=f"{lab[2].name} runs corosync-qnetd, and starts it at boot",
        observed="it does not",
        command="systemctl status corosync-qnetd",
    )
    _require_on_members(
        lab,
        _certified,
        corosync.cmap(lab[1])["totem.cluster_name"],
        "a certificate for the cluster's name in corosync.conf",
        CERTIFICATE,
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
    want = chapter_13.all_votes(lab)
    _require_on_members(lab, chapter_13.votes, want, f"{want} votes", "corosync-quorumtool -s")


@check(
    1,
    "by default, the client falls back to plain text if the server has no TLS",
    "the option `tls` has a third value besides on and off; restart the client after a change",
    DEVICE,
    "vote",
)
def test_tls(lab: Lab) -> None:
    """The members insist on TLS"""

    def setting(node: Node) -> str:
        lines = node.run("corosync-qdevice-tool -sv").stdout.splitlines()
        return next((line.split()[-1] for line in lines if line.startswith("TLS:")), "unknown")

    _require_on_members(lab, setting, "Required", "TLS: Required", "corosync-qdevice-tool -sv")


@pytest.fixture(scope="module")
def link_lost(lab: Lab) -> bool:
    return drilled(chapter_13.lose_a_link, lab, bool)


@check(
    2,
    "both links must use different addresses, and corosync must notice a dead link in time",
    "a link counts as dead after knet_ping_timeout, which must be well below the token",
    "corosync.conf(5), interface",
    "healthy",
    "links",
)
def test_link_fails(link_lost: bool) -> None:
    """When link 0 fails, no member is lost"""
    expected = "all members stay"
    require(link_lost, expected=expected, observed="one has left", command="corosync-cfgtool -s")


@pytest.fixture(scope="module")
def split(lab: Lab) -> Split:
    return drilled(chapter_13.lose_each_other, lab, Split)


@check(
    3,
    "the side with the device's vote must fence the other one, and the other one must not act",
    "without quorum a node must stop its resources; check no-quorum-policy and the fence device",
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
    "after a boot, a member needs its second address, corosync, pacemaker and the device's client",
    "`systemctl is-enabled` and /etc/network/interfaces show what survives a boot",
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
    )
    units = ["pacemaker", "corosync-qdevice"]
    _require_on_members(
        lab,
        lambda node: _at_boot(node, *units),
        units,
        f"{' and '.join(units)} start at boot",
        f"systemctl is-enabled {' '.join(units)}",
    )
