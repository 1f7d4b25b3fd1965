"""Explain why a check of chapter 12 has failed.

`test_12_database.py` calls these functions only after a failure. Their commands change nothing on a
node.
"""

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


def explain_unreadable(lab: Lab, identifiers: dict[str, str]) -> Finding | None:
    """Explain a database that postgres cannot read: it exists, but gave no identifier."""
    for node in lab:
        if not identifiers[node.name] and node.run(f"test -e {DATA}/global/pg_control").ok:
            sentence = f"On {node.name}, the user postgres cannot read the database in {DATA}."
            hint = "that folder and all its files must belong to postgres"
            return Finding(sentence, hint, f"`chown -R postgres: {DATA}`", f"ls -la {DATA}")
    return None


def explain_unusable_folder(node: Node, flaw: str) -> Finding:
    """Explain a data folder with which no server would start."""
    sentence = f"On {node.name}, PostgreSQL would not start with the folder {DATA}: {flaw}."
    if node.run(f"test -e {DATA}/recovery.conf").ok:
        return Finding(
            sentence, "remove recovery.conf: since version 12, standby.signal replaces it"
        )
    more = f"`chown postgres: {DATA}; chmod 700 {DATA}`"
    return Finding(sentence, "that folder needs the owner postgres and the mode 700", more)


def explain_several_primaries(marked: dict[str, bool]) -> Finding | None:
    """Explain several data folders without standby.signal. `marked` has node -> has that file."""
    without = [name for name, has in marked.items() if not has]
    if not without:
        return None
    return Finding(
        f"{listed(without)} have no standby.signal, so each of them would start as a primary.",
        f"create that empty file in {DATA} on every node but the primary",
    )


# -- the roles and the address ---------------------------------------------------------------------


def find_last_error(log: str) -> str:
    """Return the last error in a server's log, apart from those that each start and stop causes."""
    for groups in reversed(re.findall(r"(?:FATAL|PANIC): +(.*)|(new timeline \d.*)", log)):
        error = "".join(groups)
        if not re.search("the database system is|administrator command", error):
            return error
    return ""


def _explain_absent_server(lab: Lab) -> Finding | None:
    """Quote the last error of a server that the cluster does not run."""
    running = pacemaker.status(lab.nodes[0]).resources.get("Db", ())
    for node in lab:
        if node.name not in running and (error := find_last_error(node.run(LOG).stdout)):
            return Finding(
                f"The cluster does not run Db on {node.name}, where its last error is `{error}`.",
                "remove the cause of that error, then run `crm resource refresh Db`",
                command=LOG,
            )
    return None


def explain_roles(
    lab: Lab, promoted: list[str], writable: list[str], refusals: dict[str, str]
) -> Finding | None:
    """Explain why the cluster and the servers do not agree on one primary.

    `refusals` has node -> the error with which its server has refused the check.
    """
    if finding := clone_findings.explain_ban(lab, "Db") or _explain_absent_server(lab):
        return finding
    for name, error in refusals.items():
        if error == PASSWORD or "pg_hba.conf" in error:
            return Finding(
                f"PostgreSQL on {name} refuses the check: {error}.",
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


def explain_unmonitored_role(roles: dict[str, bool | str]) -> Finding:
    """Explain the first of `roles`, which has role -> what is wrong with its monitor."""
    role, flaw = next(iter(roles.items()))
    return Finding(
        f"In the role {role}, Db has {flaw}, so the cluster would not soon notice a dead server.",
        f"give Db a monitor with `role={role}`, and a short interval that the other role lacks",
    )


def _find_colocation_flaw(cib: Element) -> Cause | None:
    return clone_findings.find_colocation_flaw(cib, "DbIP", "DbClone", promoted=True)


def explain_misplaced_address(there: Lab, holders: list[str], promoted: list[str]) -> Finding:
    """Explain an address that is not on the primary alone. `there` is the lab with that address."""
    ip, where = str(there.virtual_ip), listed(holders) if holders else "no node"
    sentence = f"The primary is {listed(promoted)}, but the address {ip} is on {where}."
    return Finding(sentence, command="crm_mon -1rf; crm configure show")


def find_order_flaw(cib: Element) -> Cause | None:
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
    cause = find_order_flaw(cib)
    return cause.explain(sentence) if cause else Finding(sentence)


def explain_bad_switch(cib: Element, heir: str, flaw: str) -> Finding:
    """Explain a flaw from `switchover.find_flaw` by the constraint that causes it."""
    sentence = f"At a switchover to {heir}, {flaw}."
    if cause := _find_colocation_flaw(cib):
        return cause.explain(sentence, command=COLOCATIONS)
    if cause := find_order_flaw(cib):
        return cause.explain(sentence, command=ORDERS)
    return Finding(sentence)


def explain_blocked_switch(node: Node, cib: Element, heir: str) -> Finding:
    """Name each location constraint that alone prevents a switchover to `heir`."""
    blocking = []
    for constraint in cib.iter("rsc_location"):
        trial = scheduler.copy_without_locations(cib)
        trial.findall("./configuration/constraints")[0].append(copy.deepcopy(constraint))
        if switchover.find_flaw(node, trial, heir):
            blocking.append(constraint.get("id", ""))
    step = (
        f"remove {listed(blocking)}"
        if blocking
        else "add up the scores of your location constraints"
    )
    return Finding(
        f"A location constraint keeps the primary or its address from moving to {heir}.",
        f"every node must be able to take over, so {step}",
        "`crm resource clear NAME` removes what a move or a ban of a resource has left",
    )


def explain_address_on_standby(cib: Element) -> Finding:
    """Explain an address that would run although there is no primary."""
    sentence = "Without a primary, DbIP would run on a standby's node."
    cause = _find_colocation_flaw(cib)
    return cause.explain(sentence) if cause else Finding(sentence)


# -- replication -----------------------------------------------------------------------------------


def explain_stale_standbys(lab: Lab, behind: list[str]) -> Finding:
    """Explain standbys that do not show a new row.

    A paused replay stays unnamed, because the chapter's diagnosis asks for it.
    """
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


def explain_start_at_boot(node: Node, starters: list[str]) -> Finding:
    """Explain the units or scripts that start the cluster or the database at boot."""
    units = [name for name in starters if name in ("corosync", "pacemaker", "postgresql")]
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
    enabled = [name for name in names if node.run(ask, name).stdout.strip() == "enabled"]
    if not enabled:
        return Finding(sentence, command=f"systemctl list-dependencies --reverse {units[-1]}")
    hint = f"disable {listed(enabled)} on every node, but stop nothing"
    if "pacemaker" in enabled and "corosync" not in enabled:
        hint += "; pacemaker's unit starts corosync, even if that is disabled"
    return Finding(sentence, hint, f"`systemctl disable {' '.join(enabled)}`")


def find_names_cause(value: str, others: list[str]) -> Cause:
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


def explain_not_synchronous(node: Node, _: object, *, restarted: bool = False) -> Finding | None:
    """Explain a list of standbys with which commits on a node would not wait for just one."""
    where = f"In the files of {node.name}" if restarted else f"On {node.name}"
    others = [other.name for other in node.lab if other is not node]
    written = standbys.read_from_files(node, NAMES)
    value = written if restarted else query(node.address, f"show {NAMES}")[0][0]
    if not database.find_standby_names_flaw(value, others):
        return None
    cause = find_names_cause(value, others)
    if restarted:
        hint = "the running server has a good value, but would lose it at its next start: "
        hint += cause.step
        return Finding(f"{where}, {cause.clause}.", hint)
    hint = f"{cause.step}, and reload; every node needs that, because each may become the primary"
    sentence = f"{where}, {cause.clause}."
    if not database.find_standby_names_flaw(written, others):
        sentence = add_cause(sentence, "the server has not loaded the good value from its files")
        hint = "reload each server"
    command = f"psql -h {node.name} -U app -c 'show {NAMES}'"
    return Finding(sentence, hint, "`select pg_reload_conf()` reloads", command)


def explain_by_standby_names(lab: Lab, sentence: str, *, empty: bool) -> Finding:
    """Add a wrong synchronous_standby_names to a drill's symptom, if a server has one.

    An `empty` list explains lost rows, and any other wrong list explains commits that hang.
    """
    for node in lab:
        others = [other.name for other in lab if other is not node]
        try:
            value = query(node.address, f"show {NAMES}")[0][0]
        except StudentError:  # this server is down, so ask the next
            continue
        is_empty = not value
        if database.find_standby_names_flaw(value, others) and is_empty == empty:
            cause = find_names_cause(value, others)
            return Finding(
                f"On {node.name}, {cause.clause}. {sentence}",
                f"{cause.step} on every node, and reload",
                command=f"psql -h {node.name} -U app -c 'show {NAMES}'",
            )
    return Finding(sentence)
