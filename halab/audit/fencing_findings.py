"""Say why a node cannot be fenced or a pair may fence itself, and how to repair that."""

from dataclasses import dataclass
from xml.sax.saxutils import quoteattr

from halab.audit import repairs
from halab.audit.causes import Cause, CauseFinder
from halab.audit.fencer import WATCHDOG, Fencer, list_level_devices
from halab.audit.findings import Finding
from halab.audit.losses import Loss
from halab.audit.obstacles import list_obstacles
from halab.audit.repairs import Repair
from halab.audit.wording import join_names
from halab.cluster.fence_device import compute_device_delay
from halab.cluster.pacemaker import Element, parse_boolean, parse_duration, parse_score
from halab.core.command import quote

#: The seconds by which a repair lets one node of a pair win.
HEAD_START = 10


@dataclass(frozen=True)
class FencingGap:
    """Why a node cannot be fenced, as a clause, and what closes that gap."""

    reason: str
    advice: str
    repair: Repair


def find_gaps(fencer: Fencer, deadline: float) -> dict[str, FencingGap]:
    """Return node -> its gap, for each node that the other nodes could not fence."""
    cluster = fencer.cluster
    obstacles = list_obstacles(cluster, fencer.cib)
    finder = CauseFinder(fencer.cib, obstacles, fencer.list_registrations, deadline)
    gaps = {}
    for machine in cluster.machines:
        node = machine.get("name", "")
        if not cluster.list_survivors(node) or fencer.can_fence(node):
            continue
        causes = {}
        for name in fencer.devices:
            if fencer.has_as_target(name, node) and not fencer.is_offered(name, node):
                causes[name] = _explain_unused_device(fencer, finder, name, node)
        reason = "; ".join(_list_reasons(fencer, node, causes))
        gaps[node] = FencingGap(reason, *_plan_repair(fencer, node, causes))
    return gaps


def _explain_unused_device(fencer: Fencer, finder: CauseFinder, name: str, node: str) -> Cause:
    """Find why no remaining node would use a device that knows this node."""
    if name in fencer.disabled:
        for obstacle in list_obstacles(fencer.cluster, fencer.cluster.at_rest.cib):
            is_for_it = name in obstacle.resources or not obstacle.resources
            if is_for_it and any(item.get("name") == "target-role" for item in obstacle.elements):
                return Cause(((obstacle,),))
    if fencer.devices[name].agent == "fence_watchdog":
        return Cause(fallback=fencer.explain_watchdog(node) or f"its id is not {WATCHDOG}")
    return finder.find(name, [(name, other) for other in fencer.cluster.list_survivors(node)])


def _list_reasons(fencer: Fencer, node: str, causes: dict[str, Cause]) -> list[str]:
    """Say what is wrong with each level of a node, or else with each device."""

    def explain(name: str) -> str:
        if name == WATCHDOG:
            return fencer.explain_watchdog(node)
        if name not in fencer.devices:
            return f"there is no device {name}"
        if fencer.is_wired_elsewhere(name, node):
            return f"a parameter such as plug or hostname ties {name} to another machine"
        if not fencer.has_as_target(name, node):
            return f"the host list or map of {name} does not have {node}"
        if why := fencer.explain_powerless(name):
            return why
        if name in causes:
            return f"no remaining node can use {name}, because {causes[name].text}"
        return ""

    reasons = []
    for levels in fencer.list_levels(node):
        for level in levels:
            if problems := list(filter(None, map(explain, list_level_devices(level)))):
                reasons.append(f"in its fencing level {level.get('id')}, {join_names(problems)}")
    if reasons:
        return reasons
    devices = [name for name in fencer.devices if name != WATCHDOG]
    reasons = [explain(name) for name in devices if fencer.has_as_target(name, node)]
    if devices and not reasons:
        reasons = [explain(name) for name in devices if fencer.is_wired_elsewhere(name, node)]
        if others := [name for name in devices if not fencer.is_wired_elsewhere(name, node)]:
            reasons.append(f"it is not in the host list or map of {join_names(others, 'or')}")
    has_sbd = fencer.has_watchdog_timeout or parse_boolean(fencer.options.get("have-watchdog", ""))
    if has_sbd and not any(fencer.is_offered(name, node) for name in devices):
        reasons.append(fencer.explain_watchdog(node))
    return reasons or ["the cluster has no fence device"]


def _plan_repair(fencer: Fencer, node: str, causes: dict[str, Cause]) -> tuple[str, Repair]:
    """Return advice and commands that give a node a working device, and a level for it."""
    cib = fencer.cluster.cib
    real = [name for name in fencer.devices if fencer.switches_off(name)]
    working = [name for name in real if fencer.is_offered(name, node)]
    curable = [name for name in real if name in causes and causes[name].cures]
    if working:
        device, advice, repair = working[0], "", Repair()
    elif curable:
        device = curable[0]
        advice, repair = causes[device].advice, causes[device].repair
    else:
        device = repairs.make_new_id(cib, f"fence-{node}")
        advice = "Add a device with the agent and the parameters for its power switch"
        advice += ", or correct the list of the device that switches it." if real else "."
        parameters = [f"pcmk_host_list={node}"]
        if len(fencer.cluster.members) == 2:  # or both nodes would fence each other at once
            parameters.append(f"pcmk_delay_max={3 * HEAD_START}s")
        words = " %s" * len(parameters) + " op monitor interval=60s"
        repair = repairs.make_repair(
            f"crm configure primitive %s stonith:AGENT params{words}",
            f"pcs stonith create %s AGENT{words}",
            *(device, *parameters),
        )
        if not parse_boolean(fencer.options.get("symmetric-cluster", "true")):
            repair += repairs.allow_on(cib, device, fencer.cluster.list_survivors(node)[0])

    levels = [level for target in fencer.list_levels(node) for level in target]
    if levels and [device] not in map(list_level_devices, levels) and (repair.crm or working):
        advice = f"{advice} The fencer uses only a node's levels, so add one for {device}.".strip()
        repair += _add_level(cib, node, device, levels)
    return advice, repair


def _add_level(cib: Element, node: str, device: str, levels: list[Element]) -> Repair:
    """Add a last level. crmsh can only replace all levels, so cibadmin does its part."""
    index = int(max(parse_score(level.get("index")) for level in levels)) + 1
    name = repairs.make_new_id(cib, f"level-{node}-{index}")
    xml = (
        f'<fencing-level id="{name}" target={quoteattr(node)} index="{index}" devices="{device}"/>'
    )
    return Repair(
        (quote("cibadmin --create --scope fencing-topology --xml-text %s", xml),),
        (quote("pcs stonith level add %s %s %s", index, node, device),),
    )


def list_findings(
    fencer: Fencer, gaps: dict[str, FencingGap], losses: list[Loss], saved: Element
) -> list[Finding]:
    """Return the findings on fencing. `saved` is the user's CIB, whose words the repairs take."""
    races = [_make_fence_race(fencer, saved)] if _has_fence_race(fencer, losses) else []
    if not fencer.is_enabled:
        return [_make_fencing_off(gaps, races, saved)]
    findings = []
    for node, gap in gaps.items():
        problem = f"No device can fence {node}: {gap.reason}"
        consequence = "If it is lost, nothing makes sure that it is off, so no recovery is safe."
        finding = Finding("unfenceable", node, problem, f"{consequence} {gap.advice}", gap.repair)
        findings.append(finding)
    return findings + races


def _make_fencing_off(gaps: dict[str, FencingGap], races: list[Finding], saved: Element) -> Finding:
    """Advise to switch fencing on, but only after each node has a device, and a pair a delay."""
    names = sorted(
        {
            pair.get("name", "")
            for pair in saved.iterfind("configuration/crm_config//nvpair")
            if pair.get("name") in ("fencing-enabled", "stonith-enabled")
            and not parse_boolean(pair.get("value", ""))
        }
    ) or ["stonith-enabled"]
    consequence = "A node that only looks lost keeps its resources, which then run twice."
    if gaps:
        consequence += (
            f" First give {join_names(gaps)} a device that works, and test it: with fencing on and "
            "no device, the cluster recovers nothing."
        )
    steps = list(dict.fromkeys(gap.repair for gap in gaps.values()))
    steps += [race.repair for race in races]
    if all(step.crm for step in steps):
        steps += [repairs.set_option(name, "true") for name in names]
    problem = f"Fencing is off ({names[0]})"
    return Finding("fencing-off", names[0], problem, consequence, sum(steps, Repair()))


def _has_fence_race(fencer: Fencer, losses: list[Loss]) -> bool:
    """Tell whether both nodes of a pair would fence each other at the same moment."""
    pair = fencer.cluster.members
    ignores_quorum = fencer.options.get("no-quorum-policy", "").lower() == "ignore"
    if len(pair) != 2 or not (fencer.votes.is_two_node or ignores_quorum):
        return False
    for loss in losses:  # the scheduler adds priority-fencing-delay only if the priorities differ
        for transition in loss.transitions[:1]:
            if transition.graph.xpath("//attributes[@CRM_meta_priority_fencing_delay > 0]"):
                return False
    first, second = (_list_fixed_delays(fencer, node) for node in pair)
    return bool(first & second)


def _list_fixed_delays(fencer: Fencer, node: str) -> set[int]:
    """Return the seconds that each way to fence a node waits, unless its delay is random."""
    delays = set()
    for names in fencer.list_device_sets(node):
        parameters = [fencer.devices[name].params for name in names if name in fencer.devices]
        if parameters and not any(_has_random_delay(values, node) for values in parameters):
            delays.add(sum(compute_device_delay(values, node) for values in parameters))
    return delays


def _has_random_delay(parameters: dict[str, str], node: str) -> bool:
    base = compute_device_delay({"pcmk_delay_base": parameters.get("pcmk_delay_base", "")}, node)
    return parse_duration(parameters.get("pcmk_delay_max", "")) // 1000 > base


def _make_fence_race(fencer: Fencer, saved: Element) -> Finding:
    """Advise a delay that lets the first node of a pair win."""
    favourite, other = pair = fencer.cluster.members
    delay = max(_list_fixed_delays(fencer, favourite) | _list_fixed_delays(fencer, other))
    problem = f"{favourite} and {other} have {'the same' if delay else 'no'} fence delay"
    if parse_duration(fencer.options.get("priority-fencing-delay", "")):
        problem += ", and priority-fencing-delay does nothing while their priorities are equal"
    repair = Repair()
    for name, *_ in fencer.list_device_sets(favourite):
        parameter, value = "pcmk_delay_base", f"{favourite}:{delay + HEAD_START}s"
        # Only 2.1.2 and later know a delay for each node, and a maximum would cut it down.
        has_maximum = "pcmk_delay_max" in fencer.devices[name].params
        if has_maximum or repairs.find_version(saved) < (2, 1, 2):
            parameter, value = "pcmk_delay_max", f"{delay + 3 * HEAD_START}s"
        repair += repairs.set_parameter(name, parameter, value, is_device=True)
    consequence = (
        "If they lose contact, they may fence each other at once. A quorum device prevents that, "
        "but no CIB shows one: tell `halab audit` with --quorum-device or --corosync-conf."
    )
    return Finding("fence-race", " and ".join(pair), problem, consequence, repair)
