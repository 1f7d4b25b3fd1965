"""Find the services that are down now or after a loss, and the cause of each."""

import re
from collections import defaultdict
from copy import deepcopy
from dataclasses import dataclass

from halab.audit import configuration
from halab.audit.causes import Cause, CauseFinder
from halab.audit.findings import Finding
from halab.audit.losses import Loss, Service
from halab.audit.obstacles import Obstacle, list_obstacles, raise_promotion_score
from halab.audit.simulation import Outcome, list_changes, name_of
from halab.audit.starting_point import StartingPoint
from halab.audit.wording import join_names
from halab.cluster import scheduler
from halab.cluster.pacemaker import Element
from halab.core.shell import Shell

#: A bundle's container or address in a graph. The audit names those of all replicas as one.
BUNDLE_PART = re.compile(r"(.*-(?:docker|podman|ip))-[0-9a-fA-F._]+")


@dataclass(frozen=True)
class Outage:
    """Services that are down for the same cause, now or after the loss of the node `lost`."""

    services: list[Service]
    cause: Cause
    lost: str = ""

    @property
    def names(self) -> str:
        return join_names(map(str, self.services))

    @property
    def is_at_other_site(self) -> bool:
        """True if the services only wait for a ticket, with which another site may run them."""
        return {obstacle.kind for obstacle in self.cause.obstacles} == {"ticket"}

    def make_finding(self) -> Finding:
        ending = "s" if len(self.services) == 1 else ""
        kind, problem = "runs-nowhere", f"{self.names} should run, but run{ending} nowhere"
        if self.lost:
            kind, problem = "stays-down", f"{self.names} stay{ending} down if we lose {self.lost}"
        if self.services[0].promoted:  # these words begin with "the", and not with a name
            problem = problem[0].upper() + problem[1:]
        return Finding(
            kind,
            ", ".join(dict.fromkeys(service.resource for service in self.services)),
            f"{problem}, because {self.cause.text}",
            self.cause.advice,
            self.cause.repair,
        )


def list_stopped(cluster: StartingPoint) -> list[str]:
    """Return the services that do not run because their target role is Stopped."""
    running = {instance.resource for instance in cluster.at_rest.running}
    stopped = set()
    for resource in cluster.at_rest.status.iterfind("resources//resource"):
        # crm_mon shows the target role in force, also if a group or a clone has set it.
        if resource.get("target_role", "").lower() == "stopped":
            stopped.add(name_of(resource))
    return sorted(stopped - running - cluster.at_rest.devices)


def list_down_now(cluster: StartingPoint) -> list[Service]:
    """Return the services and promoted roles that should run, but do not."""
    running = {instance.resource for instance in cluster.at_rest.running}
    promoted = {instance.resource for instance in cluster.at_rest.running if instance.promoted}
    excused = cluster.at_rest.devices | set(list_stopped(cluster))
    down = []
    for resource in cluster.at_rest.cib.iterfind("configuration/resources//*"):
        name = resource.get("id", "")
        if resource.tag == "bundle" and resource.find("primitive") is None:
            # Its containers are the service. pacemaker names them after the bundle and its engine.
            name += "-" + next(part.tag for part in resource if part.get("image"))
        elif resource.tag != "primitive":
            continue
        if name in excused:
            continue
        if name not in running:
            down.append(Service(name))
        elif (
            resource.tag == "primitive"
            and configuration.is_promotable(resource)
            and name not in promoted
        ):
            down.append(Service(name, promoted=True))
    return down


def make_last_node_outage(loss: Loss) -> Outage:
    """Return the outage after the loss of the only cluster node that is online."""
    obstacle = Obstacle("node state", "no other cluster node is online", "Start or add one.")
    return Outage(loss.describe().down, Cause(((obstacle,),)), loss.node)


def explain_outages(
    shell: Shell,
    cluster: StartingPoint,
    state: Outcome,
    down: list[Service],
    deadline: float,
    lost: str = "",
) -> list[Outage]:
    """Find why these services are down in a simulated state, and group them by their cause."""

    def list_recovered(changed: Element) -> set[Service]:
        recovered = set()
        for resource, task, _ in list_changes(scheduler.compute_graph(shell, changed)):
            if task in ("start", "promote"):
                recovered.add(Service(resource, promoted=task == "promote"))
                if part := BUNDLE_PART.fullmatch(resource):
                    recovered.add(Service(part[1]))
        return recovered

    if not down:
        return []
    # Where an instance does not run, its missing score is an effect and no cause.
    cib, places = deepcopy(state.cib), {(item.resource, item.node) for item in state.running}
    for primitive in filter(configuration.is_promotable, configuration.list_primitives(cib)):
        for node in cluster.list_survivors(lost):
            if (primitive.get("id"), node) not in places:
                raise_promotion_score(cib, node, f"master-{primitive.get('id')}")
    finder = CauseFinder(cib, list_obstacles(cluster, cib, lost), list_recovered, deadline)
    by_cause = defaultdict(list)
    unclean = join_names(node.get("name", "") for node in state.nodes("unclean"))
    for service in down:
        cause = finder.find(service.resource, [service])
        if unclean and not cause.cures:
            cause = Cause(fallback=f"the cluster does not fence {unclean}, and recovers nothing")
        by_cause[cause].append(service)
    return [Outage(services, cause, lost) for cause, services in by_cause.items()]
