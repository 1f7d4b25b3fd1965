"""Why a clone does not run on every node, or an address does not follow it."""

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding
from halab.lab.lab import Lab


def colocation_flaw(cib: Element, follower: str, clone: str, *, promoted: bool = False) -> str:
    """Advice for the colocation of a resource with a clone; empty if it has no obvious flaw."""
    target = f"the role `Promoted` of {clone}" if promoted else clone
    advice = f"no colocation ties {follower} to {target}: add one with the score INFINITY"
    for one in cib.iter("rsc_colocation"):
        name, pair = f"the colocation {one.get('id')}", (one.get("rsc"), one.get("with-rsc"))
        if one.find(f".//resource_ref[@id='{follower}']") is not None:
            return ""
        if pair != (follower, clone):
            continue
        if promoted and one.get("with-rsc-role") not in ("Promoted", "Master"):
            advice = f"{name} does not name {target}, so a standby satisfies it: add that role"
        elif pacemaker.parse_score(one.get("score")) != float("inf"):
            advice = f"{name} has the score {one.get('score')}: make it INFINITY, a strict rule"
        else:
            return ""
    return advice


def banned(lab: Lab, name: str) -> Finding | None:
    """Name the constraint that keeps a cloned resource off some nodes, if there is one."""
    status, cib = pacemaker.status(lab.nodes[0]), pacemaker.cib(lab.nodes[0])
    absent = [node.name for node in lab if node.name not in status.resources.get(name, ())]
    for one in cib.iter("rsc_location"):
        whole = one.get("rsc") == f"{name}Clone" and one.get("role") not in ("Promoted", "Master")
        if whole and one.get("node") in absent and one.get("score", "").startswith("-"):
            return Finding(
                f"The constraint `{one.get('id')}` keeps {name}Clone off {one.get('node')}.",
                f"remove that constraint, because every node must run {name}",
                command="crm configure show",
            )
    return None
