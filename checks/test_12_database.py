"""Chapter 12: PostgreSQL as a promotable clone that loses no acknowledged row."""

import chapter_12
import pytest
from chapter_12 import BIN, DATA, PRIMARY, Rows
from further import HEALTHY, address, at_address, check, drilled, require_healthy
from writer import query

from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.grading.expect import hinted, holder_names, require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The fixtures that break the cluster.
FAULTS = ("crashed",)
MANUAL = "PostgreSQL's manual, Log-Shipping Standby Servers"
PAF = "PAF's documentation, Administration"
#: The levels of synchronous_commit that wait for a standby.
WAITING = ("on", "remote_write", "remote_apply")


@HEALTHY
def test_healthy(lab: Lab) -> None:
    """All nodes are ready, nothing has failed, and fencing is on"""
    require_healthy(*lab)


@check(
    2,
    "a standby needs a base backup of the primary, which belongs to postgres",
    "empty the data folder first, and create the file standby.signal in it afterwards",
    MANUAL,
)
def test_copies(lab: Lab) -> None:
    """All nodes have copies of one database, and all but one are standbys"""
    identifier = f"cd /; runuser -u postgres -- {BIN}/pg_controldata {DATA} | grep 'system ident'"
    found = lab.each(lambda node: node.run(identifier).stdout.split()[-1:])
    first = found[lab.nodes[0].name]
    others = {
        name: "another one" if seen else "none that postgres can read"
        for name, seen in found.items()
    }
    require(
        first and all(seen == first for seen in found.values()),
        expected="the same database system identifier on every node",
        observed={name: others[name] for name in found if not first or found[name] != first},
        command=f"runuser -u postgres -- {BIN}/pg_controldata {DATA}",
    )
    marked = lab.each(lambda node: node.run(f"test -e {DATA}/standby.signal").ok)
    require(
        sum(marked.values()) == len(lab.nodes) - 1,
        expected="standby.signal on all nodes but one",
        observed=marked,
        command=f"ls {DATA}",
    )
    overriding = f"grep ^primary_conninfo {DATA}/postgresql.auto.conf | tail -n 1 | grep -qv %s"
    wrong = [node.name for node in lab if node.run(overriding, f"application_name={node.name}").ok]
    with hinted(lambda: "`-R` writes such a line, but the agent needs the one in cluster.conf"):
        require(
            not wrong,
            expected="each node keeps the primary_conninfo with its own name",
            observed=f"postgresql.auto.conf overrides it on {', '.join(wrong)}",
            command=f"cat {DATA}/postgresql.auto.conf",
        )


@check(
    3,
    "the clone must be started, and pacemaker must run on every node",
    "`grep pgsqlms /var/log/pacemaker/pacemaker.log` on a node has the agent's reason; remove the "
    "cause, then run `crm resource refresh Db`",
    PAF,
    "copies",
)
def test_roles(lab: Lab) -> None:
    """There is one primary, and the cluster and PostgreSQL agree on it"""

    def view() -> dict[str, list[str]]:
        status = pacemaker.status(lab.nodes[0])
        sql = "select pg_is_in_recovery()"
        return {
            "the cluster runs Db on": sorted(status.resources.get("Db", ())),
            "it has promoted": [node for name, node in status.promoted if name == "Db"],
            "writable": [node.name for node in lab if _answer(node, sql) is False],
        }

    require_soon(
        view,
        lambda seen: (
            len(seen["the cluster runs Db on"]) == len(lab.nodes)
            and len(seen["writable"]) == 1
            and seen["writable"] == seen["it has promoted"]
        ),
        within="election",
        expected="Db on every node, and one promoted server that alone is writable",
        command="crm_mon -1 --inactive",
    )


def _answer(node: Node, sql: str, user: str = "postgres") -> object:
    """The first value of a statement's result; None if the server does not answer."""
    try:
        return query(node.address, sql, user)[0][0]
    except StudentError:
        return None


@check(
    3,
    "the address needs three constraints: one with the promoted role, and one for each action",
    "one order starts it after `promote`, another stops it after `demote`; neither is symmetrical",
    "Pacemaker Explained, Promotable Clone Constraints",
    "roles",
)
def test_address(lab: Lab, cib: Element) -> None:
    """The address is on the primary, and would follow it in the right order"""
    first, there = lab.nodes[0], at_address(lab, PRIMARY)
    old = next(node for name, node in pacemaker.status(first).promoted if name == "Db")
    require_soon(
        lambda: holder_names(there),
        lambda names: names == [old],
        within="resource",
        expected=f"only the primary holds {there.virtual_ip}",
        command="ip -brief address",
    )
    graph = scheduler.graph(first, _with_another_primary(lab, cib, old))
    steps = _steps(graph)
    wrong = ""
    if ("DbIP", "start") not in steps or ("Db", "promote") not in steps:
        wrong = "the address would stay behind"
    elif steps["DbIP", "start"].get("on_node") != steps["Db", "promote"].get("on_node"):
        wrong = "the address would go to a standby"
    elif not _waits(graph, steps["DbIP", "start"], steps["Db", "promote"]):
        wrong = "it could start before the promotion"
    elif not _waits(graph, steps["DbIP", "stop"], steps["Db", "demote"]):
        wrong = "it could stop before the demotion"
    expected = "at a planned switch: demote, stop the address; promote, start the address"
    require(not wrong, expected=expected, observed=wrong, command="crm configure show")


def _with_another_primary(lab: Lab, cib: Element, old: str) -> Element:
    """A copy of the CIB in which the agent prefers the last standby, and refuses the others."""
    changed = scheduler.unplaced(cib)
    heir = [node.name for node in lab if node.name != old][-1]
    for node in changed.iterfind("./configuration/nodes/node"):
        for score in node.iterfind(".//nvpair[@name='master-Db']"):
            score.set("value", "1001" if node.get("uname") == heir else "-INFINITY")
    return changed


def _steps(graph: Element) -> dict[tuple[str, str], Element]:
    """(resource, operation) -> its action in a transition graph."""
    found = {}
    for action in graph.iterfind("./synapse/action_set/rsc_op"):
        for primitive in action.iterfind("primitive"):
            found[primitive.get("id", ""), action.get("operation", "")] = action
    return found


def _waits(graph: Element, later: Element, earlier: Element) -> bool:
    """Whether one action waits for another, directly or through others."""
    inputs = {}
    for synapse in graph.iterfind("synapse"):
        for action in synapse.iterfind("./action_set/*"):
            before = synapse.iterfind("./inputs/trigger/*")
            inputs[action.get("id", "")] = {one.get("id", "") for one in before}
    return earlier.get("id") in scheduler._reachable(inputs, later.get("id", ""))


@check(
    3,
    "ask the primary for pg_stat_replication, and read the standby's log in its data folder",
    "if its history has parted from the primary's, `tools.rejoin(lab[NAME])` gives it a new copy",
    MANUAL,
    "roles",
)
def test_streaming(lab: Lab) -> None:
    """Both standbys really stream, and show a new row"""
    require_soon(
        lambda: chapter_12.missing(lab),
        lambda lacks: not lacks,
        within="election",
        expected="every other node streams from the primary",
        command=f"psql -h {address(lab, PRIMARY)} -U postgres -c 'table pg_stat_replication'",
    )
    behind = drilled(chapter_12.stale, lab, list[str])
    with hinted(lambda: "that standby receives the changes; find out whether it applies them"):
        require(
            not behind,
            expected="a new row is on every node within 5 s",
            observed=f"it is missing on {', '.join(behind)}",
            command="psql -h NODE -U app -c 'select count(*) from rows'",
        )


@check(
    2,
    "`systemctl is-enabled` says what a node starts at boot",
    "corosync, pacemaker and PostgreSQL itself must all wait for a person",
    PAF,
)
def test_stays_out(lab: Lab) -> None:
    """No node starts the cluster or the database at boot"""

    def at_boot(node: Node) -> list[str]:
        units = node.run("systemctl list-dependencies --plain default.target").stdout.split()
        found = [name for name in ("corosync", "pacemaker") if f"{name}.service" in units]
        auto = node.run("grep -qx auto /etc/postgresql/17/main/start.conf").ok
        return found + (["postgresql"] if auto and "postgresql.service" in units else [])

    require_on_every_node(
        lab,
        at_boot,
        [],
        within="now",
        expected="none of them starts at boot",
        command="systemctl is-enabled corosync pacemaker postgresql",
    )


@check(
    3,
    "every node may become the primary, so every server must have loaded the setting",
    "after the loss of any node, the one standby that is left must be enough to confirm a write",
    "PostgreSQL's manual, Synchronous Replication",
    "roles",
)
def test_synchronous(lab: Lab) -> None:
    """As a primary, each node would wait for one standby, whichever that is"""

    def mode(node: Node) -> str:
        setting = str(_answer(node, "show synchronous_standby_names", "app") or "")
        others = [other.name for other in lab if other is not node]
        if flaw := chapter_12.flaw_of(setting, others):
            return flaw
        level = _answer(node, "show synchronous_commit", "app")
        return "it waits" if level in WAITING else f"synchronous_commit is {level}"

    require_on_every_node(
        lab,
        mode,
        "it waits",
        expected="a commit waits for a standby",
        command="psql -h NODE -U app -c 'show synchronous_standby_names'",
    )


@pytest.fixture(scope="module")
def crashed(lab: Lab) -> Rows:
    return drilled(chapter_12.crash_and_rejoin, lab, Rows)


@check(
    3,
    "after the loss of the primary, only one standby is left to confirm a write",
    "a list of names must fit every primary; `ANY 1` waits for whichever standby is there",
    "PostgreSQL's manual, Synchronous Replication",
    "healthy",
    "address",
    "streaming",
    "stays_out",
)
def test_goes_on(crashed: Rows) -> None:
    """When the primary dies, the client can write again"""
    require(
        crashed.heir,
        expected=f"a new primary acknowledges rows within {chapter_12.LIMIT} s",
        observed="no row was acknowledged",
        command="crm_mon -1",
    )


@check(
    4,
    "the primary has acknowledged rows that no standby had",
    "ask the primary for the column sync_state of pg_stat_replication",
    "PostgreSQL's manual, Synchronous Replication",
    "goes_on",
)
def test_no_lost_row(crashed: Rows) -> None:
    """The new primary has every row that the old one acknowledged"""
    require(
        not crashed.lost,
        expected="no acknowledged row is lost",
        observed="some are missing on the new primary",
        command="tools.crash(tools.primary(lab))",
    )
