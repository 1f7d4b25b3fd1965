"""Read the state of chapter 12's database, and copy, recover and start its servers."""

import re
from collections.abc import Iterable
from contextlib import AbstractContextManager, suppress

from halab.core import progress_events
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import WAITS, eventually
from halab.drills import until
from halab.drills.drill_notes import record_undo
from halab.experiments.experiment import announce
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.crash_test import wait_for
from ..common.lab_views import make_address
from . import logins
from .writer import query

#: The last number of the primary's address.
PRIMARY = 201
BIN, DATA = "/usr/lib/postgresql/17/bin", "/var/lib/postgresql/17/main"
CONFIG = "/etc/postgresql/17/main"
PG_CTL = f"runuser -u postgres -- {BIN}/pg_ctl -D {CONFIG} -l /tmp/postgresql.log"
#: The agent reports a crashed server as failed. A start recovers its data, and a stop is clean.
RECOVER = f"""cd /; systemctl -q is-active pacemaker ||
{{ {PG_CTL} status || {PG_CTL} start && {PG_CTL} stop; }}"""
#: Stops a server that has started at boot, or is about to.
_STOP = f"cd /; systemctl stop 'postgresql*'; ! {PG_CTL} status || {PG_CTL} stop"
#: Takes a connection string, and whether the node keeps what `alter system` has set there.
#: The old data goes only when the copy is whole. The copy of an interrupted cell may still run.
COPY = f"""set -e; cd /; exec 9> /run/halab-copy.lock; flock 9
systemctl stop pacemaker; rm -rf {DATA}.new
runuser -u postgres -- pg_basebackup --no-password -d %s -D {DATA}.new --checkpoint fast
if %s; then cp -p {DATA}/postgresql.auto.conf {DATA}.new/ || true; fi
runuser -u postgres -- touch {DATA}.new/standby.signal
rm -rf {DATA}; mv {DATA}.new {DATA}
systemctl start pacemaker"""
#: Takes the name of a node whose server is stopped, so that a plain copy of its files is whole.
#: The standby keeps its settings and slots, and all its data if the copy fails.
COPY_STOPPED = f"""set -e -o pipefail; rm -rf {DATA}.new; mkdir {DATA}.new
ssh -n %s tar -C {DATA} --exclude ./pg_replslot -c . | tar -C {DATA}.new -x
cp -a {DATA}/postgresql.auto.conf {DATA}/standby.signal {DATA}/pg_replslot {DATA}.new/
rm -rf {DATA}; mv {DATA}.new {DATA}"""
#: Seconds for a command that copies, recovers or starts a server.
SLOW = WAITS["boot"] + WAITS["resource"]


def list_streaming(lab: Lab) -> list[str]:
    """Return the standbys that follow the primary, as the primary says. Raises StudentError."""
    sql = "select application_name from pg_stat_replication where state = 'streaming' order by 1"
    return [row[0] for row in query(make_address(lab, PRIMARY), sql)]


def missing(lab: Lab) -> dict[str, object]:
    """Return what the database lacks; empty if all other nodes follow the primary."""
    try:
        names, server = list_streaming(lab), primary(lab)
    except StudentError as error:
        return {"the primary": error.seen}
    silent = [node.name for node in lab if node.name not in (*names, server.name)]
    return dict.fromkeys(silent, "does not stream")


def find_standby_names_flaw(setting: str, standbys: list[str]) -> str:
    """Say what is wrong with a value of synchronous_standby_names; empty if nothing.

    Its forms are `NAME, …` and `[ANY | FIRST] COUNT (NAME, …)`.
    """
    counted = re.fullmatch(r"(?is)\s*(?:any|first)?\s*(\d+)\s*\((.*)\)\s*", setting)
    count, listed = (int(counted[1]), counted[2]) if counted else (1, setting)
    names = {name.strip().strip('"').lower() for name in listed.split(",")} - {""}
    named_standbys = [name for name in standbys if name in names or "*" in names]
    if not names:
        return "it names no synchronous standby"
    if not named_standbys:
        return "it names none of the other nodes"
    # A commit waits for `count` standbys, so there must be at least one more to spare.
    return "" if count < len(named_standbys) else "the loss of one standby could stop all writes"


def primary(lab: Lab) -> Node:
    """Return the node that answers at the primary's address. Raises StudentError."""
    name = query(make_address(lab, PRIMARY), "show cluster_name")[0][0]
    if name not in [node.name for node in lab]:
        raise StudentError("each server has its node's name", f"its cluster_name is '{name}'")
    return lab.node(name)


def until_primary(lab: Lab) -> Node:
    """Wait for a primary, and return it. Raises StudentError.

    An interrupted drill may have left a failover in progress.
    """
    wait_for(lambda: primary(lab), "failover")
    return primary(lab)


def until_whole(lab: Lab) -> None:
    """Wait until all standbys stream, and the agent would promote each of them."""
    progress_events.report_step("waiting until all standbys stream from a primary")
    what = "a primary, and all other nodes stream from it"
    eventually(
        lambda: missing(lab), lambda lacks: not lacks, within="election", every=0.5, what=what
    )
    server = primary(lab)
    score = "crm_attribute --node %s --promotion Db --lifetime forever --query --quiet"

    def read_scores() -> dict[str, str]:
        return {node.name: server.run(score, node.name).stdout.strip() for node in lab}

    eventually(
        read_scores,
        lambda by_node: all(value.isdigit() and int(value) > 1 for value in by_node.values()),
        within="resource",
        every=0.5,
        what="the agent gives every node a score for promotion",
    )
    until.idle(server)


def outsiders(lab: Lab) -> list[Node]:
    """Return the nodes on which pacemaker does not run."""
    return [node for node in lab if not is_in_cluster(node)]


def left_out(lab: Lab) -> Node:
    """Return the old primary, or else the first standby that does not stream.

    Raises StudentError if there is none.
    """
    lacks = missing(lab)
    # Right after a failover, the healthy standby does not stream yet either.
    for node in [*outsiders(lab), *lab]:
        if node.name in lacks:
            return node
    raise StudentError("an old primary that stays out", lacks or "none", "run the drill above")


def rejoin(node: Node) -> None:
    """Give a standby that does not stream a copy of the primary's data, and let it join."""
    if node.state == "shut off":
        with suppress(HalabError):  # the fence device may start it at this moment
            node.start()
        announce(f"switched {node.name} on")
    node.wait_for_ssh()
    if node.name in missing(node.lab):
        copy_primary(node, keep_settings=False)
    until_whole(node.lab)


def _build_conninfo(node: Node) -> str:
    """Return the connection string with which a node can copy the primary's data.

    It is the node's own `primary_conninfo`, pointed at the primary's address, because the student's
    rules may allow replication only to the user that it names.
    """
    configured = node.run(
        f"{logins.AS_POSTGRES} {BIN}/postgres -D {CONFIG} -C primary_conninfo"
    ).stdout
    options, primary_address = (
        logins.parse_conninfo(configured.strip()),
        make_address(node.lab, PRIMARY),
    )
    names = logins.resolve_hosts(node, options)
    name = names.get(primary_address) or names.get(str(primary(node.lab).address), primary_address)
    return logins.format_conninfo(logins.redirect(options, name, primary_address))


def record_copy_as_undo(node: Node) -> AbstractContextManager[None]:
    """Note that this node needs a new copy of the data if the drill in the block is killed."""
    serves = f"ip -oneline address | grep -qF ' {make_address(node.lab, PRIMARY)}/'"
    command = f"{serves} || pgrep -f '[w]alreceiver streaming' || {{ {COPY}; }}"
    return record_undo(node, command, _build_conninfo(node), "true", before_joining=True)


def copy_primary(node: Node, *, keep_settings: bool) -> None:
    """Replace a node's data by a copy of the primary's, and start pacemaker there."""
    login = _build_conninfo(node)
    progress_events.report_step(f"giving {node.name} a new copy of the data, and letting it join")
    node.check_output(COPY, login, "true" if keep_settings else "false", timeout=SLOW)


def cold_start(lab: Lab) -> None:
    """Start the cluster after all nodes have lost their power."""
    progress_events.report_step("letting each server recover")
    lab.each(lambda node: node.run(RECOVER, timeout=SLOW))
    progress_events.report_step("starting the cluster")
    lab.each(lambda node: node.check_output("systemctl start pacemaker", timeout=SLOW))
    until_whole(lab)


def booted(lab: Lab) -> None:
    """Start the cluster from a snapshot, with the primary's data on all nodes.

    The disks were copied one after the other, while the servers ran. So a standby's disk may have
    WAL that the primary's lacks, and such a standby would never stream again.
    """
    standbys = tuple(node for node in lab if node.run(f"test -e {DATA}/standby.signal").ok)
    others = [node for node in lab if node not in standbys]
    # The disks may be a hand-in's: with two primaries, or with servers that start at boot.
    if len(others) == 1 and not list_joining_at_boot(lab.nodes):
        (server,) = others
        progress_events.report_step(f"giving the standbys the data of {server.name}")
        lab.each(lambda node: node.check_output(_STOP, timeout=SLOW))
        server.check_output(RECOVER, timeout=SLOW)
        lab.each(lambda node: node.run(COPY_STOPPED, server.name, timeout=SLOW), standbys)
    cold_start(lab)


def is_in_cluster(node: Node) -> bool:
    """Tell whether pacemaker runs on the node."""
    return node.answers and node.run("systemctl --quiet is-active pacemaker").ok


def list_joining_at_boot(nodes: Iterable[Node]) -> list[str]:
    """Return the names of those nodes that start pacemaker at boot."""
    return [node.name for node in nodes if node.run("systemctl is-enabled pacemaker").ok]
