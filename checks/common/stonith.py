"""Fence devices, and what their agents answer. Pacemaker calls them STONITH resources.

pacemaker-fenced(7) says how a node's name becomes the agent's target: `pcmk_host_map`,
`pcmk_host_argument`.
"""

import re

from halab.cluster import effective, pacemaker, resource_tree
from halab.cluster.errors import Unobserved
from halab.cluster.fence_device import Device as Device
from halab.cluster.fencing import KEY
from halab.core import machine_load
from halab.core.errors import DeadlinePassed, StudentError
from halab.core.shell import Shell

#: The power state that a fence agent reports with its exit status (Fence Agent API).
POWER = {0: "on", 2: "off"}
#: What `read_power_state` returns for an agent that hangs.
SILENT = "no answer"


def read_devices(node: Shell) -> dict[str, Device]:
    """Return id -> each configured fence device, with its effective values; sorted by id.

    Raises as `effective.resources` does.
    """
    resources = effective.resources(node, pacemaker.cib(node), node.name)
    by_id = {}
    for name, resource in sorted(resources.items()):
        kind, _, agent = resource.agent.partition(":")
        if kind == "stonith":
            by_id[name] = Device(name, agent, resource.params, bool(resource.monitors))
    return by_id


def find_key_file(node: Shell) -> str:
    """Return the path of the first fence_xvm device's key: its parameter, or the default."""
    for device in read_devices(node).values():
        if device.agent == "fence_xvm":
            return device.params.get("key_file", KEY)
    return KEY


def parse_items(text: str) -> tuple[str, ...]:
    """Return the sorted names in the XML of `stonith_admin --list` or `--list-installed`.

    Raises StudentError.
    """
    names = []
    for item in pacemaker.parse_result(text).iterfind("./list/item"):
        names.append(item.text or "")
    return tuple(sorted(names))


def list_devices_for(node: Shell, target: str) -> tuple[str, ...]:
    """Return the ids of the devices that this node's fencer would use for the target.

    Raises StudentError when it does not answer.
    """
    return tuple(
        sorted(set(map(resource_tree.strip_instance_number, _ask_fencer(node, "--list", target))))
    )


def list_agents(node: Shell) -> tuple[str, ...]:
    """Return the fence agents that are installed on the node."""
    return _ask_fencer(node, "--list-installed")


def _ask_fencer(node: Shell, *options: str) -> tuple[str, ...]:
    """Return the names that `stonith_admin` lists with these options. Raises Unobserved."""
    answer = node.run("stonith_admin --output-as=xml" + " %s" * len(options), *options, timeout=30)
    try:
        return parse_items(answer.stdout)
    except StudentError as error:
        observed = answer.stderr.strip() or error.seen
        raise Unobserved(
            f"the fencer answers on {node.name}", observed, pacemaker.SERVICE
        ) from None


class AgentError(str):
    """The answer of a fence agent that has failed at once: its exit status and its first line."""


def read_power_state(node: Shell, device: Device, target: str) -> str:
    """Run the device's agent on this node, and return the power state of the target.

    That is `on`, `off`, `no answer`, or the agent's exit status with the first line that it
    printed.
    """
    request = device.request("status", target).encode()
    agent = "/usr/sbin/%s" % device.agent
    try:
        try:
            answer = node.run(agent, input=request, timeout=10)
        except DeadlinePassed:  # a request may get lost while the device's monitor runs, so retry
            answer = node.run(agent, input=request, timeout=20)
    except DeadlinePassed:  # with a wrong key or address, fence_xvm waits for 30 s
        if machine_load.is_overloaded():
            raise
        node.run("true", timeout=1)  # if the whole node is slow, the error remains the lab's
        return SILENT
    if answer.status in POWER:
        return POWER[answer.status]
    failure = f"exit status {answer.status}"
    output = (answer.stdout + answer.stderr).strip()
    if output:
        failure += f" ({output.splitlines()[0]})"
    return AgentError(failure)


def read_attempts(node: Shell, target: str, since: float) -> list[str]:
    """Return what this node's fencer has logged about fencing the target, oldest first.

    A line says that a device succeeded, failed, has to wait, or cannot be reached. We add a remark
    if the device was asked for another action than the cluster wanted. `since` is in seconds on the
    node's clock.
    """
    # The texts are in pacemaker's daemons/fenced, fenced_commands.c and fenced_remote.c.
    pattern = re.compile(
        r"(?:Operation|Delaying|Couldn't find) .*\b(?P<action>reboot|off)\b.* "
        rf"{re.escape(target)} using (?P<device>\S+).*"
    )
    command = "journalctl --quiet --no-pager --output=cat --identifier=pacemaker-fenced --since=@%s"
    lines = node.run(command, round(since, 3), timeout=20).stdout.splitlines()
    by_id = read_devices(node)
    messages = []
    for match in filter(None, map(pattern.search, lines)):
        text = re.sub(r" \[\d+\]", "", match[0])  # without the agent's process id
        device = by_id.get(resource_tree.strip_instance_number(match["device"]))
        if device and device.runs(match["action"]) != match["action"]:
            text += f": {device.name} was asked for `{device.runs(match['action'])}`"
        messages.append(text)
    return messages
