"""Ask one node for all evidence, with one command."""

import json
from contextlib import closing
from pathlib import Path

from pydantic import BaseModel

from halab.cluster.pacemaker import SAVED
from halab.core.command import quote
from halab.grading import traffic
from halab.grading.planted_faults import MARKS
from halab.lab.node import Node
from halabctl.checker.failure_evidence.services import SERVICES

STATE = "systemctl show -P ActiveState {0}"
#: What a unit and systemd have logged since its last start. The ids tell the attempts apart.
#: The lines with the priority `err` or a worse one then come again, behind an exclamation mark.
JOURNAL = (
    "id=$(systemctl show -P InvocationID {0}); set -- journalctl -q --no-hostname --no-pager "
    "-o short-unix -n {1} _SYSTEMD_INVOCATION_ID=$id + INVOCATION_ID=$id; "
    """test -n "$id" && "$@" && "$@" -p err | sed 's/^/! /'"""
)
COMMANDS = {
    "corosync": {"cmap": "corosync-cmapctl totem. quorum. nodelist."},
    "pacemaker": {
        "status": "crm_mon -1 --output-as=xml",
        "resources": "cibadmin --query --scope resources",
        "configuration": "cibadmin --query --scope configuration",
        "saved options": f"grep cib-bootstrap-options- {SAVED}",
        "agents": 'ps -o pid=,etimes=,args= --ppid "$(pidof -s pacemaker-execd)"',
    },
}
#: How often the kernel has killed a process of this node for lack of memory (cgroup v1).
OOM = "cat /sys/fs/cgroup/memory$(sed -n 's/.*:memory://p' /proc/1/cgroup)/memory.oom_control"
#: Kilobytes of each process, and of each file system in memory.
MEMORY = "ps -eo rss=,comm=; df -k --type tmpfs --output=used,target"
ROUTES = "{ ip rule; ip route; tc qdisc; } | grep -wE 'blackhole|prohibit|unreachable|netem'"


class File(BaseModel):
    """A file's text, or its digest if it is a key. `unread`: it is newer than its daemon."""

    service: str
    text: str = ""
    digest: str = ""
    mode: str = ""
    changed: float = 0
    unread: bool = False


class Operation(BaseModel):
    """An agent that has not ended yet. Times are in seconds."""

    resource: str
    task: str
    pid: int
    age: int
    timeout: int


class Survey(BaseModel):
    """A node's clock, the output of each command by its name, and its files by their paths."""

    now: float = 0
    said: dict[str, str] = {}
    files: dict[str, File] = {}
    operations: list[Operation] = []

    def __getitem__(self, name: str) -> str:
        return self.said.get(name, "").strip()


def take(node: Node, services: list[str], patience: float) -> Survey:
    """Survey a running node. Raises whatever keeps it from answering within `patience` seconds."""
    if not node.placed:
        return _at_console(node)
    commands = {"marks": MARKS, "rules": traffic.RULES, "routes": ROUTES}
    commands |= {"oom": OOM, "memory": MEMORY}
    for name in services:
        commands |= COMMANDS.get(name, {})
        if log := SERVICES[name].log:
            commands[f"log {log}"] = f"tail -n 40 {log}"
        for unit in SERVICES[name].units.split():
            commands[f"unit {unit}"] = f"{STATE}; {JOURNAL}".format(unit, 300)
    asked = json.dumps([commands, {one: SERVICES[one]._asdict() for one in services}, patience / 2])
    program = Path(__file__).with_name("on_node.py").read_bytes()
    # A connection of its own: if this one is late or breaks, the next check must not notice.
    with closing(Node(node.lab, node.identity)) as own:
        answer = own.ssh.run(quote("python3 -IS - %s", asked), patience, program)
    return Survey.model_validate_json(answer.stdout)


def _at_console(node: Node) -> Survey:
    """SSH cannot reach a node that lacks its address, so ask only how that came about."""
    path = "/etc/network/interfaces"
    commands = [MARKS, f"{STATE}; {JOURNAL}".format("networking", 20), f"cat {path}"]
    with node.console() as console:
        text = console.run(f"( {'; echo =====; '.join(commands)} ) | cat", timeout=2).stdout
    marks, unit, file = text.split("=====\n", 2)
    said = {"marks": marks, "unit networking": unit, "console": "yes"}
    return Survey(said=said, files={path: File(service="network", text=file)})
