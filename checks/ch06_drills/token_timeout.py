"""Set corosync's token on a running cluster, and measure what a pause of corosync costs with it.

corosync reads `token` from its file again when it is told to (corosync-cfgtool(8), -R). From it, it
computes how long it waits for the token and for a consensus (corosync.conf(5)).
"""

import re

from halab.cluster import corosync
from halab.core.errors import StudentError, UsageError
from halab.core.timeouts import eventually
from halab.drills.node_repair import CONF
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

TOKEN = re.compile(r"^(\s*token:\s*).*$", re.M)
JOIN_COUNT = re.compile(r"runtime\.members\.(\d+)\.join_count")
#: Milliseconds. A token that passed more recently is circulating: it visits each member a few times
#: a second.
RECENT = 500


def with_token(conf: str, token: int) -> str:
    """corosync.conf with `token: TOKEN` (ms) in its totem section.

    Raises UsageError without such a section."""
    if TOKEN.search(conf):
        return TOKEN.sub(rf"\g<1>{token}", conf)
    changed, sections = re.subn(r"^(\s*totem\s*\{)", rf"\1\n  token: {token}", conf, flags=re.M)
    if not sections:
        raise UsageError(f"{CONF} lacks a section totem")
    return changed


def set_token(lab: Lab, token: int) -> tuple[int, int]:
    """Set the token (ms) on all nodes while they run.

    Returns the (token, consensus) in ms that are then in force."""

    def change(node: Node) -> None:
        """Change the file on one node. A comment in it may have any encoding, and keeps it."""
        conf = node.get(CONF).decode("latin-1")
        node.put(with_token(conf, token).encode("latin-1"), CONF)

    lab.each(change)
    lab.nodes[0].check_output("corosync-cfgtool -R")

    def in_force() -> set[tuple[int, int] | None]:
        """The different timeouts on the nodes; None stands for a node with another token."""
        found = set()
        for cmap in lab.each(corosync.cmap).values():
            reloaded = cmap.get("totem.token") == str(token)
            found.add(corosync.timeouts(cmap) if reloaded else None)
        return found

    (timeouts,) = eventually(
        in_force,
        lambda seen: len(seen) == 1 and None not in seen,
        within="membership",
        what=f"token {token} is in force",
        retry=(StudentError,),
    )
    assert timeouts
    return timeouts


def joins(cmap: dict[str, str]) -> dict[int, int]:
    """node id -> how often this node saw it join (runtime.members.N.join_count).

    A node that was lost joins again."""
    found = {}
    for key, value in cmap.items():
        if match := JOIN_COUNT.fullmatch(key):
            found[int(match[1])] = int(value)
    return found


def since_token(node: Node) -> int:
    """How long ago this node received the token, in ms.

    Raises StudentError if corosync does not run."""
    return int(corosync.cmap(node, "stats")["stats.srp.time_since_token_last_received"])


def forgiven(node: Node, seconds: float) -> bool:
    """Pause corosync on a node for so many seconds (SIGSTOP, signal(7)).

    Returns True if the node stayed a member as if nothing had happened, False if the others had
    given it up and it had to join again, by their count of joins."""
    witness = next(other for other in node.lab if other is not node)
    before = joins(corosync.cmap(witness))
    node.check_output(
        "pid=$(pidof corosync) && kill -STOP $pid && sleep %s; kill -CONT $pid",
        seconds,
        timeout=seconds + 30,
    )
    everybody = [one.number for one in node.lab]

    def together() -> bool:
        """Whether both nodes see all members, and the token circulates."""
        agreed = corosync.joined(witness) == corosync.joined(node) == everybody
        return agreed and since_token(witness) < RECENT

    eventually(together, within="membership", what="all are members again", retry=(StudentError,))
    return joins(corosync.cmap(witness)) == before
