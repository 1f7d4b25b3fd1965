"""`cts-lab`: the cluster test suite that pacemaker's developers run (package pacemaker-cts).

It stops, starts, fences and separates nodes, and follows their logs meanwhile. It runs on the lab
host and keeps the cluster's configuration. Debian 12 has no such package.
"""

import ast
import re
import socket
import tempfile
from collections.abc import Iterable
from pathlib import Path

from halab.core.command import run_here
from halab.core.errors import LabError
from halab.lab.lab import Lab
from halabctl.host.images.root_file_system import Image
from tests.upstream.watched import wait_for_recovery

SCRIPT = Path(__file__).with_name("cts.sh")
#: Seconds that one test may take: cts-lab itself waits up to 300 s for a node.
LIMIT = 900
#: The tests that apply to this cluster, which has no remote nodes, without the experimental one.
TESTS = (
    "Flip Restart Stonithd StartOnebyOne SimulStart SimulStop StopOnebyOne RestartOnebyOne "
    "PartialStart Standby MaintenanceMode ResourceRecover ComponentFail Reattach ResyncCIB "
    "NearQuorumPoint"
).split()


def install(lab: Lab) -> None:
    """Install on all nodes what the tests use there, from the lab's own package repository."""
    command = "DEBIAN_FRONTEND=noninteractive apt-get -q install -y iptables pacemaker-cts"
    lab.each(lambda node: node.check_output(f"apt-get -q update && {command}", timeout=300))


def run(lab: Lab, names: Iterable[str]) -> dict[str, str]:
    """Run some tests. Returns test -> what is wrong, or an empty text.

    cts-lab stops the cluster at the end, so this function starts it again. Raises LabError when
    cts-lab does not get as far as its summary.
    """
    names = list(names)
    hosts = [f"127.0.0.1 localhost {socket.gethostname()}"]
    hosts += [f"{node.address} {node.name}" for node in lab]
    options = ["--logfile", "journal", "--at-boot", "yes", "--choose", " ".join(names)]
    options += ["--nodes", " ".join(node.name for node in lab)]
    with tempfile.TemporaryDirectory() as folder:
        file, log = Path(folder, "hosts"), Path(folder, "log")
        file.write_text("\n".join(hosts) + "\n")
        place = [Image(lab.settings).folder, lab.keys.user, lab.keys.folder / "known_hosts"]
        command = ["sh", SCRIPT, *place, file, log, *options]
        result = run_here(*map(str, command), timeout=LIMIT * len(names))
        text = log.read_text() if log.exists() else ""
    found = parse(text)
    if set(found) != set(names):
        last = (result.stderr or text).strip().splitlines()[-1:]
        raise LabError("cts-lab sums up all its tests", " ".join(last) or "no output")
    lab.each(lambda node: node.check_output("systemctl start corosync pacemaker"))
    wait_for_recovery(lab)
    return found


def parse(log: str) -> dict[str, str]:
    """Read the summary in a log of cts-lab: test -> what is wrong, or an empty text."""
    found = {}
    for name, counts in re.findall(r"\bTest (\w+): +(\{.*\})", log):
        numbers = ast.literal_eval(counts)
        wrong = [f"{word}: {numbers[word]}" for word in ("failure", "auditfail") if numbers[word]]
        found[name] = "; ".join(wrong)
    return found
