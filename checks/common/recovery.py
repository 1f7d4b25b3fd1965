"""Whether the cluster would keep a resource running, according to pacemaker's scheduler."""

import copy
import shlex
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import product

from halab.cluster import causes, effective, pacemaker, scheduler
from halab.cluster.errors import Unobserved
from halab.cluster.pacemaker import Element
from halab.core import answers
from halab.core.errors import HalabError
from halab.grading.expect import Finding, holder_names, require
from halab.lab.lab import Lab
from halab.lab.node import Node

from .definition_findings import blamed

#: A start or stop that may take only so long (ms) fails although it is done. Apache's agent sleeps
#: for a second before it looks again.
HASTY = 1000
#: The agents that set node attributes.
SETTERS = "configuration/resources//*[@provider='pacemaker' or @type='ethmonitor']"
#: Pacemaker's own node attributes, which no resource sets again after a restart.
FORGOTTEN = ("fail-count-", "last-failure-", "standby", "maintenance", "shutdown")


def restarted(cib: Element, further: bool = False) -> Element:
    """The CIB after a restart of all nodes, once agents such as ping have set their attributes.

    With `further`, the cluster has a resource whose agent may set some, whatever its name is.
    """
    changed = scheduler.all_restarted(cib)
    if not further and not cib.xpath(SETTERS):
        return changed  # whoever has set an attribute by hand will not do it after a boot
    for attributes in cib.findall("./status/*/transient_attributes"):
        kept = copy.deepcopy(attributes)
        for pair in kept.findall(".//nvpair"):
            if pair.get("name", "").startswith(FORGOTTEN):
                scheduler.remove(pair)
        for state in changed.findall(f"./status/node_state[@id='{attributes.get('id')}']"):
            state.append(kept)
    return changed


def failure_of(lab: Lab, cib: Element, resource: str) -> list[str]:
    """Options for `crm_simulate`: every monitor finds the resource stopped on the holder.

    7 is OCF_NOT_RUNNING. Raises Unobserved if the resource has no monitor.
    """
    place = holder_names(lab)[0]
    known = effective.resources(lab.nodes[0], cib, place).get(resource)
    monitors = known.monitors if known else ()
    if not monitors:
        seen = "no monitor while it runs" if known else "no such resource"
        raise Unobserved(f"{resource} has a monitor that notices a failure", seen)
    options = []
    for monitor in monitors:
        options += ["--op-inject", f"{resource}_monitor_{monitor.interval}@{place}=7"]
    return options


@dataclass(frozen=True)
class Case:
    """Something that may happen to a resource, and what the cluster must do then.

    `when`: what happens. `command`: how to see it. `works`: whether the cluster would do the right
    thing with a CIB.
    """

    when: str
    command: str
    works: Callable[[Element], bool]


def _recoveries(node: Node, cib: Element, resource: str) -> list[Case]:
    """The cases in which the cluster must start a resource again.

    Every node must be able to run it, as far as the configuration decides. Other checks find
    location constraints and unmanaged resources, so these play no part here.
    """
    lab, status = node.lab, pacemaker.status(node)
    home = status.places.get(resource) or ""

    def free(cib: Element) -> Element:
        return scheduler.managed(scheduler.unplaced(cib))

    def starts(options: list[str], cib: Element) -> bool:
        started = scheduler.simulate(node, cib, *options).operations
        return (resource, "start") in [(op.resource, op.task) for op in started]

    def starts_at(at: str, cib: Element) -> bool:
        return starts([f"--set-datetime={at}"], scheduler.never_started(cib, resource))

    def moved(cib: Element) -> bool:
        leaving = scheduler.shutting_down(free(cib), home)
        return scheduler.simulate(node, leaving).after(status.places).get(resource) is not None

    def runs_on(name: str, options: list[str], cib: Element) -> bool:
        transition = scheduler.simulate(node, free(cib), *options)
        return transition.after(status.places).get(resource) == name

    simulate = "crm_simulate --live-check --run"
    failure = failure_of(lab, cib, resource)
    cases = []
    failed_start = ["--op-inject", f"{resource}_start_0@{home}=1"]  # 1 is OCF_ERR_GENERIC
    injections = {"after it has failed": failure, "after its start has failed": failed_start}
    for when, options in injections.items():
        command = f"{simulate} {shlex.join(options)}"
        cases.append(Case(when, command, partial(starts, options)))
    cases.append(
        Case(
            "after all nodes were restarted",
            "crm_ticket --info; crm configure show type:rsc_ticket",
            lambda cib: starts([], scheduler.all_restarted(free(cib))),
        )
    )
    for at in changing_times(cib):
        command = f"{simulate} '--set-datetime={at}'"
        cases.append(Case(f"when it is stopped at {at}", command, partial(starts_at, at)))
    if home and len(status.ready) > 1:
        command = f"systemctl stop pacemaker on {home}, then crm_mon -1 elsewhere"
        cases.append(Case(f"when {home} is shut down", command, moved))
    for name in status.ready:
        lost = [f"--node-down={other}" for other in status.known if other != name]
        command = f"{simulate} {' '.join(lost)}"
        cases.append(
            Case(f"when {name} is the only node left", command, partial(runs_on, name, lost))
        )
    return cases


def present() -> datetime:
    """The time. The evidence keeps it, so that a regrade asks the scheduler the same questions."""
    return datetime.fromisoformat(answers.ask(lambda: datetime.now(UTC).isoformat(), str, "now"))


def changing_times(cib: Element) -> list[str]:
    """Times at which the configuration may say something else than now.

    These are each hour of a day, each day of a week, and one minute after each date in a rule. If a
    rule names minutes, each fifth minute of an hour is one, too. Without a rule about dates there
    are none.
    """
    rules = cib.findall("./configuration//date_expression")
    if not rules:
        return []
    now = present()
    times = [now + timedelta(hours=hour) for hour in range(1, 24)]
    times += [now + timedelta(days=day) for day in range(1, 8)]
    if cib.find("./configuration//date_spec[@minutes]") is not None:
        times += [now + timedelta(minutes=minute) for minute in range(5, 60, 5)]
    for rule, bound in product(rules, ("start", "end")):
        with suppress(ValueError):  # no such bound, or a form of ISO 8601 that Python does not know
            date = datetime.fromisoformat(rule.get(bound, ""))
            if date.tzinfo is None:
                date = date.replace(tzinfo=UTC)
            times.append(date + timedelta(minutes=1))
    return [f"{at:%Y-%m-%d %H:%M:%SZ}" for at in times if at > now]


def require_recovery(lab: Lab, cib: Element, resource: str) -> None:
    """The cluster starts a resource again that fails, and starts it elsewhere if its node leaves.

    If it cannot be stopped, the cluster does not start it elsewhere.
    """
    node, cib = _with_quorum(lab, cib)
    cases = _recoveries(node, cib, resource)
    with ThreadPoolExecutor() as pool:
        right = pool.map(lambda case: case.works(cib), cases)
        wrong = [case for case, works in zip(cases, right, strict=True) if not works]
    require(
        not wrong,
        expected=f"pacemaker's scheduler starts {resource} again in each case",
        observed=f"it does not start it {', '.join(case.when for case in wrong[:3])}",
        command=wrong[0].command if wrong else "",
        says=lambda: blamed(
            f"The cluster would not start {resource} {wrong[0].when}.",
            causes.advice(cib, lambda cib: all(case.works(cib) for case in wrong)),
        ),
    )
    _require_one_place(node, cib, resource)
    _require_enough_time(node, cib, resource)


def _with_quorum(lab: Lab, cib: Element) -> tuple[Node, Element]:
    """The first node and its CIB, unless it is cut off: then the majority runs the resources."""
    if not pacemaker.truth(cib.get("have-quorum", "true")):
        for node in lab.nodes[1:]:
            with suppress(HalabError):
                if pacemaker.status(node).quorum:
                    return node, pacemaker.cib(node)
    return lab.nodes[0], cib


def _require_one_place(node: Node, cib: Element, resource: str) -> None:
    """A resource that could not be stopped is not started elsewhere, and a stop has time to end."""
    home = pacemaker.status(node).places.get(resource) or ""
    failure = f"{resource}_stop_0@{home}=1"

    def started(cib: Element) -> list[str]:
        """Where the cluster would start the resource although its stop failed, without fencing."""
        leaving = scheduler.shutting_down(scheduler.managed(scheduler.unplaced(cib)), home)
        scheduler.set_option(leaving, "stonith-enabled", "false")
        done = scheduler.simulate(node, leaving, "--op-inject", failure).operations
        return [op.node for op in done if (op.resource, op.task) == (resource, "start")]

    # A clone is meant to run on several nodes. Chapter 04 refuses that for the address.
    others = [] if _is_cloned(node.lab, resource) else started(cib)
    require(
        not others,
        expected=f"{resource} is not started elsewhere while its old node may still run it",
        observed=f"after a failed stop on {home}, it starts on {' and '.join(others)}",
        command=f"crm configure show {resource}",
        says=lambda: blamed(
            f"If {resource} failed to stop on {home}, the cluster would start it on {others[0]} "
            "anyway, so it could run twice.",
            causes.advice(cib, lambda cib: not started(cib)),
        ),
    )


def _require_enough_time(node: Node, cib: Element, resource: str) -> None:
    """Raise Mismatch if the start or the stop of a resource times out before it can end."""
    hasty = {}
    for (name, operation), limit in effective.timeouts(node, cib).items():
        if name == resource and operation in ("start", "stop") and limit <= HASTY:
            hasty[operation] = f"{limit} ms"
    require(
        not hasty,
        expected=f"{resource} may take more than {HASTY / 1000:g} s to start and to stop",
        observed=hasty,
        command=f"crm configure show {resource}",
        says=lambda: Finding(
            f"The {min(hasty)} of {resource} times out after only {hasty[min(hasty)]}, so it could "
            "fail although it works.",
            "raise the `timeout` of that operation, or leave it out",
            f"`crm configure edit {resource}` opens the definition",
        ),
    )


def _is_cloned(lab: Lab, resource: str) -> bool:
    """Whether a resource is in a clone of more than one instance."""
    for clone in pacemaker.cib(lab.nodes[0]).iter("clone"):
        single = clone.find("./meta_attributes/nvpair[@name='clone-max'][@value='1']")
        if single is None and clone.find(f".//primitive[@id='{resource}']") is not None:
            return True
    return False
