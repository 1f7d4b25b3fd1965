"""Ask pacemaker's scheduler whether the cluster would keep a resource running.

The checks call `require_recovery`. It only simulates failures, so the cluster stays as it is.
"""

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

from .definition_findings import blame_settings

#: With a timeout of at most this many ms, a start or stop fails although it works, because Apache's
#: agent sleeps for a second before it looks again.
TOO_SHORT_TIMEOUT = 1000
#: An XPath for the resources whose agents set node attributes.
ATTRIBUTE_SETTERS = "configuration/resources//*[@provider='pacemaker' or @type='ethmonitor']"
#: Prefixes of pacemaker's own node attributes, which no resource sets again after a restart.
LOST_AT_RESTART = ("fail-count-", "last-failure-", "standby", "maintenance", "shutdown")


def copy_after_restart(cib: Element, has_own_agent: bool = False) -> Element:
    """Return the CIB after a restart of all nodes, once agents such as ping set attributes.

    Pass `has_own_agent` if the cluster has a further agent that may set some, whatever its name is.
    """
    changed = scheduler.all_restarted(cib)
    if not has_own_agent and not cib.xpath(ATTRIBUTE_SETTERS):
        return changed  # whoever has set an attribute by hand will not do it after a boot
    for attributes in cib.findall("./status/*/transient_attributes"):
        kept = copy.deepcopy(attributes)
        for pair in kept.findall(".//nvpair"):
            if pair.get("name", "").startswith(LOST_AT_RESTART):
                scheduler.remove(pair)
        for state in changed.findall(f"./status/node_state[@id='{attributes.get('id')}']"):
            state.append(kept)
    return changed


def build_failure_options(lab: Lab, cib: Element, resource: str) -> list[str]:
    """Return options for `crm_simulate` with which each monitor finds the resource stopped.

    The failure happens on the holder of the virtual IP, and 7 is OCF_NOT_RUNNING. Raises Unobserved
    if the resource has no monitor.
    """
    place = holder_names(lab)[0]
    definition = effective.resources(lab.nodes[0], cib, place).get(resource)
    monitors = definition.monitors if definition else ()
    if not monitors:
        observed = "no monitor while it runs" if definition else "no such resource"
        raise Unobserved(f"{resource} has a monitor that notices a failure", observed)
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


def _list_cases(node: Node, cib: Element, resource: str) -> list[Case]:
    """Return the cases in which the cluster must start a resource again.

    Every node must be able to run it, as far as the configuration decides. Other checks find
    location constraints and unmanaged resources, so these play no part here.
    """
    lab, status = node.lab, pacemaker.status(node)
    home = status.places.get(resource) or ""

    def remove_restrictions(cib: Element) -> Element:
        return scheduler.copy_with_all_managed(scheduler.copy_without_locations(cib))

    def would_start(options: list[str], cib: Element) -> bool:
        started = scheduler.simulate(node, cib, *options).operations
        return (resource, "start") in [(op.resource, op.task) for op in started]

    def would_start_at(at: str, cib: Element) -> bool:
        return would_start([f"--set-datetime={at}"], scheduler.copy_without_history(cib, resource))

    def would_move(cib: Element) -> bool:
        leaving = scheduler.copy_with_shutdown(remove_restrictions(cib), home)
        return scheduler.simulate(node, leaving).after(status.places).get(resource) is not None

    def would_run_on(name: str, options: list[str], cib: Element) -> bool:
        transition = scheduler.simulate(node, remove_restrictions(cib), *options)
        return transition.after(status.places).get(resource) == name

    simulate = "crm_simulate --live-check --run"
    failure = build_failure_options(lab, cib, resource)
    cases = []
    failed_start = ["--op-inject", f"{resource}_start_0@{home}=1"]  # 1 is OCF_ERR_GENERIC
    injections = {"after it has failed": failure, "after its start has failed": failed_start}
    for when, options in injections.items():
        command = f"{simulate} {shlex.join(options)}"
        cases.append(Case(when, command, partial(would_start, options)))
    cases.append(
        Case(
            "after all nodes were restarted",
            "crm_ticket --info; crm configure show type:rsc_ticket",
            lambda cib: would_start([], scheduler.all_restarted(remove_restrictions(cib))),
        )
    )
    for at in list_times_to_simulate(cib):
        command = f"{simulate} '--set-datetime={at}'"
        cases.append(Case(f"when it is stopped at {at}", command, partial(would_start_at, at)))
    if home and len(status.ready) > 1:
        command = f"systemctl stop pacemaker on {home}, then crm_mon -1 elsewhere"
        cases.append(Case(f"when {home} is shut down", command, would_move))
    for name in status.ready:
        lost = [f"--node-down={other}" for other in status.known if other != name]
        command = f"{simulate} {' '.join(lost)}"
        cases.append(
            Case(f"when {name} is the only node left", command, partial(would_run_on, name, lost))
        )
    return cases


def read_clock() -> datetime:
    """Return the time. The evidence keeps it, so that a regrade simulates the same times."""
    return datetime.fromisoformat(answers.ask(lambda: datetime.now(UTC).isoformat(), str, "now"))


def list_times_to_simulate(cib: Element) -> list[str]:
    """Return the future times at which a date rule may give another result than now.

    These are each hour of a day, each day of a week, and one minute after each date in a rule. If a
    rule names minutes, each fifth minute of an hour is one, too. Without a rule about dates there
    are none.
    """
    rules = cib.findall("./configuration//date_expression")
    if not rules:
        return []
    now = read_clock()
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
    """Raise Mismatch unless the cluster would restart or move a resource after each failure.

    A resource that cannot be stopped must not start elsewhere, and its timeouts must be long
    enough.
    """
    node, cib = _choose_node_with_quorum(lab, cib)
    cases = _list_cases(node, cib, resource)
    with ThreadPoolExecutor() as pool:
        results = pool.map(lambda case: case.works(cib), cases)
        failing = [case for case, works in zip(cases, results, strict=True) if not works]
    require(
        not failing,
        expected=f"pacemaker's scheduler starts {resource} again in each case",
        observed=f"it does not start it {', '.join(case.when for case in failing[:3])}",
        command=failing[0].command if failing else "",
        says=lambda: blame_settings(
            f"The cluster would not start {resource} {failing[0].when}.",
            causes.advice(cib, lambda cib: all(case.works(cib) for case in failing)),
        ),
    )
    _require_one_place(node, cib, resource)
    _require_enough_time(node, cib, resource)


def _choose_node_with_quorum(lab: Lab, cib: Element) -> tuple[Node, Element]:
    """Return the first node and its CIB or, if it lacks quorum, those of a node that has it."""
    if not pacemaker.parse_boolean(cib.get("have-quorum", "true")):
        for node in lab.nodes[1:]:
            with suppress(HalabError):
                if pacemaker.status(node).quorum:
                    return node, pacemaker.cib(node)
    return lab.nodes[0], cib


def _require_one_place(node: Node, cib: Element, resource: str) -> None:
    """Raise Mismatch if a resource that could not be stopped would start elsewhere."""
    home = pacemaker.status(node).places.get(resource) or ""
    failure = f"{resource}_stop_0@{home}=1"

    def simulate_failed_stop(cib: Element) -> list[str]:
        """Return where the cluster would start the resource after a failed stop, unfenced."""
        leaving = scheduler.copy_with_shutdown(
            scheduler.copy_with_all_managed(scheduler.copy_without_locations(cib)), home
        )
        scheduler.set_option(leaving, "stonith-enabled", "false")
        operations = scheduler.simulate(node, leaving, "--op-inject", failure).operations
        return [op.node for op in operations if (op.resource, op.task) == (resource, "start")]

    # A clone is meant to run on several nodes. Chapter 04 refuses that for the address.
    others = [] if _is_cloned(node.lab, resource) else simulate_failed_stop(cib)
    require(
        not others,
        expected=f"{resource} is not started elsewhere while its old node may still run it",
        observed=f"after a failed stop on {home}, it starts on {' and '.join(others)}",
        command=f"crm configure show {resource}",
        says=lambda: blame_settings(
            f"If {resource} failed to stop on {home}, the cluster would start it on {others[0]} "
            "anyway, so it could run twice.",
            causes.advice(cib, lambda cib: not simulate_failed_stop(cib)),
        ),
    )


def _require_enough_time(node: Node, cib: Element, resource: str) -> None:
    """Raise Mismatch if the start or the stop of a resource times out before it can end."""
    short = {}
    for (name, operation), limit in effective.compute_timeouts(node, cib).items():
        if name == resource and operation in ("start", "stop") and limit <= TOO_SHORT_TIMEOUT:
            short[operation] = f"{limit} ms"
    require(
        not short,
        expected=f"{resource} may take more than {TOO_SHORT_TIMEOUT / 1000:g} s to start and "
        "to stop",
        observed=short,
        command=f"crm configure show {resource}",
        says=lambda: Finding(
            f"The {min(short)} of {resource} times out after only {short[min(short)]}, so it could "
            "fail although it works.",
            "raise the `timeout` of that operation, or leave it out",
            f"`crm configure edit {resource}` opens the definition",
        ),
    )


def _is_cloned(lab: Lab, resource: str) -> bool:
    """Tell whether a resource is in a clone of more than one instance."""
    for clone in pacemaker.cib(lab.nodes[0]).iter("clone"):
        single = clone.find("./meta_attributes/nvpair[@name='clone-max'][@value='1']")
        if single is None and clone.find(f".//primitive[@id='{resource}']") is not None:
            return True
    return False
