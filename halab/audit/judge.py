"""The audit from its first step to its last. `halab audit` and chapter 16 both call `audit`."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from halab.audit import (
    agents,
    configuration,
    crm_text,
    fencing_findings,
    followers,
    outages,
    resource_findings,
    role_findings,
    saved_cib,
    state_findings,
)
from halab.audit.fencer import Fencer
from halab.audit.findings import Finding, sort_findings
from halab.audit.losses import Loss, run_side_by_side, simulate_losses
from halab.audit.outages import Outage
from halab.audit.repairs import name_promoted_role
from halab.audit.report import Report
from halab.audit.simulation import Refused
from halab.audit.starting_point import StartingPoint, settle
from halab.audit.table import GENERAL_NOTES, Row, Table, make_row
from halab.audit.votes import assume_votes, count_votes
from halab.audit.wording import escape_controls, join_names
from halab.cluster import effective
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError, UsageError
from halab.core.shell import Shell
from halab.core.timeouts import seconds

#: The seconds for which we look for the causes of outages. A large cluster may have hundreds.
TIME_FOR_CAUSES = 90
#: The seconds before the first line of progress, and between two.
PROGRESS_INTERVAL = 3


def audit(
    shell: Shell,
    saved: Element | crm_text.CrmText,
    *,
    has_quorum_device: bool = False,
    corosync_options: dict[str, str] | None = None,
) -> Report:
    """Judge the cluster of a saved CIB, with the tools and agents that a shell has.

    Progress goes to stderr. Raises UsageError for a CIB with which pacemaker cannot compute.
    """
    report_progress = _make_progress_printer()
    if isinstance(saved, crm_text.CrmText):
        name, saved = saved.name, crm_text.convert(shell, saved)
        saved_cib.require_auditable(saved, name)
    with explain_refusal():
        cluster = settle(shell, saved)
        if corosync_options:
            votes = count_votes(corosync_options, cluster)
        else:
            votes = assume_votes(cluster, has_quorum_device=has_quorum_device)
        losses = simulate_losses(shell, cluster, votes, report_progress)

        report_progress("reading the fence devices and the agents")
        options = effective.options(shell, cluster.cib)
        resources = effective.resources(shell, cluster.cib, cluster.members[0])
        deadline = time.monotonic() + seconds(TIME_FOR_CAUSES)
        fencer = Fencer(shell, cluster, votes, options, resources)
        gaps = fencing_findings.find_gaps(fencer, deadline)
        after_losses = [loss.running for loss in losses]
        separated, doubtful = followers.find_separated(shell, cluster, after_losses)
        findings = [
            *fencing_findings.list_findings(fencer, gaps, losses, saved),
            *state_findings.list_findings(cluster, options, votes),
            *_check_resources(shell, cluster, resources, saved),
            *(followers.make_finding(follower, saved, is_fault=True) for follower in separated),
            *(followers.make_finding(follower, saved, is_fault=False) for follower in doubtful),
        ]
        all_outages = _explain_all_outages(shell, cluster, losses, deadline, report_progress)

    elsewhere = [outage for outage in all_outages if not outage.lost and outage.is_at_other_site]
    local = [outage for outage in all_outages if outage not in elsewhere]
    findings += [outage.make_finding() for outage in local]
    down_now = [str(service) for outage in local if not outage.lost for service in outage.services]
    down_now += [
        _name_separated(follower)
        for follower in separated
        if follower.is_apart(cluster.at_rest.running)
    ]
    rows = [_judge_loss(loss, fencer, gaps, separated, local) for loss in losses]
    return Report(
        Table(rows, [*cluster.notes, votes.note, *GENERAL_NOTES]),
        sort_findings(findings),
        down_now,
        _list_not_judged(cluster, losses, elsewhere),
    )


@contextmanager
def explain_refusal() -> Iterator[None]:
    """Turn pacemaker's refusal into a UsageError. Its own words stay out: they quote values."""
    try:
        yield
    except StudentError as error:
        why = error.expected if isinstance(error, Refused) else "pacemaker refuses its resources"
        fix = "run `crm_verify -V -x FILE` and `crm_simulate -S -x FILE` on its own cluster"
        raise UsageError(f"cannot simulate this CIB: {escape_controls(why)}", fix=fix) from None


def _check_resources(
    shell: Shell, cluster: StartingPoint, resources: dict[str, effective.Resource], saved: Element
) -> list[Finding]:
    """Return the findings on the parameters, monitors and roles of each resource."""
    primitives = configuration.list_primitives(cluster.cib)
    all_metadata = agents.read_metadata(shell, set(map(configuration.get_agent, primitives)))
    promoted_role = name_promoted_role(saved)
    findings: list[Finding] = []
    lacking_clone = set()
    for primitive in primitives:
        name = primitive.get("id", "")
        if name not in resources:  # the scheduler would not start it on its own
            continue
        resource, metadata = resources[name], all_metadata.get(resources[name].agent)
        if metadata:
            findings += resource_findings.check_parameters(primitive, resource, metadata)
        on_roles = role_findings.check_promotable(primitive, resource, metadata, saved)
        findings += [on_roles] if on_roles else []
        if on_roles and on_roles.is_fault:  # its monitors and constraints are for the missing roles
            lacking_clone.add(name)
        else:
            findings += resource_findings.check_monitors(
                primitive, resource, metadata, promoted_role
            )
    return findings + list(role_findings.check_constraints(cluster.cib, lacking_clone))


def _explain_all_outages(
    shell: Shell,
    cluster: StartingPoint,
    losses: list[Loss],
    deadline: float,
    report_progress: Callable[[str], None],
) -> list[Outage]:
    """Return the outages before any loss, and those that each loss causes even with fencing."""

    def explain(loss: Loss | None) -> list[Outage]:
        if loss is None:
            down = outages.list_down_now(cluster)
            return outages.explain_outages(shell, cluster, cluster.at_rest, down, deadline)
        if not loss.transitions:
            return [outages.make_last_node_outage(loss)] if loss.describe().down else []
        state, down = loss.transitions[-1], loss.describe().down
        if down:
            report_progress(f"looking for the causes of the outages after the loss of {loss.node}")
        return outages.explain_outages(shell, cluster, state, down, deadline, loss.node)

    return [outage for found in run_side_by_side(explain, [None, *losses]) for outage in found]


def _judge_loss(
    loss: Loss,
    fencer: Fencer,
    gaps: dict[str, fencing_findings.FencingGap],
    separated: list[followers.Follower],
    all_outages: list[Outage],
) -> Row:
    """Return the row for a loss, with each reason why the cluster does not survive it."""
    row = make_row(loss)
    if not fencer.is_enabled:
        row.reasons.append("fencing is off")
    elif loss.node in gaps:
        effects = loss.describe_without_fencing()
        title = f"{loss.node} (it stays unclean, because no device can fence it)"
        row = Row(loss.node, title, [], effects.moves, effects.restarts, effects.stays_down)
        row.reasons.append(f"no device can fence {loss.node}: {gaps[loss.node].reason}")
    elif loss.stays_unclean and not row.stays_down:
        row.reasons.append("the cluster does not fence it, and then recovers nothing any more")
    own_outages = [outage for outage in all_outages if outage.lost == loss.node]
    for outage in own_outages:
        concerned = f" ({outage.names})" if len(own_outages) > 1 else ""
        row.reasons.append(outage.cause.text + concerned)
    for follower in separated:
        if follower.is_apart(loss.running) and not (fencer.is_enabled and loss.node in gaps):
            row.stays_down.append(_name_separated(follower))
            row.reasons.append(f"{follower.name} does not follow the primary")
    return row


def _name_separated(follower: followers.Follower) -> str:
    return f"{follower.name} (not on the primary's node)"


def _list_not_judged(
    cluster: StartingPoint, losses: list[Loss], elsewhere: list[Outage]
) -> list[str]:
    """Name what the audit cannot judge, each with its reason."""
    not_judged = list(cluster.not_judged)
    if stopped := outages.list_stopped(cluster):
        not_judged.append(f"{join_names(stopped)}, which somebody has stopped with target-role")
    for outage in elsewhere:
        not_judged.append(f"{outage.names}, because {outage.cause.text}")
    if not losses:
        not_judged.append("any loss, because each node is offline or unclean")
    for loss in losses:
        if loss.transitions and not loss.transitions[-1].is_at_rest:
            not_judged.append(f"the loss of {loss.node}, after which the cluster finds no rest")
    resources = cluster.at_rest.status.iterfind("resources//resource")
    if all(resource.get("resource_agent", "").startswith("stonith") for resource in resources):
        not_judged.append("any failover, because the cluster has no service")
    return not_judged


def _make_progress_printer() -> Callable[[str], None]:
    """Return a function that prints the current step, but only while the audit takes long."""
    last_line = time.monotonic()

    def print_step(step: str) -> None:
        nonlocal last_line
        if time.monotonic() - last_line >= PROGRESS_INTERVAL:
            last_line = time.monotonic()
            print(f"{escape_controls(step)} …", file=sys.stderr, flush=True)

    return print_step
