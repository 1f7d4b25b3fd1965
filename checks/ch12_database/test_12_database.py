"""Chapter 12: PostgreSQL as a promotable clone that loses no acknowledged row."""

from functools import partial

import pytest

from halab.cluster import effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.grading.expect import (
    Finding,
    Mismatch,
    hinted,
    holder_names,
    listed,
    require,
    require_on_every_node,
    require_soon,
)
from halab.grading.needs import needs_met
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import daily_work, promotions, recovery
from ..common.drill_steps import run_drill
from ..common.facts import STARTS_CLUSTER, find_starting_units, search_boot_scripts
from ..common.health import HEALTHY, require_healthy, require_invariants
from ..common.lab_views import make_address, with_virtual_ip
from ..common.marker import check
from ..common.problem import explain_on_node, explain_problem
from . import _findings, chapter_12, database, failover, standbys, switchover
from .chapter_12 import PRIMARY
from .database import BIN, CONFIG, DATA
from .failover import Rows
from .writer import SILENT, query

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker postgresql"
#: The fixtures that break the cluster. `make mutants` runs only those that a mutant concerns.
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
    identifiers = lab.each(_read_system_identifier)
    first = identifiers[lab.nodes[0].name]
    differing = {}
    for name, identifier in identifiers.items():
        if not identifier:
            differing[name] = "none that postgres can read"
        elif identifier != first:
            differing[name] = "another one"
    require(
        not differing,
        expected="the same database system identifier on every node",
        observed=differing,
        command=f"runuser -u postgres -- {BIN}/pg_controldata {DATA}",
        says=lambda: _findings.explain_unreadable(lab, identifiers),
    )
    require_on_every_node(
        lab,
        lambda node: node.run(UNUSABLE).stdout.strip(),
        "",
        within="now",
        expected="a data folder of postgres, with the mode 700 or 750, without recovery.conf",
        command=f"ls -la {DATA}",
        says=_findings.explain_unusable_folder,
    )
    is_standby = lab.each(lambda node: node.run(f"test -e {DATA}/standby.signal").ok)
    db_resource = lab.nodes[0].run("cibadmin --query --xpath %s", "//primitive[@id='Db']")
    # As long as the cluster has no resource Db, the student manages the servers by hand.
    by_hand = db_resource.status == NO_SUCH_OBJECT
    primaries = [name for name in is_standby if not is_standby[name]]
    # The agent marks the primary as a standby, too, until it promotes it.
    allowed_counts = (1,) if by_hand else (0, 1)
    require(
        len(primaries) in allowed_counts,
        expected="standby.signal on all nodes but one",
        observed=is_standby,
        command=f"ls {DATA}",
        says=lambda: _findings.explain_several_primaries(is_standby),
    )
    if by_hand:
        _require_stopped([node for node in lab if is_standby[node.name]])
    overriding = f"grep ^primary_conninfo {DATA}/postgresql.auto.conf | tail -n 1 | grep -qv %s"
    wrong = [node.name for node in lab if node.run(overriding, f"application_name={node.name}").ok]
    require(
        not wrong,
        expected="each node keeps the primary_conninfo with its own name",
        observed=f"postgresql.auto.conf overrides it on {', '.join(wrong)}",
        command=f"cat {DATA}/postgresql.auto.conf",
        says=lambda: Finding(
            f"On {listed(wrong)}, postgresql.auto.conf overrides `primary_conninfo` with a value "
            "that lacks the node's name.",
            "remove that line, which `pg_basebackup -R` writes: the agent needs the "
            "`application_name` from cluster.conf",
        ),
    )


def _read_system_identifier(node: Node) -> str:
    """Return the number that all copies of one database share; empty without a database."""
    command = f"cd /; runuser -u postgres -- {BIN}/pg_controldata {DATA} | grep 'system ident'"
    words = node.run(command).stdout.split()
    return words[-1] if words else ""


def _require_stopped(nodes: list[Node]) -> None:
    """Raise Mismatch if a server runs on one of these nodes."""
    pg_ctl = f"runuser -u postgres -- {BIN}/pg_ctl -D {CONFIG}"
    running = [node.name for node in nodes if node.run(f"cd /; {pg_ctl} status").ok]
    require(
        not running,
        expected="no standby runs before the cluster has the resource Db",
        observed=f"a server runs on {', '.join(running)}",
        command="pg_lsclusters",
        says=lambda: Finding(
            f"PostgreSQL already runs on {listed(running)}, but only the cluster may start it.",
            "stop the server there with `pg_ctl`, and leave the start out of your answer",
            f"`{pg_ctl} stop`",
        ),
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

    def is_writable(node: Node) -> bool:
        try:
            return query(node.address, "select pg_is_in_recovery()")[0][0] is False
        except StudentError as error:
            if error.seen != SILENT:
                refusals[node.name] = str(error.seen)
            return False

    def read_view() -> dict[str, list[str]]:
        refusals.clear()
        status = pacemaker.status(lab.nodes[0])
        view = {
            "the cluster runs Db on": sorted(status.resources.get("Db", ())),
            "it has promoted": [node for name, node in status.promoted if name == "Db"],
            "writable": [node.name for node in lab if is_writable(node)],
        }
        return view | {f"{name} refuses the check": [error] for name, error in refusals.items()}

    def is_right(view: dict[str, list[str]]) -> bool:
        return (
            len(view["the cluster runs Db on"]) == len(lab.nodes)
            and len(view["writable"]) == 1
            and view["writable"] == view["it has promoted"]
            and not refusals
        )

    require_soon(
        read_view,
        is_right,
        within="election",
        expected="Db on every node, and one promoted server that alone is writable",
        command="crm_mon -1 --inactive",
        says=lambda view: _findings.explain_roles(
            lab, view["it has promoted"], view["writable"], refusals
        ),
    )
    needs_met()
    unwatched = promotions.find_unmonitored_roles(lab.nodes[0], pacemaker.cib(lab.nodes[0]))
    require(
        not unwatched,
        expected="the cluster watches Db in both roles",
        observed=unwatched,
        command="crm configure show Db",
        says=lambda: _findings.explain_unmonitored_role(unwatched),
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
    first, db_lab = lab.nodes[0], with_virtual_ip(lab, PRIMARY)
    promoted = [node for name, node in pacemaker.status(first).promoted if name == "Db"]
    require_soon(
        lambda: holder_names(db_lab),
        lambda names: len(names) == 1 and names == promoted,
        within="resource",
        expected=f"only the primary holds {db_lab.virtual_ip}",
        command="ip -brief address",
        says=lambda names: _findings.explain_misplaced_address(db_lab, names, promoted),
    )
    require(
        cib.find(".//primitive[@id='DbIP']") is not None,
        expected="the address is the resource DbIP",
        observed="there is no such resource",
        command="crm_mon -1",
        says=lambda: Finding(
            f"The primary holds {db_lab.virtual_ip}, but the cluster has no resource called DbIP.",
            "let a resource with exactly that name manage the address",
        ),
    )
    resource = effective.resources(first, cib, promoted[0]).get("DbIP")
    require(
        resource and resource.params.get("ip") == str(db_lab.virtual_ip),
        expected=f"DbIP has the parameter ip={db_lab.virtual_ip}",
        observed=resource and resource.params.get("ip"),
        command="crm configure show DbIP",
        says=lambda: Finding(
            f"The primary holds {db_lab.virtual_ip}, but that is not the address of DbIP.",
            f"set DbIP's parameter `ip` to {db_lab.virtual_ip}, and let nothing else add it",
        ),
    )
    expected = "at a planned switch: demote, stop the address; promote, start the address"
    cib = promotions.copy_as_managed(cib)  # maintenance is a finding of `healthy`
    unconstrained = scheduler.copy_without_locations(cib)
    for heir in reversed([node.name for node in lab if node.name not in promoted]):
        wrong = switchover.find_flaw(first, unconstrained, heir)
        require(
            not wrong,
            expected=expected,
            observed=wrong,
            command="crm configure show",
            says=partial(_findings.explain_bad_switch, cib, heir, wrong),
        )
        require(
            not switchover.find_flaw(first, cib, heir),
            expected=expected,
            observed=f"a location constraint keeps the primary or its address from {heir}",
            command="crm configure show type:location",
            says=partial(_findings.explain_blocked_switch, first, cib, heir),
        )
    steps = promotions.index_steps(
        scheduler.compute_graph(first, promotions.copy_with_primary(unconstrained, None))
    )
    require(
        ("DbIP", "stop") in steps and ("DbIP", "start") not in steps,
        expected="the address runs only on a primary",
        observed="without a primary, it would run on a standby",
        command="crm configure show type:colocation",
        says=lambda: _findings.explain_address_on_standby(cib),
    )
    restarted = promotions.copy_with_primary(recovery.copy_after_restart(cib), promoted[0])
    require(
        promotions.can_complete(
            scheduler.compute_graph(first, restarted), ("Db", "promote"), ("DbIP", "start")
        ),
        expected="after a stop of the whole cluster: start Db, promote it, start the address",
        observed="the cluster would not get that far",
        command="crm configure show type:order",
        says=lambda: _findings.explain_failed_cold_start(cib),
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
        command=f"psql -h {make_address(lab, PRIMARY)} -U postgres -c 'table pg_stat_replication'",
    )
    behind = run_drill(chapter_12.stale, lab, list[str])
    require(
        not behind,
        expected="a new row is soon on every node",
        observed=f"it is missing on {', '.join(behind)}",
        command="psql -h NODE -U app -c 'select count(*) from rows'",
        says=lambda: _findings.explain_stale_standbys(lab, behind),
    )
    server = chapter_12.primary(lab)

    def find_follow_problem(node: Node) -> str:
        heirs = [other for other in lab if other not in (node, server)]
        return standbys.find_follow_problem(node, heirs)

    require_on_every_node(
        lab,
        find_follow_problem,
        "",
        within="resource",
        expected="each node could stream from whichever node becomes the primary",
        command=f"cat {CONFIG}/pg_hba.conf; grep -r ^primary_conninfo {CONFIG}",
        says=lambda node, problem: explain_problem(
            f"If {node.name} had to follow another primary", problem
        ),
    )
    require_on_every_node(
        lab,
        standbys.find_lockout,
        "",
        expected="after its next reload, each server still admits all who need it",
        command="psql -h NODE -U postgres -c 'table pg_hba_file_rules'",
        says=explain_on_node,
    )
    require_on_every_node(
        lab,
        lambda node: standbys.find_unfit_setting(node, server),
        "",
        expected="each server's settings suit both roles",
        command="psql -h NODE -U postgres -c 'table pg_file_settings'",
        says=explain_on_node,
    )


@check(
    2,
    "`systemctl is-enabled` says what a node starts at boot",
    "corosync, pacemaker and PostgreSQL itself must all wait for a person",
    PAF,
)
def test_stays_out(lab: Lab) -> None:
    """No node starts the cluster or the database at boot"""

    def list_starters(node: Node) -> list[str]:
        units = search_boot_scripts(node, "^ExecStart")  # a masked unit has no text
        starters = [name for name in ("corosync", "pacemaker") if f"{name}.service" in units]
        starters += [
            f"{name} starts the cluster" for name in search_boot_scripts(node, STARTS_CLUSTER)
        ]
        # Debian's generator takes a missing file for `auto`. Only `disabled` forbids every start.
        mode = node.run(f"sed 's/#.*//' {CONFIG}/start.conf || echo auto").stdout.strip()
        others = find_starting_units(node, "postgresql@17-main", besides="postgresql.service")
        through_generator = mode == "auto" and "postgresql.service" in units
        through_other_unit = "multi-user.target" in others or others.intersection(units)
        if through_generator or (through_other_unit and mode != "disabled"):
            starters.append("postgresql")
        return starters

    require_on_every_node(
        lab,
        list_starters,
        [],
        within="now",
        expected="none of them starts at boot",
        command="systemctl is-enabled corosync pacemaker postgresql",
        says=_findings.explain_start_at_boot,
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
        _describe_commit_mode,
        "it waits",
        expected="a commit waits for a standby",
        command="psql -h NODE -U app -c 'show synchronous_standby_names'",
        says=_findings.explain_not_synchronous,
    )
    require_on_every_node(
        lab,
        lambda node: _describe_commit_mode(node, restarted=True),
        "it waits",
        expected="a commit also waits for a standby after the server's next start",
        command=f"grep -r ^synchronous_ {CONFIG} {DATA}/postgresql.auto.conf",
        says=partial(_findings.explain_not_synchronous, restarted=True),
    )


def _describe_commit_mode(node: Node, *, restarted: bool = False) -> str:
    """Return "it waits" if the application's commits would wait for a standby, or else why not.

    With `restarted`, judge the settings after the server's next start. Raises StudentError.
    """

    def read_setting(name: str) -> str:
        sql = f"select setting, source from pg_settings where name = '{name}'"
        value, source = query(node.address, sql, "app")[0]
        # What a role, a database or the command line sets wins over the files.
        from_files = restarted and source in standbys.FILES
        return standbys.read_from_files(node, name) if from_files else value

    others = [other.name for other in node.lab if other is not node]
    if flaw := database.find_standby_names_flaw(read_setting("synchronous_standby_names"), others):
        return flaw
    level = read_setting("synchronous_commit")
    return "it waits" if level in WAITING else f"synchronous_commit is {level}"


@pytest.fixture(scope="module")
def crashed(lab: Lab) -> Rows:
    try:
        return run_drill(failover.crash_and_rejoin, lab, Rows)
    except StudentError as error:
        if error.expected != failover.WRITES_AT_FIRST:
            raise
        sentence = "The primary acknowledges no row, even before the drill has broken anything."
        with hinted(lambda: _findings.explain_by_standby_names(lab, sentence, empty=False)):
            raise Mismatch(error.expected, error.seen) from None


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
def test_goes_on(lab: Lab, crashed: Rows) -> None:
    """When the primary dies, the client can write again"""
    require(
        crashed.heir,
        expected="a new primary acknowledges rows",
        observed="no row was acknowledged",
        command="crm_mon -1",
        says=lambda: _findings.explain_by_standby_names(
            lab, "After the primary had lost its power, no server acknowledged a row.", empty=False
        ),
    )


@check(
    4,
    "the primary has acknowledged rows that no standby had",
    "ask the primary for the column sync_state of pg_stat_replication",
    "PostgreSQL's manual, Synchronous Replication",
    "goes_on",
)
def test_no_lost_row(lab: Lab, crashed: Rows) -> None:
    """The new primary has every row that the old one acknowledged"""
    require(
        not crashed.lost,
        expected="no acknowledged row is lost",
        observed="some are missing on the new primary",
        command="tools.crash(tools.primary(lab))",
        says=lambda: _findings.explain_by_standby_names(
            lab, "The new primary lacks rows that the old one had acknowledged.", empty=True
        ),
    )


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
        says=lambda: f"{lab[3].name} has never become the primary through a planned switchover.",
    )
