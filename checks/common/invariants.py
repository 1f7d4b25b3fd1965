"""Checks of what must hold from chapter 04 on: the modules of these chapters import them.

A service that answers proves little. A browser shows neither a second holder of an address nor an
orphaned resource, neither a disagreement about the configuration nor a crashed daemon.
"""

from collections.abc import Mapping
from ipaddress import IPv4Address

import pytest

from halab.access.http import is_listening
from halab.cluster import corosync, pacemaker
from halab.core.timeouts import eventually
from halab.grading.expect import (
    all_equal,
    attempt,
    hinted,
    holder_names,
    require_on_every_node,
    require_soon,
)
from halab.grading.finding import add_place
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import symptoms
from .facts import hint_at_second_resource

#: Where the cluster's daemons leave core files: pacemakerd and corosync change into the first two
#: folders, systemd-coredump(8) uses the third.
CORES = "/var/lib/pacemaker/cores /var/lib/corosync /var/lib/systemd/coredump"
#: Check -> the checks of earlier chapters that explain its failure (`halabctl.checker.plugin`).
RESTS_ON = {
    "runs_with_the_address": ("04-virtual-ip/one_holder",),
    "agreement": ("02-corosync/members", "03-pacemaker/service"),
    "all_ready": ("02-corosync/members", "03-pacemaker/service"),
    "no_failures": ("03-pacemaker/service",),
    "no_orphans": ("03-pacemaker/service",),
    "no_cores": ("01-environment/running",),
}


@pytest.mark.check(
    points=2,
    guard=True,
    hint="two machines have the same address: compare `ip -4 addr` on all nodes",
    more="`ip addr del ADDRESS dev DEVICE` on the node where the address does not belong",
    read="RFC 5227: two machines with one address break both",
)
def test_one_holder_each(lab: Lab) -> None:
    """No address of the lab is on two machines, as seen from outside"""

    def read_addresses() -> dict[str, Mapping]:
        """Return the name of each machine -> its addresses."""
        by_node = eventually(
            lambda: lab.each(lambda node: node.seen_addresses),
            lambda by_node: None not in by_node.values(),
            within="fact",
            what="every node's addresses can be seen",
        )
        of_nodes = {name: addresses or {} for name, addresses in by_node.items()}
        return {**of_nodes, "the host": lab.network.addresses}

    def find_duplicates() -> dict[str, list[str]]:
        """Return address -> its machines, for each address that several machines have."""
        owners: dict[str, list[str]] = {}
        for machine, addresses in read_addresses().items():
            for address in addresses:
                owners.setdefault(address, []).append(machine)
        return {
            address: machines
            for address, machines in sorted(owners.items())
            if len(machines) > 1 and IPv4Address(address) in lab.settings.subnet
        }

    with hinted(lambda: hint_at_second_resource(lab)):
        require_soon(
            find_duplicates,
            lambda duplicates: not duplicates,
            within="resource",
            expected="each address on one machine only",
            command=add_place("ip -4 addr", "on every node"),
            says=lambda duplicates: symptoms.explain_several_holders(
                lab, min(duplicates), duplicates[min(duplicates)]
            ),
        )


@pytest.mark.check(
    points=3,
    guard=True,
    hint="`crm_mon -1rf` shows where the cluster runs WebSite and ClusterIP, and what has failed",
    more=(
        "if `crm_mon` does not know an Apache, someone started it without the cluster: `systemctl "
        "disable --now apache2`, `pkill -x apache2`"
    ),
    read="Pacemaker Explained, colocation",
)
def test_runs_with_the_address(lab: Lab) -> None:
    """Apache runs on the node that holds the address and nowhere else, as seen from outside"""

    def observe() -> dict[str, list[str]]:
        holders = holder_names(lab)
        runs_apache = lab.each(lambda node: node.runs("apache2"))
        listens_on_80 = lab.each(lambda node: is_listening(node.address, 80))
        return {
            "Apache on": [name for name, is_running in runs_apache.items() if is_running],
            "the address on": holders,
            "others that answer HTTP": [
                name
                for name, is_listening in listens_on_80.items()
                if is_listening and name not in holders
            ],
        }

    def is_right(view: dict[str, list[str]]) -> bool:
        return (
            len(view["Apache on"]) == 1
            and view["Apache on"] == view["the address on"]
            and not view["others that answer HTTP"]
        )

    require_soon(
        observe,
        is_right,
        within="resource",
        expected=("Apache on one node, the one that holds the address, and HTTP on no other node"),
        command=add_place("pgrep -a apache2; ip -4 addr; ss -tln", "on every node"),
        says=lambda view: symptoms.explain_misplaced_apache(lab, *view.values()),
    )


@pytest.mark.check(
    points=2,
    guard=True,
    hint="compare `corosync-quorumtool -s` and `crm_mon -1` on all nodes",
    more=(
        "`systemctl restart corosync pacemaker` on the node that disagrees; then compare its "
        "corosync.conf with the others'"
    ),
    read="Pacemaker Explained, the CIB",
)
def test_agreement(lab: Lab) -> None:
    """All nodes agree on members, quorum and the configuration"""

    def read_view(node: Node) -> symptoms.View:
        members = tuple(corosync.joined(node))
        return symptoms.View(members, corosync.quorate(node), pacemaker.read_digest(node))

    require_soon(
        lambda: lab.each(lambda node: attempt(node, read_view)),
        all_equal,
        within="membership",
        expected="the same members, quorum and configuration on every node",
        command="corosync-quorumtool -s; cibadmin --query --scope configuration | sha256sum",
        says=lambda views: symptoms.explain_disagreement(lab, views),
    )


@pytest.mark.check(
    points=1,
    guard=True,
    hint="`crm_mon -1` shows which node is not ready, and that node's journal says why",
    more=(
        "`crm node online NAME` or `crm node ready NAME`; if a node is offline, see chapters 02 "
        "and 03"
    ),
    read="crm_mon(8)",
)
def test_all_ready(lab: Lab) -> None:
    """Every node can run resources: none is in standby, in maintenance or offline"""
    names = tuple(node.name for node in lab)
    with hinted(lambda: symptoms.explain_first_down(lab)):
        require_on_every_node(
            lab,
            lambda node: pacemaker.status(node).ready,
            names,
            within="membership",
            expected=f"ready: {', '.join(names)}",
            command="crm_mon -1",
            must_answer=True,
            says=lambda node, _: symptoms.explain_not_ready(node, pacemaker.status(node), names),
        )


@pytest.mark.check(
    points=1,
    guard=True,
    hint="an operation failed: `crm_mon -1rf` shows which one",
    more="repair the cause first, then `crm resource cleanup`",
    read="crm_resource(8), --cleanup",
)
def test_no_failures(lab: Lab) -> None:
    """No failed operation is recorded"""
    last_failures: dict[str, tuple[pacemaker.Failure, ...]] = {}

    def describe_failures(node: Node) -> tuple[str, ...]:
        last_failures[node.name] = pacemaker.status(node).failures
        return pacemaker.merge_failures(last_failures[node.name])

    require_on_every_node(
        lab,
        describe_failures,
        (),
        expected="no failed operation",
        command="crm_mon -1rf",
        says=lambda node, _: symptoms.explain_failure(node, last_failures[node.name]),
    )


@pytest.mark.check(
    points=1,
    guard=True,
    hint=(
        "it was deleted from the configuration while it ran; the cluster stops such an orphan "
        "only if the property `stop-orphan-resources` is true"
    ),
    more="`crm configure property stop-orphan-resources=true`, then `crm resource cleanup NAME`",
    read="Pacemaker Explained, orphaned resources",
)
def test_no_orphans(lab: Lab) -> None:
    """No orphaned resource runs: the configuration has everything that runs"""
    require_on_every_node(
        lab,
        lambda node: pacemaker.status(node).orphans,
        (),
        expected="no orphaned resource",
        command="crm_mon -1rf",
        says=lambda _, names: f"{names[0]} still runs, but the configuration no longer has it.",
    )


@pytest.mark.check(
    points=1,
    guard=True,
    hint="read in that node's journal why it crashed, and then move the core file away",
    more="look at the file with `ls -l`, keep a copy for a bug report, then remove it",
    read="core(5)",
)
def test_no_cores(lab: Lab) -> None:
    """No daemon of the cluster left a core file"""
    find = f"find {CORES} -type f -name 'core*' 2>/dev/null"
    # Without pacemaker's folder, an empty result would prove nothing.
    command = "test -d /var/lib/pacemaker/cores && { %s || true; }" % find
    require_on_every_node(
        lab,
        lambda node: node.check_output(command).split(),
        [],
        within="now",
        expected="no core file",
        command=find,
        says=lambda node, files: f"On {node.name}, a daemon crashed and left {files[0]}.",
    )
