"""Run on a node, and print as JSON what `survey.NodeAnswer` describes. This changes nothing.

The one argument is a list in JSON, with the three arguments of `main`.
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

#: Of a longer file, we read only so many bytes.
MAX_BYTES = 100_000


def read_end(path: str) -> bytes:
    """Return the end of a regular file; nothing for any other path."""
    with suppress(OSError):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                file.seek(max(os.path.getsize(path) - MAX_BYTES, 0))
                return file.read(MAX_BYTES)
    return b""


def describe_files(name: str, service: dict) -> dict[str, dict]:
    """Return path -> `survey.File` for a service. Of a key, only a digest leaves the node."""
    drop_ins = [f"/etc/systemd/system/{unit}.service.d/*" for unit in service["units"].split()]
    pid = read_end(service["pid_file"]).decode(errors="replace").strip()
    is_running = pid.isdigit() and os.path.exists(f"/proc/{pid}")
    loaded_at = os.path.getmtime(service["pid_file"]) if is_running else float("inf")
    by_path = {}
    for pattern in (*service["files"].split(), *service["keys"].split(), *drop_ins):
        for path in glob.glob(pattern):
            with suppress(OSError, KeyError):
                content, status = read_end(path), os.stat(path)
                is_binary = b"\0" in content
                is_secret = (
                    pattern in service["keys"].split() or is_binary or b"PRIVATE KEY" in content
                )
                by_path[path] = {
                    "service": name,
                    "text": "" if is_secret else content.decode(errors="replace"),
                    "digest": hashlib.sha256(content).hexdigest() if is_secret else "",
                    "mode": f"{status.st_mode & 0o777:o} {pwd.getpwuid(status.st_uid).pw_name}",
                    "changed": status.st_ctime,
                    "unread": path.startswith("/etc/") and status.st_mtime > loaded_at,
                }
    return by_path


def list_operations(processes: str) -> list[dict]:
    """Return a `survey.Operation` for each running agent.

    `processes` has a line for each child of pacemaker-execd, with its id, age and command line.
    """
    running = []
    for pid, age, *words in map(str.split, processes.splitlines()):
        entries = read_end(f"/proc/{pid}/environ").decode(errors="replace").split("\0")
        environment = dict(entry.split("=", 1) for entry in entries if "=" in entry)
        if resource := environment.get("OCF_RESOURCE_INSTANCE"):
            timeout = int(environment.get("OCF_RESKEY_CRM_meta_timeout", "0")) // 1000
            running.append(
                dict(resource=resource, task=words[-1], pid=pid, age=age, timeout=timeout)
            )
    return running


def main(commands: dict[str, str], services: dict[str, dict], patience: float) -> None:
    """Run the commands, read the files of the services, and print the results.

    `commands` and `services` (`services.Service`) come by name. All commands run at once, for at
    most `patience` seconds, so that one that hangs does not cost the answers of the others.
    """
    running = {}
    for name, command in commands.items():
        words = ["timeout", "-s", "KILL", str(patience), "sh", "-c", command]
        running[name] = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    outputs = {
        name: process.communicate()[0].decode(errors="replace") for name, process in running.items()
    }
    files_by_path: dict[str, dict] = {}
    for name, service in services.items():
        files_by_path |= describe_files(name, service)
    running_operations = list_operations(outputs.pop("agents", ""))
    json.dump(
        {
            "now": time.time(),
            "said": outputs,
            "files": files_by_path,
            "operations": running_operations,
        },
        sys.stdout,
    )


if __name__ == "__main__":
    main(*json.loads(sys.argv[1]))
