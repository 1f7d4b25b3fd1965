"""The two-node cluster of chapters 14 and 15: its members, and who would win a fence race.

In a fence race, two nodes that have lost each other both ask for the other to be fenced. The server
is the member that has the web site, and the spare is the other one.
"""

import copy
from dataclasses import replace
from functools import partial

from halab.access.http import ask
from halab.cluster import effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import HalabError
from halab.core.timeouts import eventually
from halab.grading.expect import Finding, require
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import corosync_conf, recovery, stonith, survivor
from .fence_delays import compute_fence_delay
from .problem import Problem

FILE = "/etc/corosync/corosync.conf"
ADDRESS, WEB = "ClusterIP", "WebSite"
#: The serving node must win a fence race even if its request is this many seconds late.
HANDICAP = 5
#: With these values of `on-fail`, a failed resource stays down (Pacemaker Explained, operations).
NO_RECOVERY = ("ignore", "block", "stop")
USE_PRIORITY_DELAY = (
    "only `priority-fencing-delay`, with a `priority` for the site, follows the serving node"
)
_START_ALONE_ONCE = "to start alone just once, `pcs quorum` has a command that changes no setting"


def members(lab: Lab) -> tuple[Node, Node]:
    """Return the two nodes of the cluster. Further nodes stay empty."""
    return lab[1], lab[2]


def get_peer(node: Node) -> Node:
    """Return the member that is not this node."""
    first, second = members(node.lab)
    return second if node.name == first.name else first


def fetch_page(lab: Lab) -> str | None:
    """Return the name of the node whose page a client gets; None without a page."""
    return ask(f"http://{lab.virtual_ip}/", 1)


def missing(lab: Lab) -> dict[str, object]:
    """Return what the members lack; empty if both are ready, and one serves the page."""
    names = tuple(node.name for node in members(lab))
    lacks: dict[str, object] = {}
    for node in members(lab):
        try:
            ready = pacemaker.status(node).ready
        except HalabError:  # its pacemaker does not answer
            ready = ()
        if ready != names:
            lacks[f"ready, as {node.name} sees it"] = ready
    if not lacks and fetch_page(lab) not in names:
        lacks["the page"] = None
    return lacks


def is_whole(lab: Lab) -> bool:
    """Tell whether nothing is missing, and the cluster is idle."""
    return not missing(lab) and pacemaker.idle(lab[1])


def wait_until_whole(lab: Lab) -> None:
    """Wait until nothing is missing, and the cluster is idle."""
    eventually(
        lambda: missing(lab) or ("" if pacemaker.idle(lab[1]) else "the cluster is busy"),
        lambda lack: not lack,
        within="election",
        retry=(HalabError,),
        what="both members are ready, and one of them serves the page",
    )


def wait_for_server(lab: Lab) -> Node:
    """Wait until both members are ready, and return the one that serves the page."""
    wait_until_whole(lab)
    return lab[
        eventually(lambda: fetch_page(lab), within="http", what="a client gets the page") or ""
    ]


def require_wait_for_peer(node: Node) -> None:
    """Raise Mismatch if a node that boots alone would fence the other one."""
    require(
        dict(corosync_conf.read_section(node, "quorum")).get("wait_for_all", "1") != "0",
        expected="no quorum before the node has seen the other one",
        observed="corosync.conf has wait_for_all: 0",
        command="pcs quorum config",
        says=lambda: Finding(
            f"On {node.name}, corosync.conf has `wait_for_all: 0`, so after each boot alone it "
            "would fence the other node.",
            f"remove that line from {FILE} on each node that has it; {_START_ALONE_ONCE}",
            command=f"grep wait_for_all {FILE}",
        ),
    )
    require(
        not survivor.ignores_quorum(node),
        expected="a node without quorum neither serves nor fences",
        observed="the cluster has the property no-quorum-policy=ignore",
        command="pcs property config",
        says=lambda: Finding(
            "The cluster has the property `no-quorum-policy=ignore`, so a node that boots alone "
            "would fence the other one instead of waiting.",
            f"remove it with `pcs property set no-quorum-policy=`; {_START_ALONE_ONCE}",
            "old guides advise `ignore` for two nodes, but with `two_node` the survivor has quorum",
        ),
    )


# -- what the scheduler would do -------------------------------------------------------------------


def _place_resources(node: Node, cib: Element, places: dict[str, str]) -> Element:
    """Return a copy of the CIB in which each resource of `places` runs on the given node.

    Temporary constraints move the resources there, and the student's own then replace them.
    """
    steered = scheduler.copy_without_failures(cib)
    for resource, place in places.items():
        steered = scheduler.only_on(steered, resource, place)
    state = scheduler.apply_transition(node, steered)
    for constraints in state.findall("./configuration/constraints"):
        constraints[:] = copy.deepcopy(cib).findall("./configuration/constraints/*")
    return state


def simulate_first_place(node: Node, cib: Element) -> str | None:
    """Return the node where Apache would start after a restart of both nodes."""
    empty = recovery.copy_after_restart(cib)
    # Without a preference, the scheduler takes the emptier node. That must not be the second one.
    for device in stonith.read_devices(node):
        empty = scheduler.only_on(empty, device, node.lab[2].name)
    return scheduler.simulate(node, empty).after({}).get(WEB)


def would_leave(node: Node, cib: Element, place: str) -> bool:
    """Tell whether the site would leave the node `place` while both members are ready."""
    state = _place_resources(node, cib, {ADDRESS: place})
    return scheduler.simulate(node, state).after({WEB: place}).get(WEB) != place


def find_unrecovered(graph: Element) -> dict[str, str]:
    """Return resource -> `on-fail`, for those that a graph starts with no recovering monitor."""
    # (resource, node) -> the `on-fail` of each recurring monitor there
    policies: dict[tuple[str, str], list[str]] = {}
    for action in graph.iterfind("./synapse/action_set/rsc_op[@operation='monitor']"):
        primitive, values = action.find("primitive"), action.find("attributes")
        if primitive is None or values is None or values.get("CRM_meta_interval", "0") == "0":
            continue
        key = primitive.get("id", ""), action.get("on_node", "")
        policies.setdefault(key, []).append(values.get("CRM_meta_on_fail", "").lower())
    return {
        resource: on_fail[0]
        for (resource, _node), on_fail in policies.items()
        if all(policy in NO_RECOVERY for policy in on_fail)
    }


def require_recovery(graph: Element, *resources: str) -> None:
    """Raise Mismatch if one of these resources, which a graph starts, would stay failed."""
    on_fail = find_unrecovered(graph)

    def explain(name: str) -> Finding:
        return Finding(
            f"The monitor of {name} has `on-fail={on_fail[name]}`, so the cluster would not "
            "recover it after a failure.",
            "leave `on-fail` out, in the monitor and in the defaults for operations",
            command="cibadmin --query --scope configuration | grep on-fail",
        )

    for name in resources:
        require(
            name not in on_fail,
            expected=f"the cluster recovers {name} when it fails",
            observed=f"its monitor has on-fail={on_fail.get(name)}",
            command="pcs resource config; pcs resource op defaults",
            says=partial(explain, name),
        )


def read_priority_delay(node: Node, cib: Element) -> int:
    """Return the seconds of `priority-fencing-delay`."""
    value = effective.options(node, cib).get("priority-fencing-delay", "0")
    return pacemaker.parse_duration(value) // 1000


def compute_device_delays(node: Node, cib: Element) -> tuple[int, int]:
    """Return the least and the most seconds that devices wait when this node fences its peer.

    The two differ only if `pcmk_delay_max` makes the delay random.
    """
    devices, target = stonith.read_devices(node), get_peer(node).name
    without_random_delay = {
        name: replace(device, params=device.params | {"pcmk_delay_max": ""})
        for name, device in devices.items()
    }
    most = compute_fence_delay(node, cib, devices, target)
    return min(most, compute_fence_delay(node, cib, without_random_delay, target)), most


def find_head_start_problem(server: Node, cib: Element) -> str:
    """Return why luck would decide a fence race while this node serves; empty if it would not.

    The server's head start is how much longer the spare waits before it fences. At worst, that is
    the priority delay plus the spare's shortest device delay, minus the server's longest one. It
    must exceed `HANDICAP`. Fixed device delays alone are left to the drill, which lets each node
    serve.
    """
    spare, priority_delay = get_peer(server), read_priority_delay(server, cib)
    least, most = compute_device_delays(server, cib)
    if not priority_delay and least == most:
        return ""
    least_of_spare, _ = compute_device_delays(spare, cib)
    head_start = priority_delay + least_of_spare - most  # the serving node's head start at worst
    if head_start <= HANDICAP:
        if least < most:
            return Problem(
                f"the device waits at random for up to {most} s, so luck may decide",
                f"remove `pcmk_delay_max` from the device; {USE_PRIORITY_DELAY}",
            )
        return Problem(
            f"a head start of {head_start} s is too short for a request that is {HANDICAP} s late",
            f"raise `priority-fencing-delay`, so that the head start is well above {HANDICAP} s",
        )
    if (
        priority_delay
        and cib.find("./configuration//meta_attributes/nvpair[@name='priority']") is None
    ):
        observed = "no resource has a priority, so neither node would wait"
        return Problem(
            observed,
            "give a resource of the site the meta attribute `priority`",
            f"run `pcs resource meta {WEB} priority=10`",
            sentence=f"`priority-fencing-delay` is set, but {observed}.",
        )
    # The spare has the highest priority that it can get if it runs all fence devices.
    devices = stonith.read_devices(server)
    state = _place_resources(
        server, cib, {ADDRESS: server.name} | dict.fromkeys(devices, spare.name)
    )
    graph = scheduler.compute_graph(server, state, "--quorum", "true", "--node-fail", server.name)
    # In this simulation the spare fences the server. That action must carry the priority delay.
    fences = graph.iterfind(".//crm_event[@operation='stonith']/attributes")
    if not priority_delay or any(
        int(fence.get("CRM_meta_priority_fencing_delay", "0")) for fence in fences
    ):
        return ""
    return (
        f"if {server.name} serves and {spare.name} runs {' and '.join(devices)}, "
        f"{spare.name} would fence {server.name} without the priority delay"
    )
