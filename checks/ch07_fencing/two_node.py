"""A cluster of two: the lab's first two nodes by themselves, with votequorum's rule for two.

`part` ends the cluster and configures two nodes without starting them; `join` restores the cluster
of all nodes.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from halab.core.errors import UsageError
from halab.core.timeouts import seconds
from halab.drills import until
from halab.drills.node_repair import CONF

if TYPE_CHECKING:
    from halab.lab.lab import Lab
    from halab.lab.node import Node

#: A node of the node list, with its id.
NODE = re.compile(r"^[ \t]*node\s*\{[^}]*?nodeid:\s*(\d+)[^}]*\}\n", re.M)
PROVIDER = re.compile(r"^([ \t]*)(provider:\s*corosync_votequorum)", re.M)
#: Where a node of the pair keeps the file for all nodes.
_ALL = f"{CONF}.all"
#: A cluster that starts waits dc-deadtime for late nodes. Here no node is late, so `part` shortens
#: it, and keeps the student's value on the first node until `join` restores it.
_DEADTIME = "crm_attribute --type crm_config --name dc-deadtime"
_KEPT = "/var/lib/pacemaker/dc-deadtime.all"
_SHORTEN = f"""if value=$({_DEADTIME} --query --quiet); then
    test -e {_KEPT} || echo "$value" > {_KEPT}
    {_DEADTIME} --update %s
fi"""
_RESTORE = f'test ! -e {_KEPT} || {{ {_DEADTIME} --update "$(cat {_KEPT})" && rm {_KEPT}; }}'


def two_node(conf: str) -> str:
    """A corosync.conf with nodes 1 and 2 only, and `two_node` (votequorum(5)).

    Raises UsageError if it has it already."""
    if re.search(r"^\s*two_node:", conf, re.M):
        raise UsageError(
            "corosync.conf is already one of two nodes",
            fix="from halab.drills import two_node; two_node.join(lab)",
        )
    smaller = NODE.sub(lambda node: node[0] if int(node[1]) < 3 else "", conf)
    return PROVIDER.sub(r"\1\2\n\1two_node: 1", smaller)


def part(lab: Lab) -> tuple[Node, Node]:
    """Stop the cluster on all nodes and configure the first two as a pair; nothing runs afterwards.

    Safe to repeat."""
    one, two, *_ = lab.nodes
    for node in (one, two):
        if not _is_parted(node):
            node.check_output("cp -p %s %s", CONF, _ALL)
    conf = two_node(one.check_output("cat %s", _ALL))
    one.run(_SHORTEN, f"{max(seconds(2), 2):.0f}s")
    _stop(lab)
    for node in (one, two):
        node.put(conf, CONF)
    return one, two


def join(lab: Lab) -> None:
    """Restore the cluster of all nodes, and wait until all of them are ready. Safe to repeat."""
    if parted := [node for node in lab.nodes[:2] if _is_parted(node)]:
        _stop(lab)
        for node in parted:
            node.check_output("mv %s %s", _ALL, CONF)
    lab.each(lambda node: node.check_output("systemctl start corosync"))
    for node in lab:  # a DC that has not seen a node would fence it (startup-fencing)
        until.members(node, *(other.number for other in lab))
    lab.each(lambda node: node.check_output("systemctl start pacemaker"))
    until.all_ready(lab)
    lab.nodes[0].check_output(_RESTORE)


def _is_parted(node: Node) -> bool:
    return node.run("test -e %s", _ALL).ok


def _stop(lab: Lab) -> None:
    lab.each(lambda node: node.check_output("systemctl stop pacemaker corosync", timeout=120))
