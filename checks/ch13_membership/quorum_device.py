"""Query the client and the server of a quorum device (corosync-qdevice(8), corosync-qnetd(8)).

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
    """Return name -> value, from the output of `corosync-qdevice-tool -sv`."""
    return dict(re.findall(r"(?m)^(\w[^:\n]*):\t+(.*)$", text))


def parse_votes(text: str) -> str:
    """Return the total and the expected votes in `corosync-quorumtool -s`, as in `2 of 3`."""
    matches = [re.search(rf"^{name} votes: +(\d+)", text, re.M) for name in ("Total", "Expected")]
    return " of ".join(match[1] for match in matches if match) or "no answer"


def parse_own_votes(text: str) -> str:
    """Return the votes of the device in `corosync-quorumtool -s`. Its row has the node id 0."""
    row = re.search(r"^ +0 +(\d+) ", text, re.M)
    return row[1] if row else "0"


def parse_clients(text: str) -> list[str]:
    """Return the node ids in the output of `corosync-qnetd-tool -l`."""
    return re.findall(r"(?m)^ +Node ID (\d+):$", text)


def read_client_status(member: Node) -> dict[str, str]:
    """Return what a member's client says about itself; empty if it does not run."""
    return parse_status(member.run("corosync-qdevice-tool -sv").stdout)


def run_quorumtool(member: Node) -> str:
    """Return the output of `corosync-quorumtool -s`; empty if corosync does not answer."""
    return corosync.run_promptly(member, "corosync-quorumtool -s").stdout


def describe_unit(node: Node, unit: str) -> str:
    """Return the state of a unit, with the error in its journal that explains it."""
    errors = node.run(ERRORS, unit).stdout.strip().splitlines()
    text = f"{unit} is {read_service_state(node, unit)}"
    if not errors:
        return text
    text += f" (journal: {errors[0].strip()})"
    if "NSS" in errors[0]:
        return Problem(
            text,
            "NSS keeps the certificates in a folder `nssdb`; make sure that it exists, and that "
            f"the daemon's user can read its files, then restart {unit}",
            "`corosync-qnetd-certutil -i` makes one if the server has none; the members then need "
            "new certificates",
            "ls -lR /etc/corosync/q*",
        )
    return Problem(
        text,
        f"correct what its journal on {node.name} reports, and restart {unit}",
        f"after several failures, systemd needs `systemctl reset-failed {unit}` first",
        f"journalctl -u {unit} -n 20",
        cause="unknown",
    )


def find_nss_database(node: Node, unit: str) -> str:
    """Return the NSS database that a daemon would open at its next start."""
    text = node.run("systemctl cat %s; cat /etc/default/%s", unit, unit).stdout
    paths = re.findall(r"""(?m)^[^#\n]*nss_db_dir=([^\s,"']+)""", text)
    return paths[-1] if paths else DATABASES[unit]


def find_certificate_problem(member: Node, server: Node) -> str:
    """Say why the server would not accept a member's client; empty if it would."""
    if not member.run("test -x /usr/sbin/%s", CLIENT).ok:
        return f"{CLIENT} is not installed"
    client_database = find_nss_database(member, CLIENT)
    subject = re.search(r'Subject: "CN=([^",]+)', member.run(CERTIFICATE, client_database).stdout)
    if not subject:
        return "the client has no certificate"
    cluster = corosync.cmap(member).get("totem.cluster_name")
    if subject[1] != cluster:
        return f"the certificate is for {subject[1]}, but cluster_name is {cluster or 'not set'}"
    exported = member.check_output(f"{CERTIFICATE} -a", client_database)
    if not server.run(TRUSTED, find_nss_database(server, SERVER), input=exported.encode()).ok:
        return Problem(
            f"the client has a certificate that the server on {server.name} does not trust",
            f"the server's present authority must sign it, so remove {DATABASES[CLIENT]} on both "
            "members, and make the certificates again",
            "`corosync-qdevice-net-certutil -Q -n CLUSTER SERVER MEMBER MEMBER` does all steps",
        )
    return ""


def find_vote_problem(member: Node, server: Node, all_votes: str) -> str:
    """Say why a member does not count one vote from this server; empty if it does."""
    cmap, client = corosync.cmap(member), read_client_status(member)
    if "quorum.device.model" not in cmap:
        return "corosync runs without `model` in a section `device` of `quorum`"
    if not client:
        return describe_unit(member, CLIENT)
    host = client.get("QNetd host", "its server")
    if client.get("State") != "Connected":
        return f"the client has no connection to {host}, and {describe_unit(member, CLIENT)}"
    served = parse_clients(server.run("corosync-qnetd-tool -l").stdout)
    if client.get("Node ID") not in served:
        return Problem(
            f"the client uses {host}, and the server on {server.name} does not list it",
            f"set `host` in the section `net` to the address of {server.name}, {RELOAD}; restart "
            "the clients",
        )
    text = run_quorumtool(member)
    votes, device_votes = parse_votes(text), parse_own_votes(text)
    counted = f"corosync counts {votes} votes, {device_votes} from the device"
    if device_votes != "1":
        return Problem(
            counted,
            "each member and the device must give exactly one: compare `votes` of the device in "
            "corosync.conf; after a change, reload corosync, and restart the clients",
            command="corosync-quorumtool -s; grep -E 'votes|algorithm' /etc/corosync/corosync.conf",
        )
    return "" if votes == all_votes else counted


def restart(node: Node, unit: str) -> None:
    """Start a unit again with the files on the disk, and leave alone what depends on it."""
    node.run(
        """unit=%s
        test "$(systemctl show -P NeedDaemonReload $unit)" = no || systemctl daemon-reload
        systemctl reset-failed $unit; systemctl restart --job-mode=ignore-dependencies $unit""",
        unit,
    )
