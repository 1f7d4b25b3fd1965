"""Let every try of the exercise `rewind` begin with the data folder that the crash has left.

A second pg_rewind on a rewound folder recovers it as a primary, and then finds nothing to do, so
that standby never streams. And if a second try could leave out pg_rewind, the hand-in would have
only half an answer.
"""

from halab.core.errors import StudentError
from halab.experiments.experiment import announce
from halab.lab.lab import Lab
from halab.lab.node import Node

from .database import BIN, DATA, PG_CTL, SLOW, primary

#: Only the victim of the exercise's crash has this folder. The first try puts a copy into it.
MARK = "/var/tmp/halab-crash"
KEPT = f"{MARK}/main"
#: Saves the folder, if it is that of a crashed primary.
#: With a backup_label, the folder is a copy of a running primary. pg_rewind first lets a crashed
#: primary recover, which the server refuses if somebody has added standby.signal too early.
KEEP = f"""! pgrep -x postgres && ! ls {DATA}/backup_label &&
{BIN}/pg_controldata {DATA} | grep 'state: *in production' &&
rm -rf {KEPT}.new {DATA}/standby.signal && cp -a {DATA} {KEPT}.new && mv {KEPT}.new {KEPT}"""
PUT_BACK = f"""set -e; cd /; systemctl stop pacemaker
pkill -KILL -x 'pg_rewind|pg_basebackup' || true
{PG_CTL} --mode immediate stop || true
rm -rf {DATA}; cp -a {KEPT} {DATA}"""


def forget(lab: Lab) -> None:
    """Forget the last crash: its folder is of no use after another one."""
    for node in lab:
        if node.answers:
            node.run(f"rm -rf {MARK}; sync /var/tmp")  # the node may lose its power next


def mark(victim: Node) -> None:
    """Note that this node is about to crash, and that the exercise is to rewind it."""
    victim.run(f"mkdir {MARK} && sync {MARK} /var/tmp")


def save_or_restore(lab: Lab) -> None:
    """Save the victim's folder at the first try, and put it back at the later ones."""
    try:
        server = primary(lab)
    except StudentError:  # without a primary, any folder may have the newest rows, so touch none
        return
    for node in lab:
        if node.name == server.name or not node.answers:
            continue
        if node.run(f"test -d {KEPT}").ok:
            node.check_output(PUT_BACK, timeout=SLOW)
            announce(f"put the data folder of {node.name} back as the crash left it")
        else:
            had_signal = node.run(f"test -e {DATA}/standby.signal").ok
            if node.run(f"test -d {MARK} && {KEEP}", timeout=SLOW).ok and had_signal:
                announce(f"removed standby.signal from {node.name}, where it came too early")
