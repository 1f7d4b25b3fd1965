"""What the checks of chapter 12 say after a failure. All their commands only read."""

import copy
import re

from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import clone_findings
from ..common.facts import STARTS_CLUSTER, search_boot_scripts
from ..common.problem import Cause
from . import database, standbys, switchover
from .database import CONFIG, DATA
from .writer import PASSWORD, query

NAMES = "synchronous_standby_names"
HBA = f"{CONFIG}/pg_hba.conf"
#: Prints the end of the server's newest log.
LOG = f'tail -n 20 "$(ls -t {DATA}/log/* | head -n 1)"'
ORDERS = "crm configure show type:order"
COLOCATIONS = "crm configure show type:colocation"


# -- the data folders ------------------------------------------------------------------------------


def unreadable(lab: Lab, identifiers: dict[str, str]) -> Finding | None:
    """A database that postgres cannot read."""
    for node in lab:
        if not identifiers[node.name] and node.run(f"test -e {DATA}/global/pg_control").ok:
            sentence = f"On {node.name}, the user postgres cannot read the database in {DATA}."
            hint = "that folder and all its files must belong to postgres"
            return Finding(sentence, hint, f"`chown -R postgres: {DATA}`", f"ls -la {DATA}")
    return None


def unusable(node: Node, flaw: str) -> Finding:
    """A data folder on which no server starts."""
    sentence = f"On {node.name}, PostgreSQL would not start with the folder {DATA}: {flaw}."
    if node.run(f"test -e {DATA}/recovery.conf").ok:
        return Finding(
            sentence, "remove recovery.conf: since version 12, standby.signal replaces it"
        )
    more = f"`chown postgres: {DATA}; chmod 700 {DATA}`"
    return Finding(sentence, "that folder needs the owner postgres and the mode 700", more)


def unmarked(marked: dict[str, bool]) -> Finding | None:
    """Several data folders without standby.signal."""
    without = [name for name, has in marked.items() if not has]
    if not without:
        return None
    return Finding(
        f"{listed(without)} have no standby.signal, so each of them would start as a primary.",
        f"create that empty file in {DATA} on every node but the primary",
    )


# -- the roles and the address ---------------------------------------------------------------------


def last_error(log: str) -> str:
    """The last error in a server's log, apart from those of each start and stop."""
    for found in reversed(re.findall(r"(?:FATAL|PANIC): +(.*)|(new timeline \d.*)", log)):
        error = "".join(found)
        if not re.search("the database system is|administrator command", error):
            return error
    return ""


def _absent(lab: Lab) -> Finding | None:
    """Quote the last error of a server that the cluster does not run."""
    running = pacemaker.status(lab.nodes[0]).resources.get("Db", ())
    for node in lab:
        if node.name not in running and (error := last_error(node.run(LOG).stdout)):
            return Finding(
                f"The cluster does not run Db on {node.name}, where its last error is `{error}`.",
                "remove the cause of that error, then run `crm resource refresh Db`",
                command=LOG,
            )
    return None


def roles(
    lab: Lab, promoted: list[str], writable: list[str], refusals: dict[str, str]
) -> Finding | None:
    """The cluster and the servers do not agree on one primary."""
    if found := clone_findings.explain_ban(lab, "Db") or _absent(lab):
        return found
    for name, said in refusals.items():
        if said == PASSWORD or "pg_hba.conf" in said:
            return Finding(
                f"PostgreSQL on {name} refuses the check: {said}.",
                f"the checks have no password: in {HBA} on every node, keep `trust` for the users "
                f"postgres and app from {lab.settings.host_address}; then reload",
                command=f"psql -w -h {name} -U postgres app -c 'select 1'",
            )
    extra = [name for name in writable if name not in promoted]
    if not promoted or not extra:
        return None
    return Finding(
        f"The cluster has promoted {listed(promoted)}, but {extra[0]} accepts writes.",
        f"only the cluster may promote a server: make {extra[0]} a standby again",
        f'`tools.rejoin(lab["{extra[0]}"])` replaces its data: save its own rows first',
    )


def unwatched(roles: dict[str, bool | str]) -> Finding:
    """A role without a good monitor."""
    role, flaw = next(iter(roles.items()))
    return Finding(
        f"In the role {role}, Db has {flaw}, so the cluster would not soon notice a dead server.",
        f"give Db a monitor with `role={role}`, and a short interval that the other role lacks",
    )


def _colocation(cib: Element) -> Cause | None:
    return clone_findings.find_colocation_flaw(cib, "DbIP", "DbClone", promoted=True)


def misplaced(there: Lab, holders: list[str], promoted: list[str]) -> Finding:
    """The primary is not the only holder of its address."""
    ip, where = str(there.virtual_ip), listed(holders) if holders else "no node"
    sentence = f"The primary is {listed(promoted)}, but the address {ip} is on {where}."
    return Finding(sentence, command="crm_mon -1rf; crm configure show")


def order_flaw(cib: Element) -> Cause | None:
    """Return what is wrong with the orders of DbClone and DbIP, if that is obvious."""
    wanted = {("DbClone:promote", "DbIP:start"), ("DbClone:demote", "DbIP:stop")}
    missing, symmetrical = set(wanted), []
    for order in cib.iter("rsc_order"):
        name, action = order.get("id"), order.get("first-action", "start")
        if order.find(".//resource_ref[@id='DbIP']") is not None:
            return None
        if "DbIP" not in (order.get("first"), order.get("then")):
            continue
        first = f"{order.get('first')}:{action}"
        then = f"{order.get('then')}:{order.get('then-action', action)}"
        if (first, then) not in wanted:
            return None
        missing.discard((first, then))
        if pacemaker.parse_boolean(order.get("symmetrical", "true")):
            symmetrical.append(name)
    clauses, steps = [], []
    if missing:
        pairs = " or ".join(f"`{first}` before `{then}`" for first, then in sorted(missing))
        clauses.append(f"no order puts {pairs}")
        steps.append("add each missing order")
    if symmetrical:
        names = listed(symmetrical)
        clauses.append(f"the cluster also applies the reverse of {names}")
        steps.append(f"add `symmetrical=false` to {names}")
    return Cause(", and ".join(clauses), ", and ".join(steps)) if clauses else None


def explain_failed_cold_start(cib: Element) -> Finding:
    """Explain a cluster that would not reach a primary with its address after a full stop."""
    sentence = "After a stop of all nodes, the cluster would not both promote Db and start DbIP."
    cause = order_flaw(cib)
    return cause.explain(sentence) if cause else Finding(sentence)


def bad_switch(cib: Element, heir: str, flaw: str) -> Finding:
    """A flaw from `switchover.flaw_of_switch`, and the constraint that causes it."""
    sentence = f"At a switchover to {heir}, {flaw}."
    if cause := _colocation(cib):
        return cause.explain(sentence, command=COLOCATIONS)
    if cause := order_flaw(cib):
        return cause.explain(sentence, command=ORDERS)
    return Finding(sentence)


def kept_from(node: Node, cib: Element, heir: str) -> Finding:
    """The location constraints of which each alone prevents a switchover."""
    found = []
    for one in cib.iter("rsc_location"):
        trial = scheduler.copy_without_locations(cib)
        trial.findall("./configuration/constraints")[0].append(copy.deepcopy(one))
        if switchover.flaw_of_switch(node, trial, heir):
            found.append(one.get("id", ""))
    step = f"remove {listed(found)}" if found else "add up the scores of your location constraints"
    return Finding(
        f"A location constraint keeps the primary or its address from moving to {heir}.",
        f"every node must be able to take over, so {step}",
        "`crm resource clear NAME` removes what a move or a ban of a resource has left",
    )


def on_a_standby(cib: Element) -> Finding:
    """The address would run without a primary."""
    sentence = "Without a primary, DbIP would run on a standby's node."
    cause = _colocation(cib)
    return cause.explain(sentence) if cause else Finding(sentence)


# -- replication -----------------------------------------------------------------------------------


def stale(lab: Lab, behind: list[str]) -> Finding:
    """Standbys without a new row. A standby that applies nothing is the diagnosis: no cause."""
    sentence = f"A new row on the primary does not appear on {listed(behind)}."
    command = f"psql -h {behind[0]} -U app -c 'select count(*) from rows'"
    hint = "that standby receives the changes; find out whether it applies them"
    try:
        query(lab.node(behind[0]).address, "select from rows limit 1")
    except StudentError as error:
        hint = f"{behind[0]} does not show the table: {error.seen}"
        if "unlogged" in str(error.seen):  # PostgreSQL's own message
            sentence = add_cause(sentence, "the table `rows` is unlogged")
            hint = "such a table writes no WAL, so set it to logged"
    return Finding(sentence, hint, command=command)


def started_at_boot(node: Node, found: list[str]) -> Finding:
    """Units or scripts that start the cluster or the database."""
    units = [one for one in found if one in ("corosync", "pacemaker", "postgresql")]
    if not units:
        script = search_boot_scripts(node, STARTS_CLUSTER)[0]
        return Finding(
            f"On {node.name}, {script} starts the cluster at boot.",
            f"remove that command from {script}",
            command=f"cat {script}" if script.startswith("/") else f"systemctl cat {script}",
        )
    sentence = f"On {node.name}, systemd still starts {listed(units)} at boot."
    names = list(units)
    if "postgresql" in units:  # the unit of the one server may be enabled, too
        names.append("postgresql@17-main")
    ask = "systemctl is-enabled %s"
    enabled = [one for one in names if node.run(ask, one).stdout.strip() == "enabled"]
    if not enabled:
        return Finding(sentence, command=f"systemctl list-dependencies --reverse {units[-1]}")
    hint = f"disable {listed(enabled)} on every node, but stop nothing"
    if "pacemaker" in enabled and "corosync" not in enabled:
        hint += "; pacemaker's unit starts corosync, even if that is disabled"
    return Finding(sentence, hint, f"`systemctl disable {' '.join(enabled)}`")


def names_flaw(value: str, others: list[str]) -> Cause:
    """Return what is wrong with this wrong synchronous_standby_names, and the next step.

    `others` are the names of the standbys.
    """
    if not value.strip():
        clause = f"`{NAMES}` is empty, so no commit waits for a standby"
        return Cause(clause, "set it in a file in conf.d")
    has = f"`{NAMES}` is `{value}`"
    words = re.findall(r"[\w*]+", value.lower())
    lacking = [name for name in others if name not in words and "*" not in words]
    if lacking:
        clause = f"{has}, which leaves out {listed(lacking)}"
        return Cause(clause, "list the names of all nodes in it")
    clause = f"{has}, so the loss of one node stops all writes"
    return Cause(clause, "let it wait for only one standby")


def not_synchronous(node: Node, _: object, *, restarted: bool = False) -> Finding | None:
    """Explain a list of standbys with which commits on a node would not wait for just one."""
    where = f"In the files of {node.name}" if restarted else f"On {node.name}"
    others = [other.name for other in node.lab if other is not node]
    written = standbys.on_disk(node, NAMES)
    value = written if restarted else query(node.address, f"show {NAMES}")[0][0]
    if not database.flaw_of(value, others):
        return None
    cause = names_flaw(value, others)
    if restarted:
        hint = "the running server has a good value, but would lose it at its next start: "
        hint += cause.step
        return Finding(f"{where}, {cause.clause}.", hint)
    hint = f"{cause.step}, and reload; every node needs that, because each may become the primary"
    sentence = f"{where}, {cause.clause}."
    if not database.flaw_of(written, others):
        sentence = add_cause(sentence, "the server has not loaded the good value from its files")
        hint = "reload each server"
    command = f"psql -h {node.name} -U app -c 'show {NAMES}'"
    return Finding(sentence, hint, "`select pg_reload_conf()` reloads", command)


def waiting_cause(lab: Lab, sentence: str, *, empty: bool) -> Finding:
    """A drill's symptom, with a wrong list of standbys as its cause.

    An `empty` list explains lost rows, and any other wrong list explains commits that hang.
    """
    for node in lab:
        others = [other.name for other in lab if other is not node]
        try:
            value = query(node.address, f"show {NAMES}")[0][0]
        except StudentError:
            continue
        is_empty = not value
        if database.flaw_of(value, others) and is_empty == empty:
            cause = names_flaw(value, others)
            return Finding(
                f"On {node.name}, {cause.clause}. {sentence}",
                f"{cause.step} on every node, and reload",
                command=f"psql -h {node.name} -U app -c 'show {NAMES}'",
            )
    return Finding(sentence)
