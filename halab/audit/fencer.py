"""Decide who can fence whom, as pacemaker's fencer does. The scheduler takes that on trust.

Sources, in daemons/fenced of pacemaker 3.0: fenced_scheduler.c says on which nodes a device is
registered, fenced_commands.c which nodes it can fence, and fenced_remote.c how levels and the
watchdog are chosen.
"""

import re
from collections import defaultdict
from functools import cached_property

from halab.audit import configuration
from halab.audit.obstacles import FAIL_COUNT
from halab.audit.simulation import name_of
from halab.audit.starting_point import StartingPoint
from halab.audit.votes import Votes
from halab.cluster import effective, resource_tree, scheduler
from halab.cluster.fence_device import Device
from halab.cluster.pacemaker import Element, parse_boolean, parse_score
from halab.core.shell import Shell

#: The only id under which the fencer accepts a device for the watchdog.
WATCHDOG = "watchdog"
#: An agent that fails for a node without power -> why.
NEEDS_LIVE_NODE = {
    "fence_kdump": "only waits for the message of a crashed kernel",
    "external/kdumpcheck": "only looks for a crashed kernel",
    "meatware": "waits for a person",
    **dict.fromkeys(("ssh", "external/ssh", "fence_ssh", "suicide"), "needs the node to answer"),
}
#: The agents that report success, and switch nothing off.
POWERLESS = ("fence_heuristics_ping", "fence_dummy", "null")


class Fencer:
    """The fence devices and levels of a cluster, and what they can do after a loss."""

    def __init__(
        self,
        shell: Shell,
        cluster: StartingPoint,
        votes: Votes,
        options: dict[str, str],
        resources: dict[str, effective.Resource],
    ) -> None:
        self.shell, self.cluster, self.votes, self.options = shell, cluster, votes, options
        self.devices: dict[str, Device] = {}
        for name in sorted(cluster.at_rest.devices & resources.keys()):
            agent = resources[name].agent.removeprefix("stonith:")
            self.devices[name] = Device(name, agent, resources[name].params, True)

    @property
    def is_enabled(self) -> bool:
        return parse_boolean(self.options.get("stonith-enabled", "true"))

    def can_fence(self, node: str) -> bool:
        """Tell whether the remaining nodes have a way to fence a node that has lost its power."""
        return bool(self.list_device_sets(node))

    def list_device_sets(self, node: str) -> list[list[str]]:
        """Return each set of devices that may fence a node together: a level, or one device."""
        if targets := self.list_levels(node):
            # If several patterns or attributes match, the fencer takes any of them.
            chosen = [self._choose_level(levels, node) for levels in targets]
            return chosen if all(chosen) else []
        offered = [name for name in self.devices if self.is_offered(name, node)]
        if offered:  # the watchdog is only the last resort of a node that no device knows
            return [[name] for name in offered if self.switches_off(name)]
        return [[WATCHDOG]] if not self.explain_watchdog(node) else []

    def list_levels(self, node: str) -> list[list[Element]]:
        """Return the fencing levels of a node by index, in one list for each matching target."""
        by_target = defaultdict(list)
        for level in self.cluster.cib.iterfind("configuration/fencing-topology/fencing-level"):
            if self._is_target(level, node):
                keys = ("target", "target-pattern", "target-attribute", "target-value")
                by_target[tuple(map(level.get, keys))].append(level)
        by_name = [levels for (name, *_), levels in by_target.items() if name]
        return [
            sorted(levels, key=lambda level: parse_score(level.get("index")))
            for levels in by_name or by_target.values()
        ]

    def is_offered(self, name: str, node: str) -> bool:
        """Tell whether a remaining node would use this device against a node."""
        if name not in self.devices or self.devices[name].agent == "fence_watchdog":
            return False
        survivors = self.cluster.list_survivors(node)
        is_registered = any((name, survivor) in self.registrations for survivor in survivors)
        return is_registered and name not in self.disabled and self.has_as_target(name, node)

    def switches_off(self, name: str) -> bool:
        """Tell whether a device can make sure that a silent node is off."""
        return not self.explain_powerless(name)

    def explain_powerless(self, name: str) -> str:
        """Say why a device cannot make sure that a silent node is off; "" if it can."""
        device = self.devices[name]
        if device.agent in (*NEEDS_LIVE_NODE, *POWERLESS):
            why = NEEDS_LIVE_NODE.get(device.agent, "reports success, and switches nothing off")
            return f"{name} ({device.agent}) {why}"
        action = "reboot" if self.options.get("stonith-action", "reboot") == "reboot" else "off"
        if device.runs(action).lower() not in ("reboot", "off", "poweroff", "reset"):
            return f"a parameter of {name} replaces its {action} by an action that does not fence"
        return ""

    def has_as_target(self, name: str, node: str) -> bool:
        """Tell whether a device would switch this node. Without a list, we trust the device."""
        device = self.devices[name]
        has_list = {"pcmk_host_list", "pcmk_host_map"} & device.params.keys()
        check = device.params.get("pcmk_host_check", "static-list" if has_list else "status")
        if check.lower() not in ("static-list", "none", "status", "dynamic-list"):
            return False
        if check.lower() == "static-list" and node.lower() not in device.hosts:
            return False
        return not self.is_wired_elsewhere(name, node)

    def is_wired_elsewhere(self, name: str, node: str) -> bool:
        """Tell whether the agent's own parameters fix another machine, whatever the fencer asks."""
        device = self.devices[name]
        names = {machine.get("name", "").lower() for machine in self.cluster.machines}
        keys = ("plug", "port") if device.agent.startswith("fence_") else ("hostname", "hostlist")
        machines = {
            entry.partition(":")[0]  # external/libvirt lists NODE:DOMAIN
            for key in keys
            for entry in re.findall(r"[^\s,;]+", device.params.get(key, "").lower())
        }
        if not machines or machines & {node.lower(), device.aliases.get(node.lower(), "").lower()}:
            return False
        # A machine may have another name than its node, but one machine is not several nodes.
        return bool(machines & names) or len(names.intersection(device.hosts)) > len(machines)

    @property
    def has_watchdog_timeout(self) -> bool:
        """True if the cluster waits for a lost node's watchdog. A negative time means sbd's own."""
        return bool(re.match(r"-?0*[1-9]", self.options.get("stonith-watchdog-timeout", "")))

    def explain_watchdog(self, node: str) -> str:
        """Say why the cluster cannot rely on a node's watchdog; "" if it can."""
        if not self.has_watchdog_timeout:
            return "sbd's watchdog fences nothing without stonith-watchdog-timeout"
        if not parse_boolean(self.options.get("have-watchdog", "")):
            return "have-watchdog is not true, so sbd does not run"
        device = self.devices.get(WATCHDOG)
        is_in_force = device and device.agent == "fence_watchdog" and WATCHDOG not in self.disabled
        if device and is_in_force and device.hosts and node.lower() not in device.hosts:
            return f"the host list of the device {WATCHDOG} leaves it out"
        if self.votes.is_two_node:
            return (
                "a watchdog alone cannot fence in a pair: sbd resets the node that is left, too, "
                "unless it has a disk or a quorum device"
            )
        if not self.votes.has_majority(self.cluster.list_survivors(node)):
            return "sbd resets the remaining nodes, too, since they lose their quorum"
        return ""

    def can_succeed(self, name: str, node: str) -> bool:
        """Tell whether a device in a level would report that it has fenced a silent node."""
        if name == WATCHDOG:
            return not self.explain_watchdog(node)
        return self.is_offered(name, node) and self.devices[name].agent not in NEEDS_LIVE_NODE

    @cached_property
    def disabled(self) -> set[str]:
        """The resources whose target role is Stopped."""
        resources = self.cluster.at_rest.status.iterfind("resources//resource")
        return {
            name_of(item) for item in resources if item.get("target_role", "").lower() == "stopped"
        }

    @cached_property
    def registrations(self) -> set[tuple[str, str]]:
        """(device, node) for each node from which a device can be used."""
        return self.list_registrations(self.cib) if self.devices else set()

    @cached_property
    def cib(self) -> Element:
        """The CIB as the fencer sees it: only location constraints count, and no node's state.

        We keep the failures of the devices, since a device that cannot start will not fence either.
        """
        cib = scheduler.copy_with_all_managed(self.cluster.at_rest.cib)
        unwanted = (
            "configuration/constraints/*[not(self::rsc_location)] | configuration//utilization"
            " | configuration/nodes//nvpair[@name='standby' or @name='maintenance']"
            " | configuration/crm_config//nvpair[@name='maintenance-mode']"
        )
        for element in configuration.select(cib, unwanted):
            scheduler.remove(element)
        for pair in cib.findall("status//transient_attributes//nvpair"):
            counted = FAIL_COUNT.fullmatch(pair.get("name", ""))
            if not counted or counted[1] not in self.devices:
                scheduler.remove(pair)
        for history in cib.findall("status//lrm_resource"):
            has_failed = history.xpath("lrm_rsc_op[contains(@id, '_last_failure_')]")
            if not has_failed or name_of(history) not in self.devices:
                scheduler.remove(history)
        return cib

    def list_registrations(self, cib: Element) -> set[tuple[str, str]]:
        """Ask the scheduler for each (device, node) with a score of at least 0."""
        first_scores: dict[tuple[str, str], str] = {}
        for resource, node, score in scheduler.compute_all_scores(self.shell, cib):
            # Later scores of a clone or a group depend on where its other parts went.
            first_scores.setdefault((resource_tree.strip_instance_number(resource), node), score)
        return {
            (name, node)
            for (name, node), score in first_scores.items()
            if name in self.devices and parse_score(score) >= 0
        }

    def _choose_level(self, levels: list[Element], node: str) -> list[str]:
        """Return the devices of the first level that succeeds, if they really fence the node."""
        for level in levels:
            names = list_level_devices(level)
            if all(self.can_succeed(name, node) for name in names):
                is_real = any(name == WATCHDOG or self.switches_off(name) for name in names)
                return names if is_real else []
        return []

    def _is_target(self, level: Element, node: str) -> bool:
        """Tell whether a fencing level is for this node, by its name, a pattern or an attribute."""
        if (pattern := level.get("target-pattern")) is not None:
            return _matches(pattern, node)
        if attribute := level.get("target-attribute"):
            pair = "configuration/nodes/node[@uname=$node]/*/nvpair[@name=$name and @value=$value]"
            value = level.get("target-value", "")
            return bool(self.cluster.cib.xpath(pair, node=node, name=attribute, value=value))
        return level.get("target", "").lower() == node.lower()


def list_level_devices(level: Element) -> list[str]:
    return level.get("devices", "").split(",")


def _matches(pattern: str, node: str) -> bool:
    """Tell whether an extended regular expression (regex(7)) is valid, and matches a name."""
    classes = {
        "digit": "0-9",
        "alpha": "a-zA-Z",
        "alnum": "a-zA-Z0-9",
        "lower": "a-z",
        "upper": "A-Z",
    }
    for name, letters in classes.items():
        pattern = pattern.replace(f"[:{name}:]", letters)
    try:
        return re.search(pattern.replace(r"\d", "d"), node) is not None  # regex(7) has no \d
    except re.PatternError:
        return False
