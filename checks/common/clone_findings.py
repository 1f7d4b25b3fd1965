"""Findings about a clone that misses a node, or an address that does not follow it."""

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding
from halab.lab.lab import Lab

from .problem import Cause


def find_colocation_flaw(
    cib: Element, follower: str, clone: str, *, promoted: bool = False
) -> Cause | None:
    """Return what is wrong with the colocation of a resource with a clone, if that is obvious."""
    target = f"the role `Promoted` of {clone}" if promoted else clone
    flaw = Cause(f"no colocation ties {follower} to {target}", "add one with the score INFINITY")
    for rule in cib.iter("rsc_colocation"):
        name, score = f"the colocation {rule.get('id')}", rule.get("score", "0")
        if rule.find(f".//resource_ref[@id='{follower}']") is not None:
            return None  # a resource set is too varied to judge here
        if (rule.get("rsc"), rule.get("with-rsc")) != (follower, clone):
            continue
        if promoted and rule.get("with-rsc-role") not in ("Promoted", "Master"):
            step = "add that role, so that a standby no longer satisfies the colocation"
            flaw = Cause(f"{name} does not name {target}", step)
        elif pacemaker.parse_score(score) != float("inf"):
            flaw = Cause(f"{name} has the score {score}", "make it INFINITY, a strict rule")
        else:
            return None
    return flaw


def explain_ban(lab: Lab, name: str) -> Finding | None:
    """Name the constraint that keeps a cloned resource off some nodes, if there is one."""
    status, cib = pacemaker.status(lab.nodes[0]), pacemaker.cib(lab.nodes[0])
    absent = [node.name for node in lab if node.name not in status.resources.get(name, ())]
    for location in cib.iter("rsc_location"):
        is_for_promotion = location.get("role") in ("Promoted", "Master")
        is_for_clone = location.get("rsc") == f"{name}Clone" and not is_for_promotion
        if (
            is_for_clone
            and location.get("node") in absent
            and location.get("score", "").startswith("-")
        ):
            return Finding(
                f"The constraint `{location.get('id')}` keeps {name}Clone off "
                f"{location.get('node')}.",
                f"remove that constraint, because every node must run {name}",
                command="crm configure show",
            )
    return None
