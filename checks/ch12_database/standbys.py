"""Test without a failover whether the standbys could follow whichever node becomes the primary.

A standby accepts replication connections as a primary does (PostgreSQL's manual, Cascading
Replication). So each node can try today the connection that it would need after a failover.
The functions that take a node raise StudentError if a server does not answer.
"""

import re

from halab.core.errors import StudentError
from halab.lab.node import Node

from ..common.lab_views import make_address
from ..common.problem import Problem
from . import hba, logins
from .chapter_12 import PRIMARY
from .database import BIN, CONFIG, DATA
from .logins import AS_POSTGRES, parse_conninfo
from .writer import query

#: What precedes the message itself in an error of the server or of psql.
PREFIX = re.compile(r"^.*?(LOG|FATAL|failed): +(FATAL: +)?")
#: The sources of a setting that a start reads again. Others, such as the command line, win.
FILES = ("default", "configuration file")
#: Selects the settings whose names replace `%s`. Each row has the name, the present value, and
#: whether the files decide the value after the next start. Only then do we run `postgres -C` to
#: get that value, because each run takes time.
SETTINGS = """select name, setting, source = 'configuration file'
or source = 'default' and name in (select lower(f.name) from pg_file_settings f)
from pg_settings where name = any('{%s}')"""
#: A standby stops its replay if it has less of these than the primary (Hot Standby).
LIMITS = (
    "max_connections",
    "max_locks_per_transaction",
    "max_prepared_transactions",
    "max_wal_senders",
    "max_worker_processes",
)
#: What a server needs to start as a standby that follows, and to accept writes as a primary.
NEEDED = {
    "port": ("5432",),
    "hot_standby": ("on",),
    "wal_level": ("replica", "logical"),
    "default_transaction_read_only": ("off",),
    **{f"recovery_target{kind}": ("",) for kind in ("", "_lsn", "_name", "_time", "_xid")},
}
#: Shows the files that have a setting.
WHERE = f"grep -r ^{{}} {CONFIG} {DATA}/postgresql.auto.conf"
#: How the agent logs in for its monitor.
AGENT = {"host": "localhost", "port": "5432", "dbname": "postgres", "user": "postgres"}

Settings = dict[str, str]


def _extract_reason(stderr: str) -> str:
    return PREFIX.sub("", stderr.strip().partition("\n")[0])


def read_from_files(node: Node, setting: str) -> str:
    """Return the value that the files give a setting. Raises StudentError for invalid files."""
    return _read_all_from_files(node, [setting])[setting]


def _read_all_from_files(node: Node, names: list[str]) -> Settings:
    script = f"for name; do {BIN}/postgres -D {CONFIG} -C $name || exit; done"
    answer = node.run(f"{AS_POSTGRES} sh -c %s sh" + " %s" * len(names), script, *names)
    if not answer.ok:
        raise StudentError("PostgreSQL would start again", _extract_reason(answer.stderr))
    return dict(zip(names, answer.stdout.split("\n"), strict=False))


def read_settings(node: Node, *names: str) -> tuple[Settings, Settings]:
    """Return these settings twice: as they are now, and as after the server's next start."""
    rows = query(node.address, SETTINGS % ",".join(names))
    now = {name: value for name, value, _ in rows}
    return now, now | _read_all_from_files(node, [name for name, _, in_files in rows if in_files])


def find_follow_problem(node: Node, heirs: list[Node]) -> str:
    """Say why a node could not stream from one of the `heirs` as its primary; empty if it could."""
    now, next_start = read_settings(node, "primary_conninfo", "primary_slot_name")
    variants = [now] if now == next_start else [now, next_start]
    for values in variants:
        for heir in heirs:
            options = _build_options_for(node, heir, values["primary_conninfo"])
            if not options:
                ip = make_address(node.lab, PRIMARY)
                return Problem(
                    f"its primary_conninfo would not lead to {heir.name}",
                    f"set its `host` to {ip}, the address that follows the primary, and reload",
                    command=WHERE.format("primary_conninfo"),
                )
            if refusal := _try_replication(node, options):
                hint = f"let {CONFIG}/pg_hba.conf on {heir.name} admit the other nodes for "
                hint += "`replication`, and reload"
                is_refused = "pg_hba.conf" in refusal or "password" in refusal
                problem = f"it could not replicate from {heir.name}: {refusal}"
                return Problem(problem, hint) if is_refused else problem
            slot = values["primary_slot_name"]
            slots = "select slot_name from pg_replication_slots"
            if slot and [slot] not in query(heir.address, slots):
                return Problem(
                    f"it would need the replication slot {slot}, which {heir.name} lacks",
                    f"remove `primary_slot_name` on {node.name}, or create the slot everywhere",
                    command=WHERE.format("primary_slot_name"),
                )
    return ""


def _build_options_for(node: Node, heir: Node, conninfo: str) -> logins.Options:
    """Return the options with which a node would follow `heir`; empty if it would not find it."""
    options = parse_conninfo(conninfo)
    names = logins.resolve_hosts(node, options)
    name = names.get(make_address(node.lab, PRIMARY)) or names.get(str(heir.address))
    return logins.redirect(options, name, heir.address) if name else {}


def _try_replication(node: Node, options: logins.Options) -> str:
    """Connect to another node as a standby would. Returns the error; empty if there is none."""
    command = f"{AS_POSTGRES} {BIN}/psql --no-psqlrc --no-password -d %s -c IDENTIFY_SYSTEM"
    answer = node.run(command, logins.format_conninfo(options))
    return "" if answer.ok else _extract_reason(answer.stderr) or "no answer"


def find_lockout(node: Node) -> str:
    """Say whom a server would lock out after its next reload; empty if it would admit all."""
    rules = query(node.address, hba.RULES)
    if mistake := hba.find_invalid_line(rules):
        return mistake
    for other in node.lab:
        if other is not node:
            options = _build_options_for(other, node, read_from_files(other, "primary_conninfo"))
            if options and (refusal := hba.find_refusal(node, other, options)):
                return Problem(
                    f"its pg_hba.conf would not let {other.name} replicate: {refusal}",
                    "the server reads that file again at its next reload or start, so edit it now: "
                    "admit the other nodes to `replication`, with `trust`",
                    command=f"cat -n {CONFIG}/pg_hba.conf",
                )
    if refusal := hba.find_refusal(node, node, AGENT):
        return f"its pg_hba.conf would lock out the agent at the local socket: {refusal}"
    for user in ("app", "postgres"):
        if "trust" not in hba.list_methods(rules, str(node.lab.settings.host_address), "app", user):
            return f"its pg_hba.conf would not trust the user {user} from the lab host"
    return ""


def find_unfit_setting(node: Node, primary: Node) -> str:
    """Name the setting that would keep a server from one of the two roles; empty if none would."""
    now, restarted = read_settings(node, "listen_addresses", *NEEDED, *LIMITS)
    primary_now, primary_restarted = (
        (now, restarted) if node is primary else read_settings(primary, *LIMITS)
    )
    cases = (("", now, primary_now), ("after its next start, ", restarted, primary_restarted))
    for when, values, of_primary in cases:
        if not _listens(node, values["listen_addresses"]):
            return f"{when}listen_addresses is '{values['listen_addresses']}'"
        if flaw := find_limit_flaw(values, of_primary, len(node.lab.nodes) - 1):
            hint = (
                "give all nodes the same value: a standby cannot follow a primary with a higher one"
            )
            differs = any(values[name] != of_primary[name] for name in LIMITS)
            return Problem(when + flaw, hint if differs else "", command=WHERE.format("max_"))
    for name, allowed in NEEDED.items():
        if restarted[name] not in allowed:
            step = f"set it to `{allowed[0]}`" if allowed[0] else "remove that setting"
            return Problem(
                f"after its next start, {name} is {restarted[name]}",
                f"{step}, so that the server can take either role",
                command=WHERE.format(name),
            )
    return ""


def _listens(node: Node, value: str) -> bool:
    """Tell whether this value of listen_addresses covers the primary's address."""
    names = [name.strip().strip('"') for name in value.split(",")]
    if {"*", "0.0.0.0"} & set(names):
        return True
    return make_address(node.lab, PRIMARY) in logins.resolve_hosts(node, {"host": ",".join(names)})


def find_limit_flaw(values: Settings, of_primary: Settings, standbys: int) -> str:
    """Say what is wrong with a server's values of `LIMITS`; empty if nothing."""
    if int(values["max_wal_senders"]) < standbys:
        return f"max_wal_senders is {values['max_wal_senders']}, for {standbys} standbys"
    # The roles can change, so more than the primary has is wrong, too.
    for name in LIMITS:
        if values[name] != of_primary[name]:
            return f"{name} is {values[name]}, but {of_primary[name]} on the primary"
    return ""
