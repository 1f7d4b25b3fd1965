"""What chapter 13 does behind its cells, and the drills of its checks."""

import re
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass

from crash_test import happens
from further import dropped

from halab.access.http import ask
from halab.cluster import corosync, pacemaker
from halab.cluster.corosync import needed
from halab.core.errors import HalabError
from halab.core.timeouts import eventually, stays
from halab.drills.probe import Probe
from halab.lab.lab import Lab
from halab.lab.node import Node
from trouble import Trouble

__all__ = ["link_cut", "missing", "needed", "split", "status_complains", "trouble", "until_whole"]

OPTIONS = "/etc/default/corosync-qnetd"


def members(lab: Lab) -> tuple[Node, ...]:
    """The nodes that are members at the end of the chapter. The second one is the device."""
    return tuple(node for node in lab if node.number != 2)


def votes(node: Node) -> str:
    """The votes that a node counts, and those that it expects: `2 of 3`."""
    text = node.run("timeout 5 corosync-quorumtool -s").stdout
    found = [re.search(rf"^{name} votes: +(\d+)", text, re.M) for name in ("Total", "Expected")]
    return " of ".join(one[1] for one in found if one) or "no answer"


def all_votes(lab: Lab) -> str:
    """What `votes` says when the members and the device are there."""
    return f"{len(lab.nodes)} of {len(lab.nodes)}"


def links(node: Node) -> int:
    """How many connected links this node has to the worst connected other member."""
    known = corosync.links(corosync.cmap(node, "stats"))
    own = int(corosync.cmap(node).get("runtime.votequorum.this_node_id", 0))
    others = [number for number in corosync.joined(node) if number != own]
    counts = [sum(up for (peer, _), up in known.items() if peer == one) for one in others]
    return min(counts, default=0)


def missing(lab: Lab) -> dict[str, object]:
    """What the members lack; empty if they are ready, serve the page, and count the device."""
    names = tuple(node.name for node in members(lab))
    lacks: dict[str, object] = {}
    for node in members(lab):
        if (seen := votes(node)) != all_votes(lab):
            lacks[f"votes on {node.name}"] = seen
        elif (ready := pacemaker.status(node).ready) != names:
            lacks[f"ready, as {node.name} sees it"] = ready
    if not lacks and not ask(f"http://{lab.virtual_ip}/", 2):
        lacks["the page"] = None
    return lacks


def until_whole(lab: Lab) -> None:
    """Wait until nothing is missing, and the cluster is idle."""
    eventually(
        lambda: missing(lab) or ("" if pacemaker.idle(lab[1]) else "the cluster is busy"),
        lambda seen: not seen,
        within="election",
        every=0.5,
        retry=(HalabError,),
        what="both members are ready, and count the vote of the device",
    )


def booted(lab: Lab) -> None:
    """The members start by themselves, and the second node must stay out."""


def status_complains(node: Node) -> bool:
    """Whether crm_mon shows a failure, or a node that is not ready."""
    status = pacemaker.status(node)
    return bool(status.failures) or status.ready != status.known


@contextmanager
def link_cut(node: Node) -> Iterator[bool]:
    """Drop what a node sends on link 0. The block begins when the others would have missed it.

    It gets whether the node has stayed a member.
    """
    first = node.lab[1]
    eventually(lambda: links(node) > 1, within="membership", what="both links are connected")
    before = corosync.joined(first)
    samples = sum(corosync.timeouts(corosync.cmap(node))) // 500 + 6
    with dropped(node, f"ip saddr {node.address} meta l4proto udp"):
        yield stays(lambda: corosync.joined(first) == before, samples=samples, every=0.5)
    happens(lambda: links(node) > 1, 20)


def split(lab: Lab) -> AbstractContextManager[None]:
    """Cut the last member off from the other members, but not from the device."""
    *others, last = (node.name for node in members(lab))
    return lab.network.dropping(([last], others), (others, [last]))


def until_one_is_fenced(lab: Lab) -> None:
    """Wait until a member's machine has restarted."""

    def machines() -> list[object]:
        return [lab.hypervisor.pid(node.name) for node in members(lab)]

    before = machines()
    eventually(lambda: machines() != before, within=45, what="a member is fenced")
    lab.close()


# -- drills ----------------------------------------------------------------------------------------


def lose_a_link(lab: Lab) -> bool:
    """Whether all members stay when the last one loses link 0."""
    with link_cut(members(lab)[-1]) as stayed:
        if not stayed:  # a node that returns before its fencing would be fenced at any later moment
            with suppress(HalabError):
                until_one_is_fenced(lab)
    happens(lambda: not missing(lab), 60)
    return stayed


@dataclass(frozen=True)
class Split:
    """What went wrong during a split, and after it; each is empty if nothing did."""

    during: str
    after: str


def lose_each_other(lab: Lab) -> Split:
    """Split the members, and join them again."""
    machines = {node: lab.hypervisor.pid(node.name) for node in members(lab)}

    def fenced() -> list[str]:
        return [one.name for one, pid in machines.items() if lab.hypervisor.pid(one.name) != pid]

    with Probe(lab, every=0.2, holders=True) as probe, split(lab):
        with suppress(HalabError):
            until_one_is_fenced(lab)
        served = happens(lambda: ask(probe.url, 1) not in (None, *fenced()), 30)
    during = ""
    if len(fenced()) != 1:
        during = f"fenced: {', '.join(fenced()) or 'no member'}"
    elif probe.doubles or not served:
        during = "two nodes held the address" if probe.doubles else "the other one did not serve"
    if happens(lambda: not missing(lab) and min(map(links, members(lab))) > 1, 60):
        happens(lambda: pacemaker.idle(lab[1]), 20)
        return Split(during, "")
    seen = {node.name: f"{votes(node)} votes" for node in members(lab)}
    return Split(during, "; ".join(f"{name}: {text}" for name, text in seen.items()))


# -- the diagnosis ---------------------------------------------------------------------------------


def _other_port(lab: Lab) -> None:
    change = f"""sed -i 's/^COROSYNC_QNETD_OPTIONS="/&-p 5404/' {OPTIONS}"""
    lab[2].check_output(f"{change} && systemctl restart corosync-qnetd")
    happens(lambda: votes(lab[1]) != all_votes(lab), 20)


def _usual_port(lab: Lab) -> bool:
    broken = not happens(lambda: not missing(lab), 8)
    if broken:
        lab[2].check_output(f"sed -i 's/-p 5404//' {OPTIONS}; systemctl restart corosync-qnetd")
    until_whole(lab)
    return broken


trouble = Trouble("voteless", missing, _other_port, _usual_port)
