"""Read what has happened in the cluster during a drill: failed actions and fencings.

Pacemaker forgets a node's failed actions as soon as it has fenced the node, and others after their
failure timeout. So they also come from the journals, in which the scheduler logs each one.
"""

import re
from contextlib import suppress
from dataclasses import dataclass, field, replace

from halab.cluster import fencing, pacemaker, redaction, resource_tree
from halab.cluster.pacemaker import Element
from halab.core.errors import HalabError
from halab.drills import node_repair
lazy from halab.drills.service import Service
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: The scheduler's line for a failed action (pacemaker 2.1 and 3.0, lib/pengine/unpack.c).
UNEXPECTED_RESULT = re.compile(
    r"Unexpected result \((?P<result>.*)\) was recorded for (?P<task>\S+) "
    r"of (?P<resource>\S+) on (?P<node>\S+) at "
)
#: Its line for a resource that runs more than once (lib/pacemaker/pcmk_sched_primitive.c).
MULTIPLY_ACTIVE = re.compile(
    r"(?P<standard>\S+) resource (?P<resource>\S+) (?:might be|is) active on \d+ nodes"
)
#: Its line for a planned move, such as `Move  ShopIP  ( a -> b )`.
PLANNED_MOVE = re.compile(r"\bMove +(?P<resource>\S+) +\( *(?P<source>\S+) -> \S+ *\)")
JOURNAL = "journalctl --quiet --no-pager --output=cat --since=@%s"
#: The status of an action that has begun and not ended (PCMK_EXEC_PENDING).
PENDING = "-1"


@dataclass(frozen=True)
class Action:
    """A start, stop, monitor or other action of a resource on a node.

    Attributes:
        result: how it failed, in pacemaker's words and with the agent's exit reason.
        log: the last errors that the agent or the unit has logged on that node.
    """

    resource: str
    task: str
    node: str
    result: str = field(default="", compare=False)
    log: str = field(default="", compare=False)

    def __str__(self) -> str:
        return f"the {self.task} of {self.resource} on {self.node}"


@dataclass
class SideEffects:
    """What the cluster has done and suffered since a drill began.

    Attributes:
        failed: the actions that have failed.
        hanging: the actions that had not ended when halab looked last.
        fencings: the finished attempts to fence a node.
        multiply_active: the resources that the cluster has found running on several nodes.
        address_sent_from: the nodes from which the cluster has planned to move the address away.
    """

    failed: list[Action] = field(default_factory=list)
    hanging: list[Action] = field(default_factory=list)
    fencings: list[fencing.Event] = field(default_factory=list)
    multiply_active: set[str] = field(default_factory=set)
    address_sent_from: set[str] = field(default_factory=set)


class SideEffectReader:
    """Collects the side effects from its creation on. Each `read` adds those that are new."""

    def __init__(self, lab: Lab, service: Service) -> None:
        self._lab, self._service = lab, service
        self._began = lab.each(fencing.read_clock)  # virtual machines have clocks of their own
        self.effects = SideEffects()

    def read(self, *, skip: Node | None = None) -> SideEffects:
        """Ask all nodes that answer, except one that a fault has cut off or frozen."""
        nodes = [node for node in self._lab if node is not skip and node_repair.is_reachable(node)]
        for node in nodes:
            with suppress(HalabError):
                log = self._read_journal(node, "schedulerd")
                self._add_failures(parse_scheduler_log(log))
                self.effects.multiply_active |= parse_multiply_active(log)
                self.effects.address_sent_from |= parse_sources(log, self._service.resources[0])
        for node in nodes:
            with suppress(HalabError):  # without pacemaker, ask the next node
                self._read_cluster(node)
                break
        for index, action in enumerate(self.effects.failed):
            for node in nodes:
                if node.name == action.node and not action.log:
                    self.effects.failed[index] = replace(action, log=self._read_log(node, action))
        return self.effects

    def _read_cluster(self, node: Node) -> None:
        status = pacemaker.parse_result(pacemaker.ask(node, "crm_mon -1 --output-as=xml").stdout)
        self._add_failures(parse_failures(status))
        self.effects.hanging = parse_pending(pacemaker.cib(node))
        for event in reversed(fencing.read_history(node, self._began[node.name])):
            known = [(other.target, other.status) for other in self.effects.fencings]
            if event.status != "pending" and (event.target, event.status) not in known:
                self.effects.fencings.append(event)

    def _add_failures(self, actions: list[Action]) -> None:
        for action in actions:
            if action not in self.effects.failed:
                self.effects.failed.append(replace(action, result=_make_safe(action.result)))

    def _read_journal(self, node: Node, daemon: str) -> str:
        since = f"{self._began[node.name]:.3f}"
        return node.run(f"{JOURNAL} --identifier=pacemaker-{daemon}", since, timeout=20).stdout

    def _read_log(self, node: Node, action: Action) -> str:
        """Return what a failed resource has logged last: a unit's output, or an agent's errors."""
        definition = self._service.definitions.get(action.resource)
        if not definition:
            return ""
        standard, *_, name = definition.agent.split(":")
        since = f"{self._began[node.name]:.3f}"
        lines: list[str] = []
        with suppress(HalabError):
            if standard in ("systemd", "service"):
                unit = name if name.endswith(".service") else f"{name}.service"
                lines = node.run(f"{JOURNAL} _SYSTEMD_UNIT=%s", since, unit).stdout.splitlines()
            else:  # ocf_log of resource-agents logs under this name
                tag = f"{name}({action.resource})"
                text = node.run(f"{JOURNAL} --identifier=%s", since, tag).stdout
                lines = [line for line in text.splitlines() if "ERROR" in line]
        worded = [line.strip() for line in lines if re.search(r"\w", line)]
        return " / ".join(map(_make_safe, list(dict.fromkeys(worded))[-2:]))


def parse_scheduler_log(text: str) -> list[Action]:
    """Return the failed actions that pacemaker-schedulerd names in these lines of its log."""
    actions = []
    for line in UNEXPECTED_RESULT.finditer(text):
        resource = resource_tree.strip_instance_number(line["resource"])
        actions.append(Action(resource, line["task"], line["node"], line["result"]))
    return actions


def parse_multiply_active(text: str) -> set[str]:
    """Return the resources that pacemaker-schedulerd's log calls active on several nodes.

    Fence devices are left out, because a second copy of one does no harm.
    """
    return {
        resource_tree.strip_instance_number(line["resource"])
        for line in MULTIPLY_ACTIVE.finditer(text)
        if line["standard"] != "stonith"
    }


def parse_sources(text: str, resource: str) -> set[str]:
    """Return the nodes from which pacemaker-schedulerd's log plans to move a resource away."""
    return {line["source"] for line in PLANNED_MOVE.finditer(text) if line["resource"] == resource}


def parse_failures(status: Element) -> list[Action]:
    """Return the failed actions in the XML of crm_mon."""
    actions = []
    for failure in status.iterfind("./failures/failure"):
        task = failure.get("task", "")
        resource = resource_tree.strip_instance_number(
            failure.get("op_key", "").rpartition(f"_{task}_")[0]
        )
        if task == "monitor" and failure.get("interval") == "0":
            task = "probe"
        words = [failure.get("exitstatus"), failure.get("exitreason")]
        actions.append(
            Action(resource, task, failure.get("node", ""), ": ".join(filter(None, words)))
        )
    return actions


def parse_pending(cib: Element) -> list[Action]:
    """Return the actions that have begun and not ended, from a CIB's status."""
    actions = []
    for resource in cib.iterfind("./status//lrm_resource"):
        for entry in resource.iterfind(f"lrm_rsc_op[@op-status='{PENDING}']"):
            name = resource_tree.strip_instance_number(resource.get("id", ""))
            actions.append(Action(name, entry.get("operation", ""), entry.get("on_node", "")))
    return actions


def _make_safe(line: str) -> str:
    """Return a node's line without secrets and control characters, and cut if it is long."""
    return "".join(filter(str.isprintable, redaction.redact_line(line)))[:300]
