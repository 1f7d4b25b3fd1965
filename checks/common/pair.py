"""The cluster of chapter 14: the lab's first two nodes, and what the scheduler would do on them."""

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
from .fence_delays import fence_delay
from .problem import Problem

FILE = "/etc/corosync/corosync.conf"
ADDRESS, WEB = "ClusterIP", "WebSite"
#: Seconds by which the serving node's request may be late, and must still win.
HANDICAP = 5
#: With these values of `on-fail`, a failed resource stays down (Pacemaker Explained, operations).
NO_RECOVERY = ("ignore", "block", "stop")
FOLLOW = "only `priority-fencing-delay`, with a `priority` for the site, follows the serving node"
_ONCE = "to start alone just once, `pcs quorum` has a command that changes no setting"


def members(lab: Lab) -> tuple[Node, Node]:
    """The two nodes of the cluster. Further nodes stay empty."""
    return lab[1], lab[2]


def other(node: Node) -> Node:
    """The other member."""
    first, second = members(node.lab)
    return second if node.name == first.name else first


def page(lab: Lab) -> str | None:
    """The node whose page a client gets."""
    return ask(f"http://{lab.virtual_ip}/", 1)


def missing(lab: Lab) -> dict[str, object]:
    """What the members lack; empty if both are ready, and one of them serves the page."""
    names = tuple(node.name for node in members(lab))
    lacks: dict[str, object] = {}
    for node in members(lab):
        try:
            ready = pacemaker.status(node).ready
        except HalabError:  # its pacemaker does not answer
            ready = ()
        if ready != names:
            lacks[f"ready, as {node.name} sees it"] = ready
    if not lacks and page(lab) not in names:
        lacks["the page"] = None
    return lacks


def is_whole(lab: Lab) -> bool:
    """Whether nothing is missing, and the cluster is idle."""
    return not missing(lab) and pacemaker.idle(lab[1])


def until_whole(lab: Lab) -> None:
    """Wait until nothing is missing, and the cluster is idle."""
    eventually(
        lambda: missing(lab) or ("" if pacemaker.idle(lab[1]) else "the cluster is busy"),
        lambda seen: not seen,
        within="election",
        retry=(HalabError,),
        what="both members are ready, and one of them serves the page",
    )


def serving(lab: Lab) -> Node:
    """The member that serves the page, once both are ready."""
    until_whole(lab)
    return lab[eventually(lambda: page(lab), within="http", what="a client gets the page") or ""]


def require_wait(node: Node) -> None:
    """Raise Mismatch if a node that boots alone would fence the other one."""
    require(
        dict(corosync_conf.on_disk(node, "quorum")).get("wait_for_all", "1") != "0",
        expected="no quorum before the node has seen the other one",
        observed="corosync.conf has wait_for_all: 0",
        command="pcs quorum config",
        says=lambda: Finding(
            f"On {node.name}, corosync.conf has `wait_for_all: 0`, so after each boot alone it "
            "would fence the other node.",
            f"remove that line from {FILE} on each node that has it; {_ONCE}",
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
            f"remove it with `pcs property set no-quorum-policy=`; {_ONCE}",
            "old guides advise `ignore` for two nodes, but with `two_node` the survivor has quorum",
        ),
    )


# -- what the scheduler would do -------------------------------------------------------------------


def _running_on(node: Node, cib: Element, places: dict[str, str]) -> Element:
    """A copy of the CIB with the same rules, in which each of these resources runs on that node."""
    steered = scheduler.without_failures(cib)
    for resource, place in places.items():
        steered = scheduler.only_on(steered, resource, place)
    state = scheduler.carried_out(node, steered)
    for constraints in state.findall("./configuration/constraints"):
        constraints[:] = copy.deepcopy(cib).findall("./configuration/constraints/*")
    return state


def first_place(node: Node, cib: Element) -> str | None:
    """Where Apache would start after a restart of both nodes."""
    empty = recovery.restarted(cib)
    # Without a preference, the scheduler takes the emptier node. That must not be the second one.
    for device in stonith.devices(node):
        empty = scheduler.only_on(empty, device, node.lab[2].name)
    return scheduler.simulate(node, empty).after({}).get(WEB)


def moves_from(node: Node, cib: Element, place: str) -> bool:
    """Whether the site would leave a node while both are ready."""
    state = _running_on(node, cib, {ADDRESS: place})
    return scheduler.simulate(node, state).after({WEB: place}).get(WEB) != place


def unrecovered(graph: Element) -> dict[str, str]:
    """Resource -> `on-fail`, if a graph starts it on some node with no monitor that recovers it."""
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
    found = unrecovered(graph)

    def says(name: str) -> Finding:
        return Finding(
            f"The monitor of {name} has `on-fail={found[name]}`, so the cluster would not "
            "recover it after a failure.",
            "leave `on-fail` out, in the monitor and in the defaults for operations",
            command="cibadmin --query --scope configuration | grep on-fail",
        )

    for name in resources:
        require(
            name not in found,
            expected=f"the cluster recovers {name} when it fails",
            observed=f"its monitor has on-fail={found.get(name)}",
            command="pcs resource config; pcs resource op defaults",
            says=partial(says, name),
        )


def priority_delay(node: Node, cib: Element) -> int:
    """The seconds of `priority-fencing-delay`."""
    value = effective.options(node, cib).get("priority-fencing-delay", "0")
    return pacemaker.milliseconds(value) // 1000


def device_delays(node: Node, cib: Element) -> tuple[int, int]:
    """The seconds that the devices wait at least and at most when this node fences the other."""
    devices, target = stonith.devices(node), other(node).name
    fixed = {
        name: replace(device, params=device.params | {"pcmk_delay_max": ""})
        for name, device in devices.items()
    }
    most = fence_delay(node, cib, devices, target)
    return min(most, fence_delay(node, cib, fixed, target)), most


def head_start_problem(server: Node, cib: Element) -> str:
    """Why luck would decide a race while this node serves; empty if it would not.

    Fixed delays are left to the drill, which lets each node serve.
    """
    spare, delay = other(server), priority_delay(server, cib)
    least, most = device_delays(server, cib)
    if not delay and least == most:
        return ""
    least_of_spare, _ = device_delays(spare, cib)
    lead = delay + least_of_spare - most  # the serving node's head start at worst
    if lead <= HANDICAP:
        if least < most:
            return Problem(
                f"the device waits at random for up to {most} s, so luck may decide",
                f"remove `pcmk_delay_max` from the device; {FOLLOW}",
            )
        return Problem(
            f"a head start of {lead} s is too short for a request that is {HANDICAP} s late",
            f"raise `priority-fencing-delay`, so that the head start is well above {HANDICAP} s",
        )
    if delay and cib.find("./configuration//meta_attributes/nvpair[@name='priority']") is None:
        seen = "no resource has a priority, so neither node would wait"
        return Problem(
            seen,
            "give a resource of the site the meta attribute `priority`",
            f"run `pcs resource meta {WEB} priority=10`",
            sentence=f"`priority-fencing-delay` is set, but {seen}.",
        )
    # The spare has the highest priority that it can get if it runs all fence devices.
    devices = stonith.devices(server)
    state = _running_on(server, cib, {ADDRESS: server.name} | dict.fromkeys(devices, spare.name))
    graph = scheduler.graph(server, state, "--quorum", "true", "--node-fail", server.name)
    fences = graph.iterfind(".//crm_event[@operation='stonith']/attributes")
    if not delay or any(int(one.get("CRM_meta_priority_fencing_delay", "0")) for one in fences):
        return ""
    return (
        f"if {server.name} serves and {spare.name} runs {' and '.join(devices)}, "
        f"{spare.name} would fence {server.name} without the priority delay"
    )
