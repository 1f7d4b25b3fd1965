"""Chapter 04: one address, held by one node, managed by the cluster."""

import re

import pytest

from halab.access.addresses import Place, Sight
from halab.cluster import effective, pacemaker, resource_tree, scheduler
from halab.cluster.pacemaker import Element
from halab.grading.expect import (
    Finding,
    hinted,
    holder_names,
    observe_holders,
    require,
    require_on_every_node,
    require_soon,
    require_steady,
)
from halab.grading.finding import add_place
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import agents, opt_in
from ..common.facts import hint_at_second_resource, require_managed, search_boot_scripts
from ..common.invariants import (  # noqa: F401
    test_agreement,
    test_all_ready,
    test_no_cores,
    test_no_failures,
    test_no_orphans,
    test_one_holder_each,
)
from ..common.recovery import require_recovery
from . import _findings

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker"
#: Unlike `crm configure primitive`, this also replaces a resource, and keeps its constraints.
DEFINE = (
    "echo primitive ClusterIP ocf:heartbeat:IPaddr2 params ip=$VIP cidr_netmask=24 "
    "op monitor interval=30s | crm configure load update -"
)
_REDEFINE = f"`crm --wait resource stop ClusterIP`, then `{DEFINE}`"
#: What adds an address: ip-address(8) with its short forms, ifconfig(8), and keepalived.conf(5).
ADDS_ADDRESS = (
    r"\bip\s+(-f(amily)?\s+\S+\s+|-\S+\s+)*a(d|dd|ddr|ddress)?\s+(a|add|r|replace|c|change)\s"
    r"|\bifconfig\s|\bvirtual_ipaddress\b"
)
#: What precedes an address in an interface as ifquery(8) prints it, or in systemd.network(5).
HAS_ADDRESS = r"^address:\s*|^Address\s*=\s*"
#: These checks change nothing, so they share their facts (`halabctl.checker.plugin`).
READ_ONLY = True
#: Check -> the checks of earlier chapters that explain its failure (`halabctl.checker.plugin`).
RESTS_ON = {
    "resource": ("03-pacemaker/service",),
    "holder_is_the_clusters": ("02-corosync/members",),
    "not_at_boot": ("01-environment/running",),
}


@pytest.mark.check(
    points=2,
    hint="compare the agent, the parameters and the monitor of ClusterIP with the task",
    more=_REDEFINE,
    read="ocf_heartbeat_IPaddr2(7)",
)
def test_resource(lab: Lab) -> None:
    """The cluster manages the virtual IP with IPaddr2 and monitors it"""
    want = {"agent": "ocf:heartbeat:IPaddr2", "ip": str(lab.virtual_ip)}
    require_managed(lab, "ClusterIP", want, validate=True, define=DEFINE)


@pytest.mark.check(
    points=3,
    hint="`crm_mon -1rf` on each node shows where the cluster has started the address",
    more=(
        "`crm_mon -1` names the node that may have it; on other nodes `ip addr del` it, with the "
        "prefix and device that `ip -4 addr` shows"
    ),
    read="ip-address(8)",
)
def test_one_holder(lab: Lab) -> None:
    """Exactly one node holds the virtual IP, now and a moment later, as seen from outside"""
    command = add_place(f"ip -4 addr | grep {lab.virtual_ip}", "on every node")

    def has_one_holder(sights: dict[str, Sight]) -> bool:
        others = [Sight.NOT_HELD] * (len(sights) - 1)
        return sorted(sights.values()) == [Sight.HELD, *others]

    with hinted(lambda: hint_at_second_resource(lab)):
        require_soon(
            lambda: observe_holders(lab),
            has_one_holder,
            within="resource",
            expected=f"one node holds {lab.virtual_ip}",
            command=command,
            says=lambda sights: _findings.explain_holders(lab, sights),
        )
        require_steady(
            lambda: observe_holders(lab),
            has_one_holder,
            expected=f"one node holds {lab.virtual_ip}, all the time",
            command=command,
            says=lambda sights: _findings.explain_holders(lab, sights),
        )


@pytest.mark.check(
    points=2,
    needs=("resource", "one_holder"),
    hint=(
        "a node's pacemaker does not name the real holder: compare `crm_mon -1` on that node with "
        "the others"
    ),
    more=(
        "`crm resource refresh ClusterIP` makes the cluster probe again; if crm_mon on a node "
        "disagrees with its addresses, do not trust crm_mon"
    ),
    read="crm_mon(8)",
)
def test_holder_is_the_clusters(lab: Lab) -> None:
    """Every node's pacemaker reports the address on the node that really holds it"""

    def find_disagreement() -> dict[str, object]:
        held = tuple(holder_names(lab))
        reported = lab.each(lambda node: pacemaker.status(node).resources.get("ClusterIP", ()))
        differing = {f"{name} says": where for name, where in reported.items() if where != held}
        return {"held by": held, **differing} if differing else {}

    require_soon(
        find_disagreement,
        lambda disagreement: not disagreement,
        within="resource",
        expected="every node names the holder",
        command="crm_mon -1 and ip -4 addr",
        says=_findings.explain_reported_holder,
    )


@pytest.mark.check(
    points=2,
    needs=("one_holder",),
    hint="only the holder's network card may answer for the address",
    more=(
        "`arping -r -c 2 -i $BRIDGE $VIP` on the host prints the cards that answer; find their "
        "machines with `ip neigh`"
    ),
    read="arping(8)",
)
def test_arp(lab: Lab) -> None:
    """Exactly one machine on the bridge answers for the address: its holder"""

    def list_cards() -> dict[str, list[str]]:
        held = holder_names(lab)
        return {
            "answering": sorted(lab.arp()),
            "the holder's": [node.mac for node in lab if node.name in held],
        }

    require_soon(
        list_cards,
        lambda cards: len(cards["answering"]) == 1 and cards["answering"] == cards["the holder's"],
        within="resource",
        expected="one hardware address, the holder's",
        command=f"arping -I {lab.settings.bridge} {lab.virtual_ip}",
        says=lambda cards: _findings.explain_arp(lab, cards["answering"], cards["the holder's"]),
    )


@pytest.mark.check(
    points=1,
    needs=("one_holder",),
    hint="`cidr_netmask` must be the network's, and `nic` is best left out",
    more=_REDEFINE,
    read="ocf_heartbeat_IPaddr2(7)",
)
def test_well_placed(lab: Lab) -> None:
    """The holder has the address on eth0, with the network's prefix"""
    prefix = lab.settings.subnet.prefixlen

    def read_place() -> Place | str:
        held = holder_names(lab)
        if not held:
            return "nowhere"
        addresses = lab.node(held[0]).seen_addresses or {}
        return addresses.get(str(lab.virtual_ip), "nowhere")

    require_soon(
        read_place,
        lambda place: place == Place("eth0", prefix),
        within="resource",
        expected=f"{lab.virtual_ip}/{prefix} on eth0",
        command=f"ip -4 addr | grep {lab.virtual_ip}",
        says=lambda place: _findings.explain_placement(lab.virtual_ip, place, prefix, _REDEFINE),
    )


@pytest.mark.check(
    points=2,
    needs=("resource",),
    hint="the effective `resource-stickiness` of ClusterIP is less than 50: raise it",
    more=(
        "`crm configure rsc_defaults resource-stickiness=100`; `crm_resource --resource ClusterIP "
        "--meta --get-parameter resource-stickiness` prints the value in force"
    ),
    read="Pacemaker Explained, meta-attributes",
)
def test_stickiness(lab: Lab, cib: Element) -> None:
    """A resource prefers to stay where it is"""
    node = lab.nodes[0]

    def simulate_move(cib: Element) -> str:
        """Return where the address would go for a location score of 50; empty if it stays."""
        alone = scheduler.copy_without_locations(cib)
        for primitive in alone.iter("primitive"):
            if primitive.get("id") != "ClusterIP":  # no other resource may hold it back
                scheduler.set_meta(primitive, {"resource-stickiness": "0"})
        for place in lab:
            preferred = scheduler.copy_with_preference(alone, "ClusterIP", place.name, 50)
            for operation in scheduler.simulate(node, preferred).operations:
                if operation.resource == "ClusterIP" and operation.task == "start":
                    return operation.node
        return ""

    destination = simulate_move(cib)
    require(
        not destination,
        expected="ClusterIP stays, even if a location score of 50 prefers another node",
        observed=f"pacemaker's scheduler would move it to {destination}",
        command="crm configure show type:rsc_defaults; crm configure show ClusterIP",
        says=lambda: _findings.explain_not_sticky(node, cib),
    )


@pytest.mark.check(
    points=1,
    guard=True,
    hint="the node itself adds the address at boot: only the cluster may add it",
    more="`ifquery --list` names the interfaces of a boot, and `systemctl cat UNIT` shows a unit",
    read="interfaces(5), ifquery(8), systemd.unit(5)",
)
def test_not_at_boot(lab: Lab) -> None:
    """No node adds the virtual IP by itself at boot"""
    address = rf"(?<![\d.]){re.escape(str(lab.virtual_ip))}(?![\d.])"
    require_on_every_node(
        lab,
        lambda node: search_boot_scripts(node, address, f"{ADDS_ADDRESS}|({HAS_ADDRESS}){address}"),
        [],
        expected=f"nothing that starts at boot adds {lab.virtual_ip}",
        command=f"grep -rF {lab.virtual_ip} /etc /usr/local /root",
        says=_findings.explain_added_at_boot,
    )


@pytest.mark.check(
    points=1,
    needs=("resource", "one_holder"),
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
    """If the address is lost, the cluster restores it, according to pacemaker's scheduler"""
    _require_one_instance(lab, cib)
    require_recovery(lab, cib, "ClusterIP")
    _require_clean_stop(lab, cib)


def _require_one_instance(lab: Lab, cib: Element) -> None:
    """Raise Mismatch if the cluster could start the address twice without its locations."""
    node = lab.nodes[0]
    resources = effective.resources(node, cib, node.name)
    names = [
        name
        for name, resource in resources.items()
        if resource.params.get("ip") == str(lab.virtual_ip)
    ]
    fresh = scheduler.simulate(node, scheduler.all_restarted(scheduler.copy_without_locations(cib)))
    starts = [op.resource for op in fresh.operations if op.task == "start"]
    starts = [
        instance for instance in starts if resource_tree.strip_instance_number(instance) in names
    ]
    with hinted(lambda: hint_at_second_resource(lab)):
        require(
            len(starts) <= 1,
            expected=f"the cluster starts {lab.virtual_ip} only once, also after a failover",
            observed=f"it can start {len(starts)} instances: {', '.join(sorted(starts))}",
            command="crm configure show",
            says=lambda: (
                f"The cluster could start {lab.virtual_ip} on {len(starts)} nodes at once."
            ),
        )


def _require_clean_stop(lab: Lab, cib: Element) -> None:
    """Raise Mismatch if the agent's stop leaves the address, so a failover makes two holders."""

    def list_leftovers(node: Node) -> list[str]:
        parameters = effective.resources(node, cib, node.name)["ClusterIP"].params
        return [
            f"it stays on {device}" for device in agents.list_devices_after_stop(node, parameters)
        ]

    def explain(node: Node, leftovers: list[str]) -> Finding:
        sentence = (
            f"When {node.name} stops the address, {leftovers[0]}, so a failover would leave two "
            "holders."
        )
        state_file = f"/run/resource-agents/{lab.virtual_ip}"
        if "lvs_support" in effective.resources(node, cib, node.name)["ClusterIP"].params:
            hint = (
                f"with `lvs_support`, the agent restores what {state_file} notes: remove that file"
            )
            more = f"run `rm {state_file}` on {node.name}"
            return Finding(sentence, hint, more, add_place(f"cat {state_file}", f"on {node.name}"))
        return Finding(sentence, "compare the agent IPaddr2 there with that of another node")

    require_on_every_node(
        lab,
        list_leftovers,
        [],
        within="now",
        expected="after a trial start and stop of ClusterIP, the address is gone",
        command="crm configure show ClusterIP",
        says=explain,
    )


@pytest.mark.check(
    points=1,
    needs=("resource",),
    hint="remove each location constraint that ties the address to a node",
    more="`crm configure delete NAME` removes a constraint",
    read="crm_resource(8), --clear",
)
def test_no_leftovers(lab: Lab, cib: Element) -> None:
    """No constraint ties the address to a node"""
    opt_in.require_every_node(lab, cib, "ClusterIP")
    ties = effective.find_effective_locations(lab.nodes[0], cib, "ClusterIP")
    # In a group, Apache's preferences count for the address too. Chapter 05 judges them.
    of_apache = [
        constraint["id"]
        for constraint in pacemaker.list_constraints(cib)
        if constraint.get("rsc") == "WebSite"
    ]
    ties = [name for name in ties if name not in of_apache]
    require(
        not ties,
        expected="no location constraint on ClusterIP",
        observed=ties,
        command="crm configure show type:location",
        says=lambda: _findings.explain_locations(ties),
    )
