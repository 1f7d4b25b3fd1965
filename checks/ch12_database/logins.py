"""Work out how a standby logs in at another server: its connection string, and its password."""

import hashlib
import hmac
import re
from base64 import b64decode
from urllib.parse import parse_qsl, unquote, urlsplit

from halab.core.timeouts import seconds
from halab.lab.node import Node

AS_POSTGRES = "cd /; runuser -u postgres --"
#: `keyword = value` in a connection string (PostgreSQL's manual, Connection Strings).
PAIR = re.compile(r"(\w+)\s*=\s*(?:'((?:\\.|[^\\'])*)'|((?:\\.|[^\\\s])*))")
#: A line of a password file: host, port, database, user and password (The Password File).
ENTRY = re.compile(":".join([r"((?:\\.|[^\\:])*)"] * 5))
#: What pg_authid keeps of a password: iterations, salt and stored key (pg_authid).
SCRAM = re.compile(r"SCRAM-SHA-256\$(\d+):(.+)\$(.+):.+")
#: Prints a password file, unless libpq would ignore it because others have access.
PASSWORDS = f"{AS_POSTGRES} find -L %s -maxdepth 0 -type f ! -perm /077 -exec cat {{}} +"
PASSFILE = "/var/lib/postgresql/.pgpass"

Options = dict[str, str]


def _unescape(text: str) -> str:
    return re.sub(r"\\(.)", r"\1", text)


def parse_conninfo(text: str) -> Options:
    """Return keyword -> value of a connection string, which may be pairs or a URI."""
    if not re.match("postgres(ql)?://", text):
        return {key: _unescape(quoted or plain) for key, quoted, plain in PAIR.findall(text)}
    try:
        parts = urlsplit(text)
    except ValueError:
        return {}
    login, _, hosts = parts.netloc.rpartition("@")
    user, _, password = login.partition(":")
    options = {"host": re.sub(r":\d+", "", hosts), "user": user, "password": password}
    options = {key: unquote(value) for key, value in options.items() if value}
    return options | dict(parse_qsl(parts.query))


def format_conninfo(options: Options) -> str:
    """Return the connection string with these options."""
    words = []
    for key, value in options.items():
        escaped = re.sub(r"['\\]", r"\\\g<0>", value)
        words.append(f"{key}='{escaped}'")
    return " ".join(words)


def resolve_hosts(node: Node, options: Options) -> dict[str, str]:
    """Return address -> host name, for each server that these options name."""
    names = {}
    for name in (options.get("hostaddr") or options.get("host", "")).split(","):
        for line in node.run("getent ahostsv4 %s", name).stdout.splitlines():
            names[line.split()[0]] = name
    return names


def redirect(options: Options, name: str, address: object) -> Options:
    """Return the options with which a standby would replicate from `name` at this address."""
    # With `hostaddr`, `name` is only an address. Keep the student's `host` if it is a single name.
    if options.get("hostaddr") and "," not in options.get("host", ","):
        name = options["host"]
    # `host` still selects the line of a password file, while `hostaddr` says where to connect.
    return options | {
        "host": name,
        "hostaddr": str(address),
        "port": options.get("port", "").partition(",")[0] or "5432",
        "user": options.get("user") or "postgres",
        "dbname": "replication",
        "replication": "true",
        "target_session_attrs": "any",
        "application_name": "halab",  # under a node's name, it could confirm writes
        "connect_timeout": f"{seconds('daemon'):.0f}",
    }


def find_password(node: Node, options: Options) -> str:
    """Return the password that the user postgres would send from this node; empty without one."""
    if options.get("password"):
        return options["password"]
    return parse_passfile(node.run(PASSWORDS, options.get("passfile") or PASSFILE).stdout, options)


def parse_passfile(text: str, options: Options) -> str:
    """Return the password in the first line that matches a connection; empty if none does."""
    wanted = [options[key] for key in ("host", "port", "dbname", "user")]
    for line in text.splitlines():
        if entry := ENTRY.match(line):
            pairs = zip(entry.groups()[:4], wanted, strict=True)
            if all(field == "*" or _unescape(field) == value for field, value in pairs):
                return _unescape(entry[5])
    return ""


def is_accepted(password: str, user: str, stored: str, method: str) -> bool:
    """Tell whether a method accepts a password, if pg_authid has `stored` for it (RFC 5802)."""
    if not password:
        return False
    if scram := SCRAM.fullmatch(stored):
        if not password.isascii():
            return True  # the server would normalize it first, which we do not imitate
        salted = hashlib.pbkdf2_hmac(
            "sha256", password.encode(), b64decode(scram[2]), int(scram[1])
        )
        key = hmac.digest(salted, b"Client Key", "sha256")
        return hashlib.sha256(key).digest() == b64decode(scram[3])
    digest = hashlib.md5((password + user).encode(), usedforsecurity=False).hexdigest()
    return method != "scram-sha-256" and stored == f"md5{digest}"
