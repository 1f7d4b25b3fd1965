"""What chapter 15 does behind its cells. The drills are in `shop.py`."""

import secrets
import time
from dataclasses import dataclass

from halab.cluster import pacemaker
from halab.core import _steps
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import eventually
from halab.desk.colours import BAD
from halab.desk.picture import Picture
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import lanes, pair, story
from ..common.crash_test import happens
from ..common.pair import members
from ..common.trouble import Trouble
from . import drbd, shop, timing
from .shop import FAST, SAFE, Orders, could_take_over, missing, serving

__all__ = ["missing", "trouble"]

#: Is on each node once its cluster is made.
MARK = "/var/lib/halab-storage"
#: Succeeds on a node without a corosync.conf, with Debian's example, or with ours.
EMPTY = f"test ! -e {pair.FILE} || grep -Eq 'cluster_name: (debian|shop)$' {pair.FILE}"
INSTALL = """set -e; dpkg --configure --pending
apt-get -qq install --fix-broken pcs corosync pacemaker pacemaker-cli-utils resource-agents"""
COROSYNC = """totem {{
    version: 2
    cluster_name: shop
    crypto_cipher: aes256
    crypto_hash: sha256
    token: {token}
}}
nodelist {{
{nodes}}}
quorum {{
    provider: corosync_votequorum
    two_node: 1
}}
logging {{
    to_syslog: yes
}}
"""
NODE = """    node {{
        ring0_addr: {0.address}
        name: {0.name}
        nodeid: {0.number}
    }}
"""
BOOT = "cat /proc/sys/kernel/random/boot_id"
#: Seconds that pacemaker gives an operation by default (Pacemaker Explained, operation properties).
OPERATION = 20
#: Seconds of orders before a cut. Linux writes data back once it is 30 s old.
DURATION = 40
#: By so many ms the trials hold replication back.
DELAY = 1000
#: The constraints of the fence handler (crm-fence-peer.sh, --id-prefix).
FENCED = "//rsc_location[starts-with(@id, 'drbd-fence-by-handler')]"


def begun(lab: Lab) -> bool:
    """Whether the lab has the cluster of this chapter."""
    return lab[1].state == "running" and lab[1].run("test -e %s", MARK).ok


def ready_pair(lab: Lab) -> None:
    """Make an empty cluster of two, as chapter 14 does. One that is there stays as it is."""
    if begun(lab):
        return
    if used := [node.name for node in lab if not node.run(EMPTY).ok]:
        raise StudentError(
            "nodes without the cluster of another chapter",
            f"there is one on {', '.join(used)}",
            'halab.reset("15-storage") in a cell; it keeps your cluster for `halab restore`',
        )
    key = secrets.token_bytes(256)
    text = COROSYNC.format(token=lab.settings.token, nodes="".join(map(NODE.format, lab)))

    def make(node: Node) -> None:
        node.check_output(INSTALL, timeout=300)
        node.put(text, pair.FILE)
        node.put(key, "/etc/corosync/authkey", 0o400)
        node.check_output("systemctl enable corosync pacemaker")
        node.check_output("systemctl restart corosync pacemaker")

    _steps.say("installing pacemaker, and starting the cluster")
    lab.each(make)
    until_ready(lab)
    lab[1].check_output("crm_attribute --type rsc_defaults --name resource-stickiness --update 100")
    # On an emulated node, a monitor of DRBD can take longer than pacemaker's default.
    timeout = f"{OPERATION * max(lab.settings.timeout_scale, 1):.0f}s"
    lab[1].check_output("crm_attribute --type op_defaults --name timeout --update %s", timeout)
    lab.each(lambda node: node.check_output("touch %s; sync", MARK))


def before_try(lab: Lab, exercise: str) -> None:
    """Remove a constraint that the handlers of the last try have left, if the copies are equal."""
    first = lab[1]
    if exercise != "handlers":
        return
    drbd.await_resync(first)
    if drbd.state(first).problem:
        return
    if first.run("cibadmin --query --xpath %s", FENCED).ok:
        first.check_output("cibadmin --delete-all --force --xpath %s", FENCED)
        print("Removed from your last try: the fence handler's constraint.")


def until_ready(lab: Lab) -> None:
    """Wait until both nodes are ready, and the cluster is idle."""
    names = tuple(node.name for node in members(lab))
    eventually(
        lambda: pacemaker.status(lab[1]).ready,
        lambda ready: ready == names and pacemaker.idle(lab[1]),
        within="election",
        every=shop.EVERY,
        retry=(HalabError,),
        what="both nodes are ready",
    )


def until_whole(lab: Lab) -> None:
    """Wait until one node serves, and the other one has an equal copy."""
    serving(lab)


@dataclass(frozen=True)
class Hang:
    """`seconds`: from the crash until the other node counted the hung one as off."""

    returned: bool
    seconds: float | None


def hang(lab: Lab) -> Hang:
    """Crash the kernel of the second node. Nobody touches its power, unless it stays hung."""
    witness, victim = members(lab)
    for node in members(lab):
        if not node.run("systemctl is-active sbd").ok:
            raise StudentError("sbd runs", f"it does not on {node.name}", "solve the exercise pill")
    until_ready(lab)
    boot = victim.check_output(BOOT)
    _steps.say(f"crashing the kernel of {victim.name}")
    victim.check_output("sync; sysctl -q kernel.panic=0")
    crash = "sleep 1; echo c > /proc/sysrq-trigger"  # the command itself must still return
    victim.check_output("setsid -f sh -c %s > /dev/null 2>&1", crash)
    crashed, took = time.monotonic() + 1, None
    victim.close()

    def counts_as_off() -> bool:
        status = pacemaker.status(witness)
        return victim.name not in (*status.online, *status.unclean)

    if happens(lambda: victim.name in pacemaker.status(witness).unclean, "membership") and happens(
        counts_as_off, shop.STEP
    ):
        took = time.monotonic() - crashed
        story.after(crashed, f"{witness.name} counts it as off")
    _steps.say(f"waiting for {victim.name}")
    returned = happens(lambda: victim.answers and victim.check_output(BOOT) != boot, "boot")
    if not returned:
        victim.power_off()
        victim.start()
    until_ready(lab)
    return Hang(returned, took)


def connected(lab: Lab) -> bool:
    """Whether DRBD has joined the two copies."""
    return drbd.state(lab[1]).connection == "Connected"


def trial(lab: Lab, *, without_fsync: bool = False) -> list[Orders]:
    """Cut the power of the primary while orders come in, count them, and bring that node back.

    One client's orders are synced. With `without_fsync`, there is a second one whose are not.
    """
    for node in members(lab):
        node.start()  # an interrupted trial has left one off
    server = serving(lab)
    try:
        return shop.cut_power(server, [SAFE, FAST] if without_fsync else [SAFE], DURATION, DELAY)
    finally:
        # The node that boots reads its file, and DRBD joins only equal protocols.
        pair.other(server).run("drbdadm adjust %s", drbd.NAME)
        if problem := shop.bring_back(server):
            print(problem)


def draw(*clients: Orders) -> Picture:
    """One lane for each client, with its acknowledged orders up to the cut."""
    drawn = []
    for client in clients:
        events = [(at, "lost" if k in client.lost else "stored") for k, at in client.sent.items()]
        events.append((client.cut, events[-1][1]))
        drawn.append(lanes.Lane(repr(client), lanes.since(client.cut, events)))
    sentence = f"Orders before a power cut. {'; '.join(map(repr, clients))}."
    return lanes.picture(sentence, drawn, {"stored": lanes.WELL, "lost": BAD}, "the power cut")


def stale_copy_could_win(lab: Lab) -> bool:
    """Cut replication, and place an order. Returns whether the secondary could still take over."""
    spare = pair.other(serving(lab))
    with shop.replication_cut(lab):
        if not shop.order(lab, SAFE, "without a copy", shop.STEP):
            raise StudentError("the service acknowledges an order", "it does not", "pcs status")
        could = could_take_over(spare)
    serving(lab)
    return could


@dataclass(frozen=True)
class _Cut:
    """After a cut link: the node that had served, those that were reset, and a client's orders."""

    server: str
    reset: list[str]
    orders: Orders

    def __repr__(self) -> str:
        return f"primary: {self.server}; reset: {', '.join(self.reset) or 'no node'}; {self.orders}"


def _require_handlers(server: Node) -> None:
    """Without them, the drill could leave a split brain that no exercise repairs."""
    problem = timing.handler_problem(server)
    if drbd.options(server).get("fencing") != "resource-and-stonith":
        problem = "its fencing policy lets writes go on"
    elif "fence-peer" not in server.run("drbdadm dump all").stdout:
        problem = "it has no fence handler"
    elif not could_take_over(pair.other(server)):
        problem = "the other node could not take over"
    if problem:
        expected = f"{server.name} holds its writes back until the race is decided"
        raise StudentError(expected, problem, 'solve the exercise "handlers" first')


def cut_link(lab: Lab) -> _Cut:
    """Cut corosync and replication while orders come in. Both nodes still reach the shared disk."""
    server = serving(lab)
    _require_handlers(server)
    spare, client = pair.other(server), Orders(SAFE, drbd.options(server).get("protocol", "?"))
    boots = {node: node.check_output(f"sync; {BOOT}") for node in members(lab)}

    def reset() -> list[str]:
        lab.close()  # a connection from before a reset would hang
        up = [node for node in boots if node.answers]
        return [node.name for node in up if node.check_output(BOOT, timeout=5) != boots[node]]

    def decided() -> bool:
        count = len(reset())
        return count == 2 or (count == 1 and shop.order(lab, SAFE, "after the race", 5))

    with client.placed(lab):
        if not happens(lambda: client.sent, "http"):
            raise StudentError("the service acknowledges orders", "it does not", "pcs status")
        _steps.say(f"cutting the link while {server.name} serves")
        with lab.network.dropping(([server.name], [spare.name]), ([spare.name], [server.name])):
            happens(decided, shop.STEP, patience=shop.STEP, every=10 * shop.EVERY)
    _steps.say("the link is back; waiting for both nodes")
    client.compare_with(serving(lab))
    return _Cut(server.name, reset(), client)


# -- the diagnosis ---------------------------------------------------------------------------------


def _disconnect(lab: Lab) -> None:
    pair.other(serving(lab)).check_output("drbdadm disconnect %s", drbd.NAME)


def _connect(lab: Lab) -> bool:
    alone = [node for node in lab if drbd.state(node).connection in ("", "StandAlone")]
    for node in alone:
        node.run("drbdadm adjust %s", drbd.NAME)
    serving(lab)
    return bool(alone)


trouble = Trouble("all-green", missing, _disconnect, _connect)
