"""The code behind the cells of chapter 15: its hooks, and the fault of its diagnosis.

The notebook has this module as `tools`. The drills are in `shop.py` and `experiments.py`.
"""

import secrets

from halab.core import progress_events
from halab.core.errors import StudentError
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import pair
from ..common.experiments import delete_rules
from ..trouble import Trouble
from . import drbd
from .experiments import EXPERIMENTS
from .shop import missing, until_ready, wait_for_server

__all__ = ["EXPERIMENTS", "missing", "trouble", "until_ready"]

#: This file is on each node once its cluster is made.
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
#: Seconds that pacemaker gives an operation by default (Pacemaker Explained, operation properties).
OPERATION = 20
#: The constraints of the fence handler (crm-fence-peer.sh, --id-prefix).
FENCED = "//rsc_location[starts-with(@id, 'drbd-fence-by-handler')]"


def begun(lab: Lab) -> bool:
    """Tell whether the lab has the cluster of this chapter."""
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

    def set_up(node: Node) -> None:
        node.check_output(INSTALL, timeout=300)
        node.put(text, pair.FILE)
        node.put(key, "/etc/corosync/authkey", 0o400)
        node.check_output("systemctl enable corosync pacemaker")
        node.check_output("systemctl restart corosync pacemaker")

    progress_events.report_step("installing pacemaker, and starting the cluster")
    lab.each(set_up)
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
    if action := delete_rules(lab):
        print(f"halab has {action}.")
    drbd.await_resync(first)
    if drbd.read_state(first).problem:
        return
    if first.run("cibadmin --query --xpath %s", FENCED).ok:
        first.check_output("cibadmin --delete-all --force --xpath %s", FENCED)
        print("Removed from your last try: the fence handler's constraint.")


def until_whole(lab: Lab) -> None:
    """Wait until one node serves, and the other one has an equal copy."""
    wait_for_server(lab)


def connected(lab: Lab) -> bool:
    """Tell whether DRBD has joined the two copies."""
    return drbd.read_state(lab[1]).connection == "Connected"


# -- the diagnosis ---------------------------------------------------------------------------------


def _disconnect(lab: Lab) -> None:
    """Disconnect the secondary's DRBD, which is the fault of the diagnosis."""
    pair.get_peer(wait_for_server(lab)).check_output("drbdadm disconnect %s", drbd.NAME)


def _connect(lab: Lab) -> bool:
    """Connect DRBD again, and tell whether a node still needed that."""
    alone = [node for node in lab if drbd.read_state(node).connection in ("", "StandAlone")]
    for node in alone:
        node.run("drbdadm adjust %s", drbd.NAME)
    wait_for_server(lab)
    return bool(alone)


trouble = Trouble("all-green", missing, _disconnect, _connect)
