"""Every try of the exercise `rewind` begins with the data folder that the crash has left.

A second pg_rewind on a rewound folder recovers it as a primary, and then finds nothing to do. That
standby never streams. And a second try without pg_rewind would be half an answer in a hand-in.
"""

from halab.course._leftovers import changed
from halab.lab.lab import Lab

from .database import BIN, DATA, PG_CTL, SLOW, missing

KEPT = "/var/tmp/halab-crashed-primary"
#: With a backup_label, the folder is a copy of a running primary. pg_rewind first lets a crashed
#: primary recover, which the server refuses if a try has added standby.signal too early.
KEEP = f"""! pgrep -x postgres && ! ls {DATA}/backup_label &&
{BIN}/pg_controldata {DATA} | grep 'state: *in production' &&
rm -rf {KEPT}.new && cp -a {DATA} {KEPT}.new && rm -f {KEPT}.new/standby.signal &&
rm -rf {KEPT} && mv {KEPT}.new {KEPT}"""
PUT_BACK = f"""set -e; cd /; systemctl stop pacemaker
pkill -KILL -x 'pg_rewind|pg_basebackup' || true
{PG_CTL} --mode immediate stop || true
rm -rf {DATA}; cp -a {KEPT} {DATA}"""


def take_back(lab: Lab) -> None:
    """Keep a crashed primary's folder at the first try, and put it back at the later ones."""
    silent = missing(lab)
    for node in lab:
        if node.name in silent and node.answers:
            tried_before = node.run(f"test -d {KEPT}").ok
            node.run(KEEP, timeout=SLOW)
            if tried_before:
                node.check_output(PUT_BACK, timeout=SLOW)
                changed(f"put the data folder of {node.name} back as the crash left it")
