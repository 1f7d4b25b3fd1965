"""Whether the standbys could follow whichever node becomes the primary, without a failover.

A standby accepts replication connections as a primary does (PostgreSQL's manual, Cascading
Replication). So each node can try today the connection that it would need after a failover.
"""

import re
from ipaddress import ip_address
from urllib.parse import parse_qsl, unquote, urlsplit

from chapter_12 import BIN, CONFIG, PRIMARY
from further import address
from writer import query

from halab.core.errors import StudentError
from halab.core.timeouts import seconds
from halab.lab.node import Node

AS_POSTGRES = "cd /; runuser -u postgres --"
#: `keyword = value` in a connection string (PostgreSQL's manual, Connection Strings).
PAIR = re.compile(r"(\w+)\s*=\s*(?:'((?:\\.|[^\\'])*)'|((?:\\.|[^\\\s])*))")
#: What precedes the message itself in an error of the server or of psql.
PREFIX = re.compile(r"^.*?(LOG|FATAL|failed): +(FATAL: +)?")
#: This view shows the file on the disk, not the rules in force.
RULES = (
    "select line_number, error, type, database, user_name, address, netmask, auth_method "
    "from pg_hba_file_rules"
)


def _reason(stderr: str) -> str:
    return PREFIX.sub("", stderr.strip().partition("\n")[0])


def on_disk(node: Node, setting: str) -> str:
    """The value that the files give a setting. Raises StudentError if the server refuses them."""
    answer = node.run(f"{AS_POSTGRES} {BIN}/postgres -D {CONFIG} -C %s", setting)
    if not answer.ok:
        raise StudentError("PostgreSQL would start again", _reason(answer.stderr))
    return answer.stdout.strip()


def parse_conninfo(text: str) -> dict[str, str]:
    """keyword -> value of a connection string, in either of its two forms."""
    if not re.match("postgres(ql)?://", text):
        pairs = PAIR.findall(text)
        return {key: re.sub(r"\\(.)", r"\1", quoted or plain) for key, quoted, plain in pairs}
    parts = urlsplit(text)
    login, _, hosts = parts.netloc.rpartition("@")
    user, _, password = login.partition(":")
    found = {"host": re.sub(r":\d+", "", hosts), "user": user, "password": password}
    found = {key: unquote(value) for key, value in found.items() if value}
    return found | dict(parse_qsl(parts.query))


def cannot_follow(node: Node, heirs: list[Node]) -> str:
    """Why a node could not stream from one of these as its primary; empty if it could.

    Raises StudentError.
    """
    in_force = query(node.address, "show primary_conninfo")[0][0]
    for text in sorted({in_force, on_disk(node, "primary_conninfo")}):
        options = parse_conninfo(text)
        names = _addresses(node, options)
        for heir in heirs:
            name = names.get(address(node.lab, PRIMARY)) or names.get(str(heir.address))
            if not name:
                return f"its primary_conninfo would not lead to {heir.name}"
            if refusal := _refusal(node, heir, {**options, "host": name}):
                return f"it cannot replicate from {heir.name}: {refusal}"
    return ""


def _addresses(node: Node, options: dict[str, str]) -> dict[str, str]:
    """address -> its name, for each server in a connection string."""
    found = {}
    for name in (options.get("hostaddr") or options.get("host", "")).split(","):
        for line in node.run("getent ahostsv4 %s", name).stdout.splitlines():
            found[line.split()[0]] = name
    return found


def _refusal(node: Node, heir: Node, options: dict[str, str]) -> str:
    """Connect to another node as a standby would. Returns the error; empty if there is none."""
    # `host` still selects the line of a password file, while `hostaddr` says where to connect.
    options = options | {
        "hostaddr": str(heir.address),
        "port": options.get("port", "").partition(",")[0],
        "dbname": "replication",
        "replication": "true",
        "target_session_attrs": "any",
        "application_name": "halab",
        "connect_timeout": f"{seconds('daemon'):.0f}",
    }
    words = []
    for key, value in options.items():
        escaped = re.sub(r"['\\]", r"\\\g<0>", value)
        words.append(f"{key}='{escaped}'")
    command = f"{AS_POSTGRES} {BIN}/psql --no-psqlrc --no-password -d %s -c IDENTIFY_SYSTEM"
    answer = node.run(command, " ".join(words))
    return "" if answer.ok else _reason(answer.stderr) or "no answer"


def refuses_later(node: Node) -> str:
    """What pg_hba.conf on the disk would break at the next start; empty if nothing.

    Raises StudentError.
    """
    rules = query(node.address, RULES)
    for number, error, kind, *_ in rules:
        if kind is None:
            return f"line {number} of its pg_hba.conf is invalid: {error or 'see the log'}"
    for other in node.lab:
        if other is not node and not may_replicate(rules, str(other.address)):
            return f"its pg_hba.conf would not let {other.name} replicate"
    return ""


def may_replicate(rules: list[list], client: str) -> bool:
    """Whether a row of `RULES` may admit this address. In doubt, as for a host name, it does."""
    for _, _, kind, databases, users, network, mask, method in rules:
        # The database `all` does not match a replication connection.
        if kind == "local" or "replication" not in databases:
            continue
        if mask:
            one, other, bits = map(ip_address, (client, network, mask))
            if one.version != other.version or (int(one) ^ int(other)) & int(bits):
                continue
        if method != "reject":
            return True
        if mask and kind == "host" and "all" in users:
            return False
    return False
