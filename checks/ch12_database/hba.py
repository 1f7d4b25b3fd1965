"""Work out what a server's pg_hba.conf would demand of a client after the next reload.

A connection shows only the rules in force, and a check must not reload a student's server. So we
apply the rules ourselves (PostgreSQL's manual, The pg_hba.conf File). In doubt, the client gets in.
"""

from ipaddress import ip_address

from halab.lab.node import Node

from . import logins
from .writer import query

#: This view shows the file on the disk, not the rules in force.
RULES = (
    "select line_number, error, type, database, user_name, address, netmask, auth_method "
    "from pg_hba_file_rules"
)
WITH_PASSWORD = ("scram-sha-256", "md5", "password")
#: Whether a field of a rule matches. We do not evaluate a host name, a group or a pattern, so such
#: a field gives MAYBE. The order matters: a whole rule matches as well as its weakest field.
NO, MAYBE, YES = range(3)


def find_invalid_line(rules: list[list]) -> str:
    """Describe the first mistake in these rows of `RULES`; empty if there is none."""
    for number, error, kind, *_ in rules:
        if kind is None:
            return f"line {number} of its pg_hba.conf is invalid: {error or 'see the log'}"
    return ""


def list_methods(rules: list[list], client: str, database: str, user: str) -> list[str]:
    """Return the methods that may admit a client.

    `rules` are rows of `RULES`. `client` is an address, or empty for the local socket. The server
    takes the first rule that matches. So we collect each rule that may match, up to the first that
    surely does.
    """
    methods = []
    for _, _, kind, databases, users, network, mask, method in rules:
        if kind is None:  # an invalid line
            continue
        match = min(
            _match_address(kind, network, mask, client),
            _match_database(databases, database),
            _match_name(users, user),
        )
        if match != NO and method != "reject":
            methods.append(method)
        if match == YES:
            break
    return methods


def _match_address(kind: str, network: str, mask: str | None, client: str) -> int:
    """Return NO, MAYBE or YES: whether a rule's type and address match the client."""
    if kind == "local" or not client:
        return YES if kind == "local" and not client else NO
    if mask:
        address, prefix, netmask = map(ip_address, (client, network, mask))
        is_outside = int(address) & int(netmask) != int(prefix) & int(netmask)
        if address.version != prefix.version or is_outside:
            return NO
    # Types such as `hostssl` give MAYBE, because a client tries both with and without encryption.
    return YES if kind == "host" and (mask or network == "all") else MAYBE


def _match_database(names: list[str], database: str) -> int:
    if database == "replication":  # `all` does not match such a connection
        return YES if database in names else NO
    match = _match_name(names, database)
    if match == NO and ("sameuser" in names or "samerole" in names):
        return MAYBE
    return match


def _match_name(names: list[str], name: str) -> int:
    """Return NO, MAYBE or YES: whether a rule's list of users or databases has this name."""
    if name in names or "all" in names:
        return YES
    return MAYBE if any(entry.startswith(("+", "/")) for entry in names) else NO


def find_refusal(server: Node, client: Node, options: logins.Options) -> str:
    """Say why the user postgres of a node could not log in with these options; empty if it could.

    On the server itself, it uses the local socket. Raises StudentError.
    """
    user, source = options["user"], "" if client is server else str(client.address)
    methods = list_methods(query(server.address, RULES), source, options["dbname"], user)
    if not methods:
        return f"no line admits the user {user}"
    if any(method not in WITH_PASSWORD for method in methods):
        return ""
    password = logins.find_password(client, options)
    stored_hash = dict(query(server.address, "select rolname, rolpassword from pg_authid")).get(
        user
    )
    if any(logins.is_accepted(password, user, stored_hash or "", method) for method in methods):
        return ""
    has = "one that does not fit" if password else "none"
    return f"it asks for the password of {user}, and {client.name} has {has}"
