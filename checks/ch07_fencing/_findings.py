"""Explain why a check of chapter 07 has failed.

`test_07_fencing.py` calls these functions only after a failure. Their commands change nothing on a
node.
"""

import re
import shlex
from collections.abc import Collection
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halab.cluster import effective, pacemaker, redaction
from halab.cluster.pacemaker import Element
from halab.grading import traffic
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import host_maps, stonith
from ..common.problem import Cause
from ..common.symptoms import explain_boot_obstacle
from .chapter_07 import trouble
from .fence_drill import Drill

PROPERTIES = "crm configure show type:property"
PRIMITIVES = "crm configure show type:primitive"
RESTART = "`device.stop()` and then `device.start()` restore the chapter's configuration"
#: Lists the unit files and drop-ins that have a `sleep`.
LIST_SLEEPING_UNITS = (
    "grep -rl '^[^#]*sleep' /etc/systemd/system /usr/lib/systemd/system/corosync.service"
)
#: Prints the properties that decide whether a unit's `sleep` delays corosync.
SHOW_UNIT = (
    "systemctl show --property=Type,WantedBy,RequiredBy,ExecStartPre,ExecStart,ExecStartPost %s"
)


@dataclass(frozen=True)
class StatusQuery:
    """A request to the fence device `device` for the power state of the node `target`."""

    device: str
    target: str

    def __str__(self) -> str:
        return f"{self.device} for {self.target}"


def _read_options(node: Node) -> dict[str, str]:
    return effective.options(node, pacemaker.cib(node))


def _quote_settings(values: dict[str, str], pattern: str) -> list[str]:
    """Return `name=value` in backticks for each setting whose name matches `pattern`."""
    return [f"`{key}={values[key]}`" for key in sorted(values) if re.fullmatch(pattern, key)]


# -- the key ---------------------------------------------------------------------------------------


def _explain_missing_key(node: Node, key: str) -> Finding:
    return Finding(
        f"On {node.name}, the key {key} is missing.",
        "every node needs the same key under this name; create the folder, and copy the key there",
        command=f"ls -l {shlex.quote(key)}",
    )


def explain_no_list(node: Node, working: Collection[str] = ()) -> Finding | None:
    """Explain why `fence_xvm -o list` does not give the lab's machines on this node.

    `working` has the names of the nodes on which it does.
    """
    key = stonith.find_key_file(node)
    digests = node.lab.each(lambda member: member.run("sha256sum %s", key).stdout)
    digest = digests[node.name]
    start = f'`device.start(lab["{node.name}"].get("{key}"))`'
    if not digest:
        return _explain_missing_key(node, key)
    if not FenceDevice(node.lab).running:
        return Finding("The fence device does not run on the host.", f"start it with {start}")
    if finding := traffic.explain_filter(
        node, traffic.FENCING, f"The device cannot answer {node.name}"
    ):
        return finding
    if others := [name for name in sorted(working or digests) if digests[name] not in ("", digest)]:
        return Finding(
            f"The device does not answer {node.name}, whose key differs from that of {others[0]}.",
            f"all nodes and the device need the same key; copy one {key} to every node",
            f"copy it with `scp -p`, then run {start}",
            f"sha256sum {shlex.quote(key)}",
        )
    return None


def explain_open_key(node: Node, state: bool | str) -> Finding:
    """Explain a key that is missing or not private. `state` is from `facts.check_root_only`."""
    key = stonith.find_key_file(node)
    if state == "no such file":
        return _explain_missing_key(node, key)
    mode, _, owner = str(state).partition(" ")
    if owner == "root":
        attribute, actual, wanted, tool = "mode", mode, "600", "chmod"
    else:
        attribute, actual, wanted, tool = "owner", owner, "root", "chown"
    return Finding(
        f"On {node.name}, {key} has the {attribute} {actual}, but only root may read it.",
        f"anyone who has the key can switch off every node, so change its {attribute} to {wanted}",
        f"`{tool} {wanted} {shlex.quote(key)}` on every node",
        f"ls -lL {shlex.quote(key)}",
    )


# -- the resource ----------------------------------------------------------------------------------


def explain_no_device(node: Node, targets: list[str]) -> Finding:
    """Explain why this node's fencer has no device for the targets."""
    devices = stonith.read_devices(node)
    if not devices:
        return Finding(
            "The cluster's configuration has no fence device.",
            "define a primitive with the agent `stonith:fence_xvm`, a host map and a monitor",
            '`crm configure primitive Fencing stonith:fence_xvm params pcmk_host_map="…" '
            "op monitor interval=60s`",
            PRIMITIVES,
        )
    sentence = f"On {node.name}, the fencer has no device that can fence {listed(targets)}."
    cib = pacemaker.cib(node)
    covering = []
    for device in devices.values():
        if any(covers_node(device, target) for target in targets):
            covering.append(device)
    for device in covering:
        name, show = device.name, f"crm configure show {device.name}"
        if effective.meta(node, name, "target-role").lower() == "stopped":
            stopped = add_cause(sentence, f"{name} has `target-role=Stopped`")
            return Finding(stopped, "start that resource", f"`crm resource start {name}`", show)
        if device.agent not in stonith.list_agents(node):
            return Finding(
                add_cause(sentence, f"the agent `{device.agent}` of {name} is not installed there"),
                "use the agent `fence_xvm`",
                command=f"{show}; stonith_admin --list-installed",
            )
        if ids := effective.find_effective_locations(node, cib, name):
            hint = "a node cannot use a device that is banned from it, so "
            if bans := [f"`{ban}`" for ban in ids if _has_negative_score(cib, ban)]:
                sentence = add_cause(sentence, f"{name} is banned by {listed(bans)}")
                hint += "delete the ban"
            else:
                quoted = listed(f"`{constraint}`" for constraint in ids)
                hint += f"read the location constraints of {name}: {quoted}"
            return Finding(sentence, hint, command="crm configure show type:location")
    if finding := host_maps.explain_wrong_form(devices.values(), targets[0]):
        return finding
    for device in covering:
        if device.hosts and "pcmk_host_check" not in device.params:
            # Pacemaker 3.0.0 takes a deleted operation for a deleted device (fenced_cib.c).
            return Finding(
                f"The fencer on {node.name} has lost the device {device.name}, although the "
                "configuration has it.",
                "pacemaker does that when you delete an operation; restart the resource",
                f"`crm resource restart {device.name}`",
                "stonith_admin --list-registered",
            )
    if not covering:
        names = listed(f"`{name}`" for device in devices.values() for name in device.hosts)
        sentence = f"No fence device names {listed(targets)}: your devices know only {names}."
    clauses = []
    for name, device in devices.items():
        host_parameters = _quote_settings(device.params, "pcmk_host.*") or ["no `pcmk_host_map`"]
        clauses.append(f"{name} has {listed(host_parameters)}")
    step = "add a pair `NODE:MACHINE` to the map, or a plain name to the list"
    if any(device.hosts for device in covering):
        step = "the name is there, so look at `pcmk_host_check` and at failures of the device"
    return Finding(
        sentence,
        f"{step}; {'; '.join(clauses)}",
        "the map is `NODE:MACHINE;NODE:MACHINE`, in quotes, because `;` ends a shell command",
        f"crm configure show {' '.join(devices)}; stonith_admin --list {targets[0]}",
    )


def _has_negative_score(cib: Element, location: str) -> bool:
    """Tell whether the location constraint with this id, or one of its rules, scores below 0."""
    path = f".//rsc_location[@id='{location}']"
    elements = cib.findall(path) + cib.findall(f"{path}/rule")
    return any(element.get("score", "").startswith("-") for element in elements)


def covers_node(device: stonith.Device, node: str) -> bool:
    """Tell whether the device's map or list names this node, or the device has neither."""
    return not device.hosts or node.lower() in device.hosts


def name_action_parameter(device: stonith.Device, action: str) -> str:
    """Return the name of the device's parameter that replaces this action by another one."""
    name = f"pcmk_{action}_action"
    return name if name in device.params else "action"


def explain_unmonitored_device(device: stonith.Device) -> Finding | str:
    """Explain a device without a monitor, or with one that never asks the device."""
    if not device.watched:
        return f"The fence device {device.name} has no recurring monitor."
    return Finding(
        f"The monitor of {device.name} never asks the device, because of "
        f"`pcmk_monitor_action={device.runs('monitor')}`.",
        "delete that parameter, so that the monitor notices a broken device",
        f"`crm resource param {device.name} delete pcmk_monitor_action`",
    )


def explain_wrong_machine(lab: Lab, device: stonith.Device, node: str) -> Finding:
    """Explain a device that would switch off another machine than that of `node`.

    During the chapter's diagnosis, this names only the symptom.
    """
    if lab.nodes[0].run("test -e %s", trouble.mark_path).ok:
        return Finding(
            f"If the cluster fenced {node} now, its machine would still keep running.",
            "try the agent by hand, and compare what you typed with what the cluster asks for",
            "compare the parameters of the device with the output of `fence_xvm -o list`",
            f"fence_xvm -o status -H {node}; crm configure show {device.name}",
        )
    machine = device.port(node)
    hint = "correct `pcmk_host_map`: each `NODE:MACHINE` pairs a node with its own machine"
    more = f"`crm resource param {device.name} set pcmk_host_map …`, with `{node}:{node}` in it"
    sentence = (
        f"To fence {node}, the device {device.name} would switch off `{machine}` instead of the "
        f"machine `{node}`."
    )
    if device.argument in device.params:
        cause = f"`{device.argument}={machine}` names one machine for all targets"
        sentence = add_cause(sentence, cause)
        hint = "delete that parameter, and name each node's machine in `pcmk_host_map`"
        more = f"`crm resource param {device.name} delete {device.argument}`"
    return Finding(
        sentence,
        hint,
        more,
        f"crm configure show {device.name}; fence_xvm -o list",
    )


def explain_wrong_status(node: Node, wrong: dict[StatusQuery, str]) -> Finding:
    """Explain the first of the answers in `wrong`, which all should have been `on`."""
    query, answer = next(iter(wrong.items()))
    name, target = query.device, query.target
    device = stonith.read_devices(node).get(name)
    if device is None:
        return Finding(
            f"On {node.name}, the fencer would use the device {name}, which is not configured.",
            f"remove it on that node with `stonith_admin --deregister {name}`",
            command="stonith_admin --list-registered",
        )
    key = device.params.get("key_file")
    if key and not node.run("test -e %s", key).ok:
        return Finding(
            f"The device {name} has `key_file={key}`, but {node.name} lacks that file.",
            "copy the key to every node under this name, or correct `key_file`",
            command=f"ls -l {shlex.quote(key)}",
        )
    if finding := _explain_wrong_parameter(node.lab, device, target):
        return finding
    sentence = f"On {node.name}, the device {name} reports `{answer}` for {target}, not `on`."
    return Finding(sentence, command=f"crm configure show {name}")


def _explain_wrong_parameter(lab: Lab, device: stonith.Device, target: str) -> Finding | None:
    """Ask the device without each of its parameters, and blame the one without which it answers."""
    if device.agent != "fence_xvm":
        return None
    # An agent that still hangs occupies fence_xvm's port, so ask from a node that has none.
    node = next(
        (candidate for candidate in lab if not candidate.run("pidof fence_xvm").ok), lab.nodes[0]
    )

    def works(params: dict[str, str]) -> bool:
        quick = replace(device, params=params | {"timeout": "2"})
        return stonith.read_power_state(node, quick, target) == "on"

    names = [name for name in sorted(device.params) if not name.startswith("pcmk_")]
    if not names or works(device.params):
        return None
    for name in names:
        if works({key: value for key, value in device.params.items() if key != name}):
            is_harmless = re.fullmatch(redaction.HARMLESS, name, re.VERBOSE)
            given = f"{name}={device.params[name]}" if is_harmless else name
            return Finding(
                f"With `{given}`, the agent of {device.name} does not reach the fence device.",
                "the agent works without that parameter, so correct or delete it",
                f"`crm resource param {device.name} delete {name}`, then `crm resource cleanup`",
                f"crm configure show {device.name}",
            )
    return None


def explain_fencing_off(node: Node) -> Finding:
    """Explain why the scheduler would not fence this node."""
    options = _read_options(node)
    sentence = f"The cluster would not fence {node.name} if it stopped answering"
    name = "fencing-enabled" if "fencing-enabled" in options else "stonith-enabled"
    if pacemaker.parse_boolean(options.get(name, "true")):
        return Finding(f"{sentence}.", command=PROPERTIES)
    cause = f"`{name}` is `{options[name]}`"
    sets = pacemaker.cib(node).findall(f".//crm_config/*/nvpair[@name='{name}']/..")
    hint = "you have a fence device now, so switch this cluster property on"
    if len(sets) > 1:
        ids = listed(f"`{property_set.get('id')}`" for property_set in sets)
        cause += f" in the one that wins among the property sets {ids}"
        hint = "switch it on in `cib-bootstrap-options`, which wins over the other sets"
    sentence = add_cause(sentence, cause)
    return Finding(sentence, hint, f"`crm configure property {name}=true`", PROPERTIES)


def explain_cold_start(wrong: dict[str, str], grace: str) -> Finding:
    """Explain each property in `wrong`, which has its value. `grace` is the right dc-deadtime."""
    facts, steps, values = [], [], []
    if "dc-deadtime" in wrong:
        facts.append(f"`dc-deadtime={wrong['dc-deadtime']}` gives a slow node too little time")
        steps.append(f"raise the property `dc-deadtime`, the time to join, to {grace}")
        values.append(f"dc-deadtime={grace}")
    if "startup-fencing" in wrong:
        facts.append(f"`startup-fencing={wrong['startup-fencing']}` leaves a missing node unfenced")
        steps.append("switch the property `startup-fencing` on again")
        values.append("startup-fencing=true")
    return Finding(
        f"After a cold start, {', and '.join(facts)}.",
        ", and ".join(steps),
        f"`crm configure property {' '.join(values)}`",
    )


# -- what the key allows ---------------------------------------------------------------------------


def explain_callers(answers: dict[str, str]) -> Finding | None:
    """Explain a device that obeys a stranger. `answers` has each kind of caller -> its answer."""
    if answers["no node, with the key"] != "answered":
        return None
    return Finding(
        "The device obeys a machine that has the key but is not a node.",
        f"fence_virt.conf needs `groups` with only the nodes' addresses as `ip`; {RESTART}",
    )


def explain_root_daemon(powers: dict[str, bool]) -> str | None:
    """Explain a daemon of the device that runs as root."""
    if powers.get("it is root"):
        return "On the host, `fence_virtd` runs as root, but it must be an unprivileged user."
    return None


# -- the live drills -------------------------------------------------------------------------------


def _find_last_device(node: Node, drill: Drill) -> stonith.Device | None:
    """Return the device that the fencers' journal names last in this drill, if it names one."""
    names = re.findall(r" using ([\w.-]+)", "\n".join(drill.attempts))
    return stonith.read_devices(node).get(names[-1]) if names else None


def explain_false_success(node: Node, drill: Drill, sentence: str) -> Finding:
    """Add to `sentence` the device that reported success while the machine ran, if one did."""
    device = _find_last_device(node, drill)
    if device is None or " returned 0" not in drill.attempts[-1]:
        return Finding(sentence)
    show = f"crm configure show {device.name}"
    for action in ("reboot", "off"):
        if f"'{action}'" in drill.attempts[-1] and device.runs(action) not in ("reboot", "off"):
            given = f"`{name_action_parameter(device, action)}={device.runs(action)}`"
            cause = f"{device.name} cuts no power with {given}"
            return Finding(add_cause(sentence, cause), "delete that parameter", command=show)
    if device.agent == "fence_xvm":
        return Finding(sentence, command=show)
    return Finding(
        add_cause(sentence, f"the agent `{device.agent}` of {device.name} only reported success"),
        "replace that device with one that uses `fence_xvm`",
        command=f"{show} type:fencing_topology",
    )


def explain_unfenced(node: Node, drill: Drill) -> Finding:
    """Explain a node that was not fenced, from the last line that the fencers logged about it."""
    name = drill.victim
    if drill.reported and name not in drill.restarted:
        sentence = f"The cluster reports that it fenced {name}, but the machine kept running."
        return explain_false_success(node, drill, sentence)
    sentence = f"When {name} hung, the cluster did not fence it in time."
    if name in drill.restarted:
        sentence = f"The machine of {name} went off, but the cluster got no report of success."
    if not drill.attempts:
        return Finding(sentence, command="journalctl -t pacemaker-fenced")
    last, device = drill.attempts[-1], _find_last_device(node, drill)
    params = device.params if device else {}
    if last.startswith("Couldn't find"):
        cause = "the fencer found no device for it"
        if pacemaker.cib(node).find(".//fencing-level") is not None:
            cause = "the fencer could not use the devices that `fencing_topology` names"
        sentence = add_cause(sentence, cause)
        step = "let `fencing_topology` name only devices that exist and run, or delete it"
        command = f"{PRIMITIVES} type:fencing_topology"
    elif last.startswith("Delaying"):
        delays = _quote_settings(
            _read_options(node) | params, "pcmk_delay_.*|priority-fencing-delay"
        )
        sentence = add_cause(sentence, f"the fencer waited for {listed(delays or ['a delay'])}")
        step = "shorten or delete that delay"
        command = f"{PRIMITIVES} type:property"
    else:
        hint = f'the fencer wrote "{last}"; read the agent\'s error in the journal'
        return Finding(sentence, hint, command="journalctl -t pacemaker-fenced", cause="unknown")
    return Finding(sentence, f'the fencer wrote "{last}"; {step}', command=command)


def explain_early_move(node: Node, drill: Drill) -> Finding:
    """Explain an address that moved before its holder was off, or never."""
    if drill.moved is None:
        return Finding(f"After {drill.victim} was fenced, no other node took over the address.")
    sentence = f"Another node held the address before the machine of {drill.victim} was off."
    return explain_false_success(node, drill, sentence)


def explain_two_holders(node: Node, drill: Drill) -> Finding:
    """Explain the first time in this drill at which several nodes held the address."""
    names = listed(drill.doubles[0].nodes)
    return explain_false_success(
        node, drill, f"After {drill.victim} hung, {names} held the address at once."
    )


def explain_minority(node: Node) -> Finding | None:
    """Explain a `no-quorum-policy` that has let the side without quorum fence."""
    policy = _read_options(node).get("no-quorum-policy", "stop")
    if policy not in ("ignore", "suicide", "fence"):
        return None
    return Finding(
        add_cause(
            "When the check cut a node off, that node fenced without quorum.",
            f"the cluster has `no-quorum-policy={policy}`",
        ),
        "set that property back to `stop`",
        "`crm configure property no-quorum-policy=stop`",
        PROPERTIES,
    )


def _explain_absent_node(name: str, missing: str) -> Finding:
    """Explain a fenced node that has not rejoined. `missing` is from `Drill.missing`."""
    sentence = f"After {name} was fenced, it did not rejoin the cluster: {missing.rstrip('.')}."
    plain = Finding(sentence, command="systemctl status corosync pacemaker")
    return explain_boot_obstacle(sentence, missing) or plain


def _find_sleeping_units(node: Node) -> dict[str, dict[str, str]]:
    """Return unit -> its properties, for each service whose file or drop-in has a `sleep`."""
    units: dict[str, dict[str, str]] = {}
    for path in map(PurePosixPath, sorted(node.run(LIST_SLEEPING_UNITS).stdout.splitlines())):
        unit = path.parent.stem if path.parent.suffix == ".d" else path.name
        if unit.endswith(".service") and unit not in units:
            properties = units.setdefault(unit, {})
            for line in node.run(SHOW_UNIT, unit).stdout.splitlines():
                key, _, value = line.partition("=")
                properties[key] = properties.get(key, "") + value
    return units


def _quote_sleep(properties: dict[str, str]) -> str:
    """Return the `sleep` command in a unit's properties, in backticks."""
    command = re.search(r"sleep [0-9][\w.]*", " ".join(properties.values()))
    return f"`{command[0] if command else 'sleep'}`"


def find_why_no_delay(unit: str, properties: dict[str, str]) -> Cause | None:
    """Return why a unit's sleep does not delay corosync (systemd.service(5)), if that is known."""
    if unit == "corosync.service":
        if "sleep" in properties.get("ExecStartPost", ""):
            clause = "`ExecStartPost` sleeps only after corosync has started"
            return Cause(clause, "use `ExecStartPre`")
    elif not properties.get("WantedBy") and not properties.get("RequiredBy"):
        step = "enable it, which needs `WantedBy` in `[Install]`"
        return Cause(f"nothing starts {unit} at boot", step)
    elif properties.get("Type") != "oneshot" and "sleep" in properties.get("ExecStart", ""):
        clause = (
            f"systemd does not wait for the sleep of {unit} with `Type={properties.get('Type')}`"
        )
        return Cause(clause, "use `Type=oneshot`")
    return None


def explain_bad_return(lab: Lab, drill: Drill, detection: float) -> Finding:
    """Explain a fenced node that stayed away, or was back within `detection` seconds."""
    if drill.missing or drill.late is None:
        return _explain_absent_node(drill.victim, drill.missing or "corosync did not run again")
    sentence = (
        f"The others need {detection:.1f} s to notice the loss of {drill.victim}, but after it was "
        f"fenced, its corosync started {drill.late:.1f} s into the boot."
    )
    sleeping_units = _find_sleeping_units(lab.node(drill.victim))
    if not sleeping_units:
        return Finding(sentence)
    unit, properties = next(iter(sleeping_units.items()))
    command = f"systemctl cat {shlex.quote(unit)}; systemctl is-enabled {shlex.quote(unit)}"
    if cause := find_why_no_delay(unit, properties):
        return cause.explain(sentence, command=command)
    return Finding(sentence, command=command)


def explain_slow_return(node: Node) -> Finding:
    """Explain a delay at boot of more than a minute."""
    sleeps = [
        f"{_quote_sleep(properties)} in {unit}"
        for unit, properties in _find_sleeping_units(node).items()
    ]
    return Finding(
        f"On {node.name}, corosync waits for more than a minute at boot.",
        f"shorten {listed(sleeps or ['the delay'])} to a second or two above token + consensus",
    )
