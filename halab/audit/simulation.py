"""Run crm_simulate(8) once on a CIB, and read what the cluster looks like afterwards.

The audit and the grading of chapter 16's puzzles both use this.
"""

import re
import shlex
import time
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from lxml import etree

from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.command import Result
from halab.core.errors import LabError, StudentError
from halab.core.shell import Shell
from halab.core.timeouts import seconds

#: Carries a transition out in the file itself, so the next event finds its result.
SIMULATE = "crm_simulate --simulate --in-place --xml-file $CIB_file"
STATUS = "crm_mon --output-as xml --inactive --exclude all --include nodes,resources"
#: Separates the three XML documents that `SCRIPT` prints.
BORDER = "<!-- next document -->"
#: A CIB has passwords, so all copies lie in one private folder, and a crash leaves no core file.
#: crm_mon reports the result, because the XML of crm_simulate 3.0.0 ends after an injected event.
SCRIPT = """set -e; ulimit -c 0; folder=$(mktemp -d); cd $folder
trap 'rm -rf $folder' EXIT; trap 'exit 1' HUP PIPE TERM
export CIB_file=cib.xml CIB_shadow_dir=$folder TMPDIR=$folder TZ=UTC; cat > cib.xml
({change}) >&2
timeout {limit} {simulate} --save-graph graph.xml --quiet >&2
{status}
for file in graph.xml cib.xml; do echo '{border}'; cat $file; done"""
#: A primitive's score. The XML that would have it is incomplete, so this reads the text.
SCORE = re.compile(
    r"(?m)^(?:\w*(?:primitive|native)\w*: )?(\S+) (allocation|promotion) score on (\w+): (\S+)$"
)
#: Seconds for one run. A grade must not depend on `timeout_scale`, so only the audit scales it.
LIMIT = 60
#: The exit status of timeout(1).
TOO_SLOW = 124
#: Exit status of timeout(1) or of pacemaker (crm_error(8)) -> its cause.
REFUSALS = {
    78: "its configuration does not fit a schema of this pacemaker",
    TOO_SLOW: "the scheduler needs too long for it",
}
#: A cluster may need several transitions, as with a bundle. Some never come to rest.
MOST_TRANSITIONS = 5
#: The operations that change where a resource runs, or in which role.
CHANGES = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from")
#: What the controller records after an unfencing (pacemaker, daemons/controld/controld_fencing.c):
#: a node attribute -> the attribute of the action that has its value.
DIGESTS = {"#digests-all": "CRM_meta_digests_all", "#digests-secure": "CRM_meta_digests_secure"}


class Refused(StudentError):
    """Pacemaker cannot compute with a CIB. Its own messages stay out, since they quote values."""

    #: The exit status of the command that failed, if one did.
    status: int | None = None


class Instance(NamedTuple):
    """A primitive that runs on a node."""

    resource: str
    node: str
    promoted: bool


@dataclass(frozen=True)
class Outcome:
    """The status after a transition, its graph, and the CIB after it."""

    status: Element
    graph: Element
    cib: Element

    def nodes(self, state: str) -> list[Element]:
        """Return the nodes that are `online`, `unclean`, or in `standby`."""
        return self.status.findall(f"nodes/node[@{state}='true']")

    def guests(self, host: str) -> set[str]:
        """Return the guest nodes, such as a bundle's replicas, that run on this node."""
        resource_ids = set()
        for resource in self.status.iterfind("resources//resource"):
            if host in [node.get("name") for node in resource.iterfind("node")]:
                resource_ids.add(resource.get("id"))
        nodes = self.status.iterfind("nodes/node[@id_as_resource]")
        return {
            node.get("name", "") for node in nodes if node.get("id_as_resource") in resource_ids
        }

    @cached_property
    def devices(self) -> set[str]:
        """The names of the fence devices."""
        resources = self.status.iterfind("resources//resource")
        return {
            name_of(resource)
            for resource in resources
            if resource.get("resource_agent", "").startswith("stonith")
        }

    @cached_property
    def running(self) -> list[Instance]:
        """What runs afterwards. The status still lists what ran on a node that nobody fenced."""
        lost = {node.get("name") for node in self.nodes("unclean")}
        instances = []
        for resource in self.status.iterfind("resources//resource[@active='true']"):
            for node in resource.iterfind("node"):
                if node.get("name") not in lost and resource.get("failed") != "true":
                    promoted = resource.get("role") in ("Promoted", "Master")
                    instances.append(Instance(name_of(resource), node.get("name", ""), promoted))
        return sorted(instances)

    @property
    def transition(self) -> scheduler.Transition:
        return scheduler.read_graph(self.graph)

    @property
    def stopped(self) -> set[tuple[str, str]]:
        """(resource, node) for each stop on the way."""
        return {(name, node) for name, task, node in list_changes(self.graph) if task == "stop"}

    @property
    def is_at_rest(self) -> bool:
        """True if the transition had nothing to start, stop, promote or fence."""
        return not list_changes(self.graph) and not self.fenced

    @cached_property
    def fenced(self) -> set[str]:
        """The names of the nodes that the transition fences."""
        actions = self.graph.iterfind("synapse/action_set/*[@operation]")
        return {action.get("on_node", "") for action in actions if _is_fence(action)}


def list_changes(graph: Element) -> list[scheduler.Operation]:
    """Return the operations of a graph that change where a resource runs, or in which role."""
    changes = []
    for action in graph.iterfind("synapse/action_set/rsc_op"):
        task, primitive = action.get("operation", ""), action.find("primitive")
        if task in CHANGES and primitive is not None:
            changes.append(scheduler.Operation(name_of(primitive), task, action.get("on_node", "")))
    return changes


def name_of(resource: Element) -> str:
    """Return the name that a clone's instances share, or the same parts of a bundle's replicas."""
    name = resource.get("id", "").partition(":")[0]
    for bundle in resource.iterancestors("bundle"):
        if name.startswith(f"{bundle.get('id')}-"):
            # A replica's part ends with its number, or with its address after `-ip-`.
            return re.sub(r"-([0-9]+|(?<=-ip-).*)$", "", name)
    return name


def _is_fence(action: Element) -> bool:
    """Tell whether an action of a graph fences a node. For a guest node, it is a pseudo event."""
    is_unfencing = action.find("attributes[@CRM_meta_stonith_action='on']") is not None
    return action.get("operation", "").startswith("stonith") and not is_unfencing


def simulate_scores(
    shell: Shell, cib: Element, options: str, change: str
) -> dict[str, dict[str, str]]:
    """Return resource -> node -> its last score in a transition. Raises as `simulate` does."""
    scores: dict[str, dict[str, str]] = {}
    result = _run(shell, cib, f"{options} --show-scores", change)
    for name, kind, node, score in SCORE.findall(result.stderr):
        row = name if kind == "allocation" else f"the promotion of {name}"
        scores.setdefault(row, {})[node] = score
    return scores


def _run(shell: Shell, cib: Element, options: str, change: str, limit: float = LIMIT) -> Result:
    script = SCRIPT.format(
        change=change or "true",
        limit=f"{limit:g}",
        simulate=f"{SIMULATE} {options}",
        status=STATUS,
        border=BORDER,
    )
    result = shell.run("sh -c %s", script, input=etree.tostring(cib), timeout=2 * limit)
    if result.status in (126, 127):  # the shell cannot run or find a command
        raise LabError(f"crm_simulate does not run on {shell.name}", fix="halab status")
    if "invalid transition" in result.stderr:  # some of its actions wait for each other
        plan = scheduler.compute_graph(shell, cib, *shlex.split(options))
        names = sorted(
            {name_of(primitive) for primitive in plan.iterfind("synapse/action_set//primitive")}
        )
        raise Refused(f"pacemaker cannot finish its own plan for {', '.join(names)}")
    if not result.ok:
        cause = REFUSALS.get(result.status, f"pacemaker ends with exit status {result.status}")
        refusal = Refused(cause)
        refusal.status = result.status
        raise refusal
    return result


def simulate(
    shell: Shell, cib: Element, options: str = "", change: str = "", limit: float = LIMIT
) -> Outcome:
    """Run the command `change` on a copy of the CIB, then one transition with these options.

    Both are shell text. Raises Refused, LabError.
    """
    result = _run(shell, cib, options, change, limit)
    status, graph, new_cib = (text.strip() for text in result.stdout.split(BORDER))
    outcome = Outcome(
        pacemaker.parse_result(status),
        pacemaker.parse(graph, "transition_graph"),
        pacemaker.parse(new_cib, "cib"),
    )
    _record_unfencing(outcome)
    _record_agents(outcome)
    return outcome


def simulate_until_rest(shell: Shell, cib: Element, options: str = "") -> list[Outcome]:
    """Run one transition with these options, and those that follow from it.

    The last outcome is at rest, unless the cluster never comes to rest. Raises as `simulate` does.
    """
    outcomes: list[Outcome] = []
    for _ in range(MOST_TRANSITIONS):
        outcome = simulate(shell, cib, options, limit=seconds(2 * LIMIT))
        _record_fencing(outcome)
        outcomes.append(outcome)
        if outcome.is_at_rest:
            break
        cib, options = outcome.cib, ""
    return outcomes


def read_state(shell: Shell, cib: Element) -> Outcome:
    """Return the cluster as the CIB has it, before any transition. Raises StudentError."""
    script = (
        "ulimit -c 0; export CIB_file=$(mktemp); trap 'rm -f $CIB_file' EXIT; "
        f"trap 'exit 1' HUP PIPE TERM; cat > $CIB_file; {STATUS}"
    )
    result = shell.run("sh -c %s", script, input=etree.tostring(cib), timeout=LIMIT)
    return Outcome(pacemaker.parse_result(result.stdout), etree.Element("transition_graph"), cib)


def _record_fencing(outcome: Outcome) -> None:
    """Record each fencing in the CIB, as the controller would.

    crm_simulate leaves this out, so it would fence a remote node or a guest again and again.
    """
    now = outcome.cib.get("execution-date", str(int(time.time())))
    for state in outcome.cib.iterfind("status/node_state"):
        if state.get("uname") in outcome.fenced:
            state.set("node_fenced", now)
            etree.strip_elements(state, "lrm")


def _record_unfencing(outcome: Outcome) -> None:
    """Record each unfencing in the CIB, as the controller would.

    crm_simulate leaves this out, so each later transition would unfence and restart everything.
    """
    for action in outcome.graph.iterfind(".//attributes[@CRM_meta_stonith_action='on']"):
        values = {name: action.get(key, "") for name, key in DIGESTS.items()}
        values["#node-unfenced"] = "1"  # a time; only 0 means "not yet"
        for state in outcome.cib.iterfind("status/node_state"):
            if state.get("uname") == action.get("CRM_meta_on_node"):
                set_transient_attributes(state, values)


def _record_agents(outcome: Outcome) -> None:
    """Record in the history the agent with which each resource has started.

    crm_simulate keeps a replaced agent there, so each later transition would restart the resource.
    """
    started = {}
    for start in outcome.graph.iterfind("synapse/action_set/rsc_op[@operation='start']"):
        for agent in start.iterfind("primitive"):
            started[start.get("on_node"), agent.get("id")] = agent
    for state in outcome.cib.iterfind("status/node_state"):
        for history in state.iterfind(".//lrm_resource"):
            current = started.get((state.get("uname"), history.get("id")), history)
            for key in ("class", "provider", "type"):
                if value := current.get(key):
                    history.set(key, value)


def set_transient_attributes(state: Element, values: dict[str, str]) -> None:
    """Set transient attributes of the node with this `node_state`."""
    node, parent = state.get("id", ""), state
    for tag, name in (("transient_attributes", node), ("instance_attributes", f"status-{node}")):
        existing = parent.find(tag)
        parent = etree.SubElement(parent, tag, id=name) if existing is None else existing
    for name, value in values.items():
        for pair in parent.findall(f"nvpair[@name='{name}']"):
            parent.remove(pair)
        etree.SubElement(
            parent, "nvpair", id=f"status-{node}-{name.lstrip('#')}", name=name, value=value
        )
