"""Runs on a node, and prints as JSON what `survey.Survey` describes. It changes nothing.

Its argument is JSON, too: the commands to run, and the services (`services.Service`) by name.
"""

import glob
import hashlib
import json
import os
import pwd
import subprocess
import sys
import time
from contextlib import suppress

LARGEST = 100_000


def read(path: str) -> bytes:
    """The end of a regular file; empty for anything else."""
    with suppress(OSError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                file.seek(max(os.path.getsize(path) - LARGEST, 0))
                return file.read(LARGEST)
    return b""


def files(name: str, service: dict) -> dict[str, dict]:
    """The files of a service. Of a key, only a digest leaves the node."""
    drop_ins = [f"/etc/systemd/system/{unit}.service.d/*" for unit in service["units"].split()]
    pid = read(service["pid_file"]).decode(errors="replace").strip()
    runs = pid.isdigit() and os.path.exists(f"/proc/{pid}")
    loaded = os.path.getmtime(service["pid_file"]) if runs else float("inf")
    found = {}
    for pattern in (*service["files"].split(), *service["keys"].split(), *drop_ins):
        for path in glob.glob(pattern):
            with suppress(OSError, KeyError):
                content, status = read(path), os.stat(path)
                is_binary = b"\0" in content
                secret = (
                    pattern in service["keys"].split() or is_binary or b"PRIVATE KEY" in content
                )
                found[path] = {
                    "service": name,
                    "text": "" if secret else content.decode(errors="replace"),
                    "digest": hashlib.sha256(content).hexdigest() if secret else "",
                    "mode": f"{status.st_mode & 0o777:o} {pwd.getpwuid(status.st_uid).pw_name}",
                    "changed": status.st_ctime,
                    "unread": path.startswith("/etc/") and status.st_mtime > loaded,
                }
    return found


def operations(processes: str) -> list[dict]:
    """The agents that pacemaker waits for, from lines with their ids, ages and command lines."""
    found = []
    for pid, age, *words in map(str.split, processes.splitlines()):
        entries = read(f"/proc/{pid}/environ").decode(errors="replace").split("\0")
        given = dict(entry.split("=", 1) for entry in entries if "=" in entry)
        if resource := given.get("OCF_RESOURCE_INSTANCE"):
            timeout = int(given.get("OCF_RESKEY_CRM_meta_timeout", "0")) // 1000
            found.append(dict(resource=resource, task=words[-1], pid=pid, age=age, timeout=timeout))
    return found


def main(commands: dict[str, str], services: dict[str, dict], patience: float) -> None:
    """Run all commands at once. One that hangs must not cost the answers of the others."""
    running = {}
    for name, command in commands.items():
        words = ["timeout", "-s", "KILL", str(patience), "sh", "-c", command]
        running[name] = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    said = {name: one.communicate()[0].decode(errors="replace") for name, one in running.items()}
    found: dict[str, dict] = {}
    for name, service in services.items():
        found |= files(name, service)
    waits = operations(said.pop("agents", ""))
    json.dump({"now": time.time(), "said": said, "files": found, "operations": waits}, sys.stdout)


if __name__ == "__main__":
    main(*json.loads(sys.argv[1]))
