"""Ask one node, with one SSH command, for everything that may explain a failed check.

The answer becomes a `Survey`. The other modules of this folder search it for evidence.
"""

import json
import math
import re
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from pydantic import BaseModel

from halab.cluster.pacemaker import SAVED
from halab.core.command import quote
from halab.grading import traffic
from halab.grading.planted_faults import MARKS
from halab.lab.node import Node
from halabctl.checker.failure_evidence.services import SERVICES

#: Prints the state of the unit {0}.
STATE = "systemctl show -P ActiveState {0}"
#: Prints the last {1} lines that the unit {0} and systemd have logged since its last start. The
#: lines with the priority `err` or a worse one then come again, behind an exclamation mark.
JOURNAL = (
    "id=$(systemctl show -P InvocationID {0}); set -- journalctl -q --no-hostname --no-pager "
    "-o short-unix -n {1} _SYSTEMD_INVOCATION_ID=$id + INVOCATION_ID=$id; "
    """test -n "$id" && "$@" && "$@" -p err | sed 's/^/! /'"""
)
#: A line that `JOURNAL` prints, such as `1798899602.5 corosync[7]: text`.
JOURNAL_LINE = re.compile(
    r"(?m)^(?P<severe>! )?(?P<time>\d+\.\d+) (?P<program>\S+?)(?:\[\d+\])?: +(?P<message>.*)"
)
#: A service -> the commands that are run only for it, by their names.
SERVICE_COMMANDS = {
    "corosync": {"cmap": "corosync-cmapctl totem. quorum. nodelist."},
    "pacemaker": {
        "status": "crm_mon -1 --output-as=xml",
        "resources": "cibadmin --query --scope resources",
        "configuration": "cibadmin --query --scope configuration",
        "saved options": f"grep cib-bootstrap-options- {SAVED}",
        "agents": 'ps -o pid=,etimes=,args= --ppid "$(pidof -s pacemaker-execd)"',
    },
}
#: Prints how often the kernel has killed a process of this node for lack of memory (cgroup v1).
OOM = "cat /sys/fs/cgroup/memory$(sed -n 's/.*:memory://p' /proc/1/cgroup)/memory.oom_control"
#: Prints the kilobytes of each process, and of each file system in memory.
MEMORY = "ps -eo rss=,comm=; df -k --type tmpfs --output=used,target"
#: Prints the routes, routing rules and queueing disciplines that drop or delay packets.
ROUTES = "{ ip rule; ip route; tc qdisc; } | grep -wE 'blackhole|prohibit|unreachable|netem'"


class File(BaseModel):
    """A configuration file of a service."""

    service: str
    #: A key has no `text`, only a `digest`.
    text: str = ""
    digest: str = ""
    #: Its permissions and its owner, such as `644 root`.
    mode: str = ""
    #: When it last changed, in seconds since 1970.
    changed: float = 0
    #: It was written after its running daemon had read it.
    unread: bool = False


class Operation(BaseModel):
    """An operation of a resource agent that has not ended yet. Times are in seconds."""

    resource: str
    task: str
    pid: int
    age: int
    timeout: int


@dataclass(frozen=True)
class JournalEntry:
    """One line of a unit's journal. `time` is in seconds since 1970."""

    time: float
    program: str
    message: str

    def __str__(self) -> str:
        return f"{self.program}: {self.message}"


@dataclass
class Unit:
    """A systemd unit: its state, such as `failed`, and its journal since its last start."""

    state: str = ""
    journal: list[JournalEntry] = field(default_factory=list)
    #: The lines, as `program: message`, that have the priority `err` or a worse one.
    severe_lines: set[str] = field(default_factory=set)

    def list_lines(self, since: float, until: float = math.inf) -> list[str]:
        """Return the journal's lines between these times, each as `program: message`."""
        return [str(entry) for entry in self.journal if since <= entry.time <= until]


@dataclass
class Survey:
    """What one node has shown. A text is empty if its command was not run, or printed nothing."""

    #: The node's clock, in seconds since 1970.
    now: float = 0
    #: SSH could not reach the node, so this has only its network's unit and file.
    is_from_console: bool = False
    #: The outputs of `MARKS`, `traffic.RULES`, `ROUTES`, `OOM` and `MEMORY`.
    diagnosis_marks: str = ""
    filter_rules: str = ""
    blocking_routes: str = ""
    oom_control: str = ""
    memory_use: str = ""
    #: The outputs of `SERVICE_COMMANDS`.
    cmap: str = ""
    status_xml: str = ""
    resources_xml: str = ""
    configuration_xml: str = ""
    saved_options_xml: str = ""
    #: The services' units, by their names.
    units: dict[str, Unit] = field(default_factory=dict)
    #: The path of a log file -> its last lines.
    logs: dict[str, str] = field(default_factory=dict)
    #: The services' files, by their paths.
    files: dict[str, File] = field(default_factory=dict)
    operations: list[Operation] = field(default_factory=list)


class NodeAnswer(BaseModel):
    """The JSON that `on_node.py` prints."""

    now: float = 0
    #: The name of a command in `_list_commands` -> its output.
    said: dict[str, str] = {}
    files: dict[str, File] = {}
    operations: list[Operation] = []

    def as_survey(self) -> Survey:
        """Put the output of each command into its field."""

        def get_output(name: str) -> str:
            return self.said.get(name, "").strip()

        survey = Survey(
            now=self.now,
            diagnosis_marks=get_output("marks"),
            filter_rules=get_output("rules"),
            blocking_routes=get_output("routes"),
            oom_control=get_output("oom"),
            memory_use=get_output("memory"),
            cmap=get_output("cmap"),
            status_xml=get_output("status"),
            resources_xml=get_output("resources"),
            configuration_xml=get_output("configuration"),
            saved_options_xml=get_output("saved options"),
            files=self.files,
            operations=self.operations,
        )
        for name, output in self.said.items():
            kind, _, subject = name.partition(" ")
            if kind == "unit":
                survey.units[subject] = parse_unit(output)
            elif kind == "log":
                survey.logs[subject] = output
        return survey


def parse_unit(output: str) -> Unit:
    """Parse the output of `STATE`, followed by that of `JOURNAL`."""
    state, _, journal = output.partition("\n")
    unit = Unit(state)
    for line in JOURNAL_LINE.finditer(journal):
        entry = JournalEntry(float(line["time"]), line["program"], line["message"])
        if line["severe"]:
            unit.severe_lines.add(str(entry))
        else:
            unit.journal.append(entry)
    return unit


def take_survey(node: Node, services: list[str], patience: float) -> Survey:
    """Survey a running node. Raises whatever keeps it from answering within `patience` seconds."""
    if not node.has_address:
        return _take_at_console(node)
    descriptions = {name: SERVICES[name]._asdict() for name in services}
    request = json.dumps([_list_commands(services), descriptions, patience / 2])
    program = Path(__file__).with_name("on_node.py").read_bytes()
    # Use a separate connection: if this one is late or breaks, the next check must not notice.
    with closing(Node(node.lab, node.identity)) as same_node:
        result = same_node.ssh.run(quote("python3 -IS - %s", request), patience, program)
    return NodeAnswer.model_validate_json(result.stdout).as_survey()


def _list_commands(services: list[str]) -> dict[str, str]:
    """Return name -> command, for all that a node is asked about these services."""
    commands = {"marks": MARKS, "rules": traffic.RULES, "routes": ROUTES}
    commands |= {"oom": OOM, "memory": MEMORY}
    for name in services:
        commands |= SERVICE_COMMANDS.get(name, {})
        if log := SERVICES[name].log:
            commands[f"log {log}"] = f"tail -n 40 {log}"
        for unit in SERVICES[name].units.split():
            commands[f"unit {unit}"] = f"{STATE}; {JOURNAL}".format(unit, 300)
    return commands


def _take_at_console(node: Node) -> Survey:
    """Survey only the network of a node that lacks its address, and that SSH cannot reach."""
    path = "/etc/network/interfaces"
    commands = [MARKS, f"{STATE}; {JOURNAL}".format("networking", 20), f"cat {path}"]
    with node.console() as console:
        output = console.run(f"( {'; echo =====; '.join(commands)} ) | cat", timeout=2).stdout
    marks, unit, interfaces = output.split("=====\n", 2)
    return Survey(
        is_from_console=True,
        diagnosis_marks=marks.strip(),
        units={"networking": parse_unit(unit)},
        files={path: File(service="network", text=interfaces)},
    )
