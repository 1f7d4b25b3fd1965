"""Refuse a drill before its first fault, if it could not judge the service fairly."""

import math
from collections.abc import Sequence

from halab.cluster import pacemaker
from halab.core.errors import UsageError
from halab.core.plain_values import listed
from halab.drills import drill_repair
from halab.drills.client import ClientOptions
from halab.drills.command_client import CommandClient
from halab.drills.faults import catalogue, processes
from halab.drills.heal import find_quorate_node
from halab.drills.measure import SERVICE
from halab.drills.service import Service, find_service
from halab.drills.target import PATIENCE, Target
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: How the ids of the constraints begin that `crm resource move` and `ban` leave behind.
LEFTOVERS = ("cli-prefer-", "cli-ban-")


def require_valid_limit(limit: float | None) -> None:
    """Raise UsageError unless the limit for an outage is missing, or a number of seconds."""
    if limit is not None and not (isinstance(limit, int | float) and 0 <= limit < math.inf):
        raise UsageError(
            f"the limit {limit} is no time", fix="give a number of seconds, such as 30"
        )


def prepare_service(
    lab: Lab,
    faults: Sequence[str],
    resources: Sequence[str],
    client: ClientOptions,
    process_names: Sequence[str] = (),
) -> Service:
    """Return the service that these faults will hit. Raises UsageError to refuse the drill."""
    member = find_quorate_node(lab)
    _refuse_unfinished_work(member)
    service = find_service(member, resources, client, process_names)
    is_the_courses = service.address == lab.virtual_ip and set(service.resources) <= set(SERVICE)
    for fault in faults:
        if fault in catalogue.ONLY_FOR_THE_COURSE and not is_the_courses:
            raise UsageError(f"{fault} only breaks the course's page", fix="choose another fault")
    _require_working_client(lab, service)
    if problem := drill_repair.find_problem(lab, service):
        raise UsageError(
            f"a drill needs a healthy cluster, but halab found this: {problem}",
            fix="correct that, or wait until the cluster is idle; then repeat the drill",
        )
    if process_names or set(faults) & set(catalogue.NEED_PROCESSES):
        processes.require_processes(lab.node(lab.holder(service.address) or member.name), service)
    return service


def _refuse_unfinished_work(member: Node) -> None:
    """Raise UsageError for a failure, a standby or a move, which would falsify the verdict."""
    status = pacemaker.status(member)
    if status.failures:
        raise UsageError(
            f"a drill needs a healthy cluster, but it lists a failure: {status.failures[0]}",
            fix="remove the cause of each failure in `crm_mon -1rf`, run `crm resource refresh`, "
            "and repeat the drill",
        )
    if idle := [*status.standby, *status.maintenance, *status.unmanaged]:
        message = (
            f"a drill needs the whole cluster, but {listed(idle)} is in standby or maintenance"
        )
        raise UsageError(message, fix="end that, then repeat the drill")
    for constraint in pacemaker.list_constraints(pacemaker.cib(member)):
        if constraint.get("id", "").startswith(LEFTOVERS):
            raise UsageError(
                f"a move or a ban has left the constraint {constraint['id']}",
                fix=f"run `crm_resource --clear --resource {constraint.get('rsc')}`; "
                "if you need the constraint for good, give it a name of your own",
            )


def _require_working_client(lab: Lab, service: Service) -> None:
    """Raise UsageError if the user's own client gets no good answer, even before any fault."""
    if service.client.is_default:
        return
    client = service.make_client(lab)
    reply = client.ask(PATIENCE)
    if isinstance(client, Target):
        client.refuse_redirect(reply)
        if reply.problem:
            message = f"{client.url} does not answer even now: the client gets {reply.problem}"
            raise UsageError(message, fix="check the port and the path")
    elif isinstance(client, CommandClient):
        if reply.problem:
            raise UsageError(
                f"your command fails even now: it ends with {reply.problem}",
                fix=f"try it with `halab ssh {client.node.name}`, and with N=1",
            )
        client.require_working_verify()
