"""Chapter 12: PostgreSQL as a promotable clone that loses no acknowledged row."""

import pytest

from halab.cluster import effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.grading.expect import hinted, holder_names, require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import daily_work, promotions
from ..common.drill_steps import drilled
from ..common.facts import starts_at_boot
from ..common.health import HEALTHY, require_healthy, require_invariants
from ..common.lab_views import address, at_address
from ..common.marker import check
from . import chapter_12, standbys, switchover
from .chapter_12 import BIN, CONFIG, DATA, PRIMARY, Rows
from .writer import PASSWORD, SILENT, query

#: The fixtures that break the cluster.
FAULTS = ("crashed",)
MANUAL = "PostgreSQL's manual, Log-Shipping Standby Servers"
PAF = "PAF's documentation, Administration"
#: The levels of synchronous_commit that wait for a standby.
WAITING = ("on", "remote_write", "remote_apply")
#: Prints what would keep a server from using its data folder (PostgreSQL's manual, Creating a
#: Database Cluster).
UNUSABLE = (
    f"find -H {DATA} -maxdepth 0 \\( ! -user postgres -o -perm /027 \\) "
    "-printf 'it has the owner %u and the mode %m' | grep . || "
    f"{{ test -e {DATA}/recovery.conf && echo 'it has a file recovery.conf'; }}"
)
#: The exit status of cibadmin for something that is not there (crm_error(8)).
NO_SUCH_OBJECT = 105
#: What starts the cluster, in a unit or in a script.
STARTS = (
    r"\b(systemctl|service|invoke-rc\.d)\b(?=.*\b(re)?start\b)"
    r".*\b(corosync|pacemaker)(\.service)?(?![\w.-])"
    r"|\b(crm|pcs)\b.*\bcluster +start\b"
)


@HEALTHY
def test_healthy(lab: Lab) -> None:
    """All nodes are ready, nothing has failed, and fencing is on"""
    require_healthy(*lab)
    require_invariants(lab)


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
    with hinted(lambda: "a server does not start on such a folder"):
        require_on_every_node(
            lab,
            lambda node: node.run(UNUSABLE).stdout.strip(),
            "",
            within="now",
            expected="a data folder of postgres, with the mode 700 or 750, without recovery.conf",
            command=f"ls -la {DATA}",
        )
    marked = lab.each(lambda node: node.run(f"test -e {DATA}/standby.signal").ok)
    asked = lab.nodes[0].run("cibadmin --query --xpath %s", "//primitive[@id='Db']")
    by_hand = asked.status == NO_SUCH_OBJECT
    # The agent marks the primary, too, until it promotes it.
    require(
        list(marked.values()).count(False) in ((1,) if by_hand else (0, 1)),
        expected="standby.signal on all nodes but one",
        observed=marked,
        command=f"ls {DATA}",
    )
    if by_hand:
        _require_stopped([node for node in lab if marked[node.name]])
    overriding = f"grep ^primary_conninfo {DATA}/postgresql.auto.conf | tail -n 1 | grep -qv %s"
    wrong = [node.name for node in lab if node.run(overriding, f"application_name={node.name}").ok]
    with hinted(lambda: "`-R` writes such a line, but the agent needs the one in cluster.conf"):
        require(
            not wrong,
            expected="each node keeps the primary_conninfo with its own name",
            observed=f"postgresql.auto.conf overrides it on {', '.join(wrong)}",
            command=f"cat {DATA}/postgresql.auto.conf",
        )


def _require_stopped(nodes: list[Node]) -> None:
    """Raise Mismatch if a server runs on one of these nodes."""
    pg_ctl = f"runuser -u postgres -- {BIN}/pg_ctl -D {CONFIG}"
    running = [node.name for node in nodes if node.run(f"cd /; {pg_ctl} status").ok]
    with hinted(lambda: f"only the cluster may start a standby\nstop it with `{pg_ctl} stop`"):
        require(
            not running,
            expected="no standby runs before the cluster has the resource Db",
            observed=f"a server runs on {', '.join(running)}",
            command="pg_lsclusters",
        )


@check(
    3,
    "see whether pacemaker runs on every node, and what `crm configure show` says",
    "`grep pgsqlms /var/log/pacemaker/pacemaker.log` on a node has the agent's reason; remove the "
    "cause, then run `crm resource refresh Db`",
    PAF,
    "copies",
)
def test_roles(lab: Lab) -> None:
    """There is one primary, and the cluster and PostgreSQL agree on it"""

    refusals: dict[str, str] = {}

    def writable(node: Node) -> bool:
        try:
            return query(node.address, "select pg_is_in_recovery()")[0][0] is False
        except StudentError as error:
            if error.seen != SILENT:
                refusals[node.name] = str(error.seen)
            return False

    def view() -> dict[str, list[str]]:
        refusals.clear()
        status = pacemaker.status(lab.nodes[0])
        seen = {
            "the cluster runs Db on": sorted(status.resources.get("Db", ())),
            "it has promoted": [node for name, node in status.promoted if name == "Db"],
            "writable": [node.name for node in lab if writable(node)],
        }
        return seen | {f"{name} refuses the check": [said] for name, said in refusals.items()}

    def password() -> str:
        if PASSWORD not in refusals.values():
            return ""
        return (
            "a server asks for a password, but the checks have none\nin pg_hba.conf, keep `trust` "
            f"for the users postgres and app from {lab.settings.host_address}; then reload"
        )

    with hinted(password):
        require_soon(
            view,
            lambda seen: (
                len(seen["the cluster runs Db on"]) == len(lab.nodes)
                and len(seen["writable"]) == 1
                and seen["writable"] == seen["it has promoted"]
                and not refusals
            ),
            within="election",
            expected="Db on every node, and one promoted server that alone is writable",
            command="crm_mon -1 --inactive",
        )
    unwatched = promotions.unwatched(lab.nodes[0], pacemaker.cib(lab.nodes[0]))
    with hinted(lambda: "each role needs a monitor of its own, with another interval"):
        require(
            not unwatched,
            expected="the cluster watches Db in both roles",
            observed=unwatched,
            command="crm configure show Db",
        )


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
    promoted = [node for name, node in pacemaker.status(first).promoted if name == "Db"]
    require_soon(
        lambda: holder_names(there),
        lambda names: len(names) == 1 and names == promoted,
        within="resource",
        expected=f"only the primary holds {there.virtual_ip}",
        command="ip -brief address",
    )
    require(
        cib.find(".//primitive[@id='DbIP']") is not None,
        expected="the address is the resource DbIP",
        observed="there is no such resource",
        command="crm_mon -1",
    )
    given = effective.resources(first, cib, promoted[0]).get("DbIP")
    require(
        given and given.params.get("ip") == str(there.virtual_ip),
        expected=f"DbIP has the parameter ip={there.virtual_ip}",
        observed=given and given.params.get("ip"),
        command="crm configure show DbIP",
    )
    expected = "at a planned switch: demote, stop the address; promote, start the address"
    cib = promotions.managed(cib)  # maintenance is a finding of `healthy`
    free = scheduler.unplaced(cib)
    for heir in reversed([node.name for node in lab if node.name not in promoted]):
        wrong = switchover.flaw_of_switch(first, free, heir)
        require(not wrong, expected=expected, observed=wrong, command="crm configure show")
        with hinted(lambda: "every node must be able to become the primary, with the address"):
            require(
                not switchover.flaw_of_switch(first, cib, heir),
                expected=expected,
                observed=f"a location constraint keeps the primary or its address from {heir}",
                command="crm configure show type:location",
            )
    steps = promotions.steps_of(scheduler.graph(first, promotions.with_another_primary(free, None)))
    require(
        ("DbIP", "stop") in steps and ("DbIP", "start") not in steps,
        expected="the address runs only on a primary",
        observed="without a primary, it would run on a standby",
        command="crm configure show type:colocation",
    )
    restarted = promotions.with_another_primary(scheduler.all_restarted(cib), promoted[0])
    require(
        promotions.all_done(
            scheduler.graph(first, restarted), ("Db", "promote"), ("DbIP", "start")
        ),
        expected="after a stop of the whole cluster: start Db, promote it, start the address",
        observed="the cluster would not get that far",
        command="crm configure show type:order",
    )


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
    with hinted(lambda: _why_stale(lab.node(behind[0]))):
        require(
            not behind,
            expected="a new row is soon on every node",
            observed=f"it is missing on {', '.join(behind)}",
            command="psql -h NODE -U app -c 'select count(*) from rows'",
        )
    server = chapter_12.primary(lab)

    def cannot_follow(node: Node) -> str:
        heirs = [other for other in lab if other not in (node, server)]
        return standbys.cannot_follow(node, heirs)

    with hinted(lambda: f"any node may become the primary: compare {CONFIG} on all nodes"):
        require_on_every_node(
            lab,
            cannot_follow,
            "",
            within="resource",
            expected="each node could stream from whichever node becomes the primary",
            command=f"cat {CONFIG}/pg_hba.conf; grep -r ^primary_conninfo {CONFIG}",
        )
    with hinted(lambda: "a reload or a restart puts pg_hba.conf into force as it is on the disk"):
        require_on_every_node(
            lab,
            standbys.refuses_later,
            "",
            expected="after its next reload, each server still admits all who need it",
            command="psql -h NODE -U postgres -c 'table pg_hba_file_rules'",
        )
    with hinted(lambda: "any node may become the primary, and any node may become a standby"):
        require_on_every_node(
            lab,
            lambda node: standbys.unfit(node, server),
            "",
            expected="each server's settings suit both roles",
            command="psql -h NODE -U postgres -c 'table pg_file_settings'",
        )


def _why_stale(node: Node) -> str:
    try:
        query(node.address, "select from rows limit 1")
    except StudentError as error:
        return f"{node.name} does not show the table: {error.seen}"
    return "that standby receives the changes; find out whether it applies them"


@check(
    2,
    "`systemctl is-enabled` says what a node starts at boot",
    "corosync, pacemaker and PostgreSQL itself must all wait for a person",
    PAF,
)
def test_stays_out(lab: Lab) -> None:
    """No node starts the cluster or the database at boot"""

    def at_boot(node: Node) -> list[str]:
        units = starts_at_boot(node, "^ExecStart")  # a masked unit has no text
        found = [name for name in ("corosync", "pacemaker") if f"{name}.service" in units]
        found += [f"{name} starts the cluster" for name in starts_at_boot(node, STARTS)]
        # Debian's generator takes a missing file for `auto`. Only `disabled` forbids every start.
        mode = node.run(f"sed 's/#.*//' {CONFIG}/start.conf || echo auto").stdout.strip()
        own_unit = node.run("systemctl is-enabled postgresql@17-main").stdout.strip() == "enabled"
        if (mode == "auto" and "postgresql.service" in units) or (own_unit and mode != "disabled"):
            found.append("postgresql")
        return found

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

    require_on_every_node(
        lab,
        _mode,
        "it waits",
        expected="a commit waits for a standby",
        command="psql -h NODE -U app -c 'show synchronous_standby_names'",
    )
    with hinted(
        lambda: "the files differ from what the server has loaded: correct them, and reload"
    ):
        require_on_every_node(
            lab,
            lambda node: _mode(node, restarted=True),
            "it waits",
            expected="a commit also waits for a standby after the server's next start",
            command=f"grep -r ^synchronous_ {CONFIG} {DATA}/postgresql.auto.conf",
        )


def _mode(node: Node, *, restarted: bool = False) -> str:
    """Whether the application's commits would wait for a standby there. Raises StudentError."""

    def setting(name: str) -> str:
        sql = f"select setting, source from pg_settings where name = '{name}'"
        value, source = query(node.address, sql, "app")[0]
        # What a role, a database or the command line sets wins over the files.
        from_files = restarted and source in standbys.FILES
        return standbys.on_disk(node, name) if from_files else value

    others = [other.name for other in node.lab if other is not node]
    if flaw := chapter_12.flaw_of(setting("synchronous_standby_names"), others):
        return flaw
    level = setting("synchronous_commit")
    return "it waits" if level in WAITING else f"synchronous_commit is {level}"


@pytest.fixture(scope="module")
def crashed(lab: Lab) -> Rows:
    return drilled(chapter_12.crash_and_rejoin, lab, Rows)


@check(
    3,
    "`crm_mon -1` shows whether the cluster has promoted a standby, and started the address there",
    "if it has, pg_stat_replication there shows which standbys are left to confirm a write",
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
        expected="a new primary acknowledges rows",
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


CHECK_DB = "/usr/local/bin/check_db"
#: What the agent pgsqlms logs before it promotes the heir of a primary that has stopped cleanly.
SWITCHED = "Switchover in progress from"


@daily_work.feedback(
    "the exercise switchover is optional; move only the promoted role, not the whole clone",
    "`crm_resource --move` takes `--promoted` and `--node`; wait for the cluster before you clear",
    "PAF's documentation, Administration",
)
def test_switched(lab: Lab) -> None:
    """The third node has taken over from a primary that stopped in an orderly way"""
    command = "zgrep -q %s /var/log/pacemaker/pacemaker.log*"
    require(
        lab[3].run(command, SWITCHED).ok,
        expected=f"the agent on {lab[3].name} has logged a switchover",
        observed="it has logged none",
        command="grep -i switchover /var/log/pacemaker/pacemaker.log",
    )


def _status(node: Node) -> pacemaker.Status | None:
    try:
        return pacemaker.status(node)
    except StudentError:
        return None


@daily_work.feedback(
    "the exercise standby-alarm is optional; compare the attributes of the three instances of Db",
    "a stopped instance is listed, too, with other values for `role` and `active`",
    daily_work.PLUGINS,
)
def test_standby_alarm(lab: Lab) -> None:
    """Your program for the monitoring notices a stopped standby"""
    first = lab.nodes[0]
    daily_work.require_program(first, CHECK_DB)
    status = _status(first)
    if not status or len(status.resources.get("Db", ())) != len(lab.nodes) or not status.promoted:
        return  # the check `roles` reports this cluster, and the program is right to complain
    daily_work.require_status(first, CHECK_DB, 0, "while all servers run")
    history = "//node_state[@uname='{}']//lrm_resource[@id='Db']".format
    standby = history(chapter_12._standbys(lab)[-1].name)
    daily_work.require_status(first, CHECK_DB, 1, "when a standby is stopped", standby)
    daily_work.require_status(
        first, CHECK_DB, 2, "without a primary", history(status.promoted[0][1])
    )
