"""Let pcs on every node reach the other nodes, as if somebody had run `pcs host auth`.

pcsd would slow down every boot, so systemd listens at its port, and starts it for the first
connection. pcsd cannot take a socket over, hence the proxy (systemd-socket-proxyd(8), pcsd(8)).
"""

import hashlib
import json
import shlex

from halab.core.shell import Shell

#: pcsd's usual port, at which systemd listens, and the one to which we move pcsd itself.
PORT, INTERNAL_PORT = 2224, 2225
#: The tokens and the certificate of pcsd. It is empty until somebody uses pcsd.
STATE = "/var/lib/pcsd"
PROXY = "/etc/systemd/system/pcsd-on-demand"
UNITS = {
    f"{PROXY}.socket": f"""[Unit]
Description=Start pcsd when pcs needs it
[Socket]
ListenStream={PORT}
[Install]
WantedBy=sockets.target
""",
    f"{PROXY}.service": f"""[Unit]
Description=Forward connections to pcsd
Requires=pcsd.service
After=pcsd.service
[Service]
ExecStart=/usr/lib/systemd/systemd-socket-proxyd 127.0.0.1:{INTERNAL_PORT}
""",
    "/etc/systemd/system/pcsd.service.d/on-demand.conf": f"""[Service]
Environment=PCSD_BIND_ADDR=127.0.0.1 PCSD_PORT={INTERNAL_PORT} PCSD_WORKER_COUNT=2
""",
}
#: A script that installs `UNITS` once, and writes the tokens. It does nothing if a user has set
#: pcsd up. `allow` fills in the commands for {units} and {tokens}.
ALLOW = f"""set -e
if ! test -L /etc/systemd/system/sockets.target.wants/pcsd-on-demand.socket; then
    test -z "$(ls {STATE})" || exit 0
    mkdir -p /etc/systemd/system/pcsd.service.d
    {{units}}
    systemctl --quiet enable --now pcsd-on-demand.socket
fi
umask 077
{{tokens}}"""
WITHDRAW = f"""test -e {PROXY}.socket || exit 0
systemctl --quiet disable --now pcsd-on-demand.socket pcsd.service
rm -f {" ".join(UNITS)} {STATE}/*
systemctl daemon-reload"""


def allow(node: Shell, addresses: dict[str, str], secret: str) -> None:
    """Let pcs on `node` reach these nodes (name -> address), unless a user has set pcsd up."""
    token = hashlib.sha256(f"pcsd {secret}".encode()).hexdigest()
    users = [{"token": token, "username": "hacluster", "creation_date": ""}]
    hosts = {
        name: {"token": token, "dest_list": [{"addr": address, "port": PORT}]}
        for name, address in addresses.items()
    }
    known_hosts = {"format_version": 1, "data_version": 1, "known_hosts": hosts}
    tokens = {
        f"{STATE}/pcs_users.conf": json.dumps(users),
        f"{STATE}/known-hosts": json.dumps(known_hosts),
    }
    node.run(
        "sh",
        input=ALLOW.format(
            units=_build_write_commands(UNITS), tokens=_build_write_commands(tokens)
        ).encode(),
    )


def withdraw(node: Shell) -> None:
    """Leave pcsd as Debian has installed it, unless a user has set it up. Raises CommandFailed."""
    node.check_output("sh", input=WITHDRAW.encode())


def _build_write_commands(files: dict[str, str]) -> str:
    """Return shell commands that write these files, given as path -> text."""
    return "\n".join(f"printf %s {shlex.quote(text)} > {path}" for path, text in files.items())
