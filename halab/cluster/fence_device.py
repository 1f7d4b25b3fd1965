"""How pacemaker's fencer reads the parameters of a fence device (pacemaker-fenced(7))."""

import re
from dataclasses import dataclass

from halab.cluster import pacemaker

#: An entry of `pcmk_host_map`: everything up to a `;` or a blank that no backslash escapes.
MAP_ENTRY = re.compile(r"(?:\\.|[^; \t])+")
#: What separates a node from its machine in such an entry, unless a backslash escapes it.
MAP_SEPARATOR = re.compile(r"(?<!\\)[:=]")


@dataclass(frozen=True)
class Device:
    """A STONITH resource.

    `name` is its id, `params` are its effective parameters, and `watched` says whether it has a
    recurring monitor.
    """

    name: str
    agent: str
    params: dict[str, str]
    watched: bool

    def port(self, node: str) -> str:
        """Return the machine that the agent is asked to switch for this node.

        That is the agent's own parameter if the configuration sets it, else the name in
        `pcmk_host_map`, else the node's name. As in the fencer, the map may have `=` for `:`, and
        the case of a node's name is ignored.
        """
        if self.argument in self.params:
            return self.params[self.argument]
        return self.aliases.get(node.lower(), node)

    @property
    def aliases(self) -> dict[str, str]:
        """Node -> machine: `pcmk_host_map` as pacemaker 2.1 and 3.0.0 read it.

        A comma separates no pairs. Each `:` begins the value anew, and a backslash escapes
        (fenced_commands.c).
        """
        machines = {}
        for pair in MAP_ENTRY.findall(self.params.get("pcmk_host_map", "")):
            *names, port = MAP_SEPARATOR.split(pair)
            if names := [name for name in names if name]:
                machines[names[-1].lower()] = port.replace("\\", "")
        return machines

    @property
    def hosts(self) -> list[str]:
        """The nodes in the device's list and in its map, in lower case."""
        in_list = re.findall(r"[^\s,;]+", self.params.get("pcmk_host_list", "").lower())
        return [*in_list, *self.aliases]

    @property
    def argument(self) -> str:
        """The agent's parameter that names what to switch; `none` when it has no such parameter."""
        return self.params.get("pcmk_host_argument", "port")

    def runs(self, action: str) -> str:
        """Return the action that the agent gets when the cluster asks for `action`.

        `pcmk_reboot_action` and its like may replace it, and so does the parameter `action`
        (fenced_commands.c).
        """
        given = self.params.get("action", "")  # obsolete, but the fencer still honours it
        if action in ("reboot", "off") and given not in ("", "reboot"):
            return self.params.get(f"pcmk_{action}_action", given)
        return self.params.get(f"pcmk_{action}_action", action)

    def request(self, action: str, node: str) -> str:
        """Return what the fencer writes to the agent's stdin: one `name=value` on each line.

        The fencer's own parameters (pcmk_*) are not passed on.
        """
        lines = [f"action={action}"]
        for name, value in self.params.items():
            if not name.startswith("pcmk_") and name not in (self.argument, "action"):
                lines.append(f"{name}={value}")
        if self.argument != "none":
            lines.append(f"{self.argument}={self.port(node)}")
        return "\n".join([*lines, ""])


def compute_device_delay(params: dict[str, str], target: str) -> int:
    """Return the longest wait of a fence device before it acts on a node, in seconds.

    pacemaker-fenced(7) describes the two pcmk_delay parameters, and fence_xvm(8) `delay`.
    """
    base = params.get("pcmk_delay_base", "")
    # The base is one time for all nodes, or a map such as "node1:5s;node2:0".
    for entry in re.split(r"[;\s]+", base):
        name, colon, value = entry.partition(":")
        if colon and name.lower() == target.lower():
            base = value
            break
    wait = pacemaker.parse_duration(base) // 1000
    # With a maximum, the delay is random and stays below it: at most 9 s for `pcmk_delay_max=10`.
    # A base that reaches the maximum leaves nothing to chance, and is cut down to the maximum.
    if maximum := pacemaker.parse_duration(params.get("pcmk_delay_max", "")) // 1000:
        wait = maximum - 1 if wait < maximum else maximum
    agent_delay = re.match(r"\s*([0-9]{1,9})", params.get("delay", ""))
    return wait + (int(agent_delay[1]) if agent_delay else 0)
