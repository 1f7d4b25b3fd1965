"""What the client and the server of a quorum device say (corosync-qdevice(8), corosync-qnetd(8)).

Their tools have no output for programs, so the parsers read the lines for people.
"""

import re

from halab.cluster import corosync
from halab.lab.node import Node

from ..common.facts import read_service_state
from ..common.problem import Problem

CLIENT, SERVER = "corosync-qdevice", "corosync-qnetd"
RELOAD = "copy the file to each member, and let corosync reload it"
#: A daemon -> its NSS database, unless its option `-S` names another one.
DATABASES = {CLIENT: "/etc/corosync/qdevice/net/nssdb", SERVER: "/etc/corosync/qnetd/nssdb"}
CERTIFICATE = "certutil -L -d %s -n 'Cluster Cert'"
#: Succeeds if the server trusts the certificate on stdin. Usage 0 is a TLS client (vfychain(1)).
TRUSTED = """file=$(mktemp); trap 'rm $file' EXIT; cat > $file
vfychain -d %s -u 0 -a $file"""
#: The last error of a unit that runs, or the errors with which it failed; older ones would mislead.
#: After five failures in ten seconds, systemd refuses the next start, which therefore has no
#: messages (systemd.unit(5), StartLimitBurst).
ERRORS = """unit=%s; errors="journalctl --quiet --output=cat --priority=err --identifier=$unit"
this_start=_SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID $unit)
if systemctl -q is-active $unit; then
    $errors $this_start | tail -1
elif systemctl -q is-failed $unit; then
    ended=$(systemctl show --timestamp=unix -P StateChangeTimestamp $unit | tr -d @)
    $errors --since=@$((ended - 10)) $this_start | grep . || $errors --since=@$((ended - 10))
fi"""


def parse_status(text: str) -> dict[str, str]:
    """Name -> value, from the output of `corosync-qdevice-tool -sv`."""
    return dict(re.findall(r"(?m)^(\w[^:\n]*):\t+(.*)$", text))


def parse_votes(text: str) -> str:
    """The total and the expected votes, from `corosync-quorumtool -s`: `2 of 3`."""
    found = [re.search(rf"^{name} votes: +(\d+)", text, re.M) for name in ("Total", "Expected")]
    return " of ".join(one[1] for one in found if one) or "no answer"


def parse_own_votes(text: str) -> str:
    """The votes of the device alone, from `corosync-quorumtool -s`. Its row has the node id 0."""
    found = re.search(r"^ +0 +(\d+) ", text, re.M)
    return found[1] if found else "0"


def parse_clients(text: str) -> list[str]:
    """The node ids in the output of `corosync-qnetd-tool -l`."""
    return re.findall(r"(?m)^ +Node ID (\d+):$", text)


def status(member: Node) -> dict[str, str]:
    """What a member's client says about itself; empty if it does not run."""
    return parse_status(member.run("corosync-qdevice-tool -sv").stdout)


def quorum(member: Node) -> str:
    """The output of `corosync-quorumtool -s`; empty if corosync does not answer."""
    return corosync.run_promptly(member, "corosync-quorumtool -s").stdout


def state(node: Node, unit: str) -> str:
    """The state of a unit, with the error in its journal that explains it."""
    errors = node.run(ERRORS, unit).stdout.strip().splitlines()
    seen = f"{unit} is {read_service_state(node, unit)}"
    if not errors:
        return seen
    seen += f" (journal: {errors[0].strip()})"
    if "NSS" in errors[0]:
        return Problem(
            seen,
            "NSS keeps the certificates in a folder `nssdb`; make sure that it exists, and that "
            f"the daemon's user can read its files, then restart {unit}",
            "`corosync-qnetd-certutil -i` makes one if the server has none; the members then need "
            "new certificates",
            "ls -lR /etc/corosync/q*",
        )
    return Problem(
        seen,
        f"correct what its journal on {node.name} reports, and restart {unit}",
        f"after several failures, systemd needs `systemctl reset-failed {unit}` first",
        f"journalctl -u {unit} -n 20",
    )


def database(node: Node, unit: str) -> str:
    """The NSS database that a daemon would open at its next start."""
    text = node.run("systemctl cat %s; cat /etc/default/%s", unit, unit).stdout
    named = re.findall(r"""(?m)^[^#\n]*nss_db_dir=([^\s,"']+)""", text)
    return named[-1] if named else DATABASES[unit]


def certificate_problem(member: Node, server: Node) -> str:
    """Why the server would not accept a member's client; empty if it would."""
    if not member.run("test -x /usr/sbin/%s", CLIENT).ok:
        return f"{CLIENT} is not installed"
    own = database(member, CLIENT)
    subject = re.search(r'Subject: "CN=([^",]+)', member.run(CERTIFICATE, own).stdout)
    if not subject:
        return "the client has no certificate"
    cluster = corosync.cmap(member).get("totem.cluster_name")
    if subject[1] != cluster:
        return f"the certificate is for {subject[1]}, but cluster_name is {cluster or 'not set'}"
    exported = member.check_output(f"{CERTIFICATE} -a", own)
    if not server.run(TRUSTED, database(server, SERVER), input=exported.encode()).ok:
        return Problem(
            f"the client has a certificate that the server on {server.name} does not trust",
            f"the server's present authority must sign it, so remove {DATABASES[CLIENT]} on both "
            "members, and make the certificates again",
            "`corosync-qdevice-net-certutil -Q -n CLUSTER SERVER MEMBER MEMBER` does all steps",
        )
    return ""


def vote_problem(member: Node, server: Node, all_votes: str) -> str:
    """Why a member does not count one vote from this server; empty if it does."""
    cmap, client = corosync.cmap(member), status(member)
    if "quorum.device.model" not in cmap:
        return "corosync runs without `model` in a section `device` of `quorum`"
    if not client:
        return state(member, CLIENT)
    host = client.get("QNetd host", "its server")
    if client.get("State") != "Connected":
        return f"the client has no connection to {host}, and {state(member, CLIENT)}"
    served = parse_clients(server.run("corosync-qnetd-tool -l").stdout)
    if client.get("Node ID") not in served:
        return Problem(
            f"the client uses {host}, and the server on {server.name} does not list it",
            f"set `host` in the section `net` to the address of {server.name}, {RELOAD}; restart "
            "the clients",
        )
    text = quorum(member)
    votes, own = parse_votes(text), parse_own_votes(text)
    seen = f"corosync counts {votes} votes, {own} from the device"
    if own != "1":
        return Problem(
            seen,
            "each member and the device must give exactly one: compare `votes` of the device in "
            "corosync.conf; after a change, reload corosync, and restart the clients",
            command="corosync-quorumtool -s; grep -E 'votes|algorithm' /etc/corosync/corosync.conf",
        )
    return "" if votes == all_votes else seen


def restart(node: Node, unit: str) -> None:
    """Start a unit again with the files on the disk, and leave alone what depends on it."""
    node.run(
        """unit=%s
        test "$(systemctl show -P NeedDaemonReload $unit)" = no || systemctl daemon-reload
        systemctl reset-failed $unit; systemctl restart --job-mode=ignore-dependencies $unit""",
        unit,
    )
