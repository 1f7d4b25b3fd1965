"""Check a cluster with `symmetric-cluster=false`, which runs a resource only where allowed."""

from halab.cluster import scheduler
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, listed, require
from halab.lab.lab import Lab


def require_every_node(lab: Lab, cib: Element, resource: str) -> None:
    """Raise Mismatch unless the scheduler considers every node for this resource."""
    considered = {node for node, _ in scheduler.compute_scores(lab.nodes[0], cib, [resource])}
    unplaced = scheduler.compute_scores(
        lab.nodes[0], scheduler.copy_without_locations(cib), [resource]
    )
    left_out = sorted({node for node, _ in unplaced} - considered)
    require(
        not left_out,
        expected=f"{resource} may run on every node",
        observed=f"it may not run on {listed(left_out)}" if left_out else "",
        command="crm configure show type:property type:location",
        says=lambda: Finding(
            f"The cluster has `symmetric-cluster=false`, and no location constraint lets "
            f"{resource} run on {listed(left_out)}.",
            "delete that property, so that every resource may run on every node",
            "`crm_attribute --name symmetric-cluster --delete`",
        ),
    )
