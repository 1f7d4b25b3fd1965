"""Findings about fencing that the chapters with two members, 13 to 15, share."""

from halab.cluster import effective, fencing
from halab.grading import traffic
from halab.grading.expect import Finding, listed
from halab.lab.node import Node

from . import host_maps, stonith


def explain_cannot_fence(node: Node, target: Node, problem: str) -> Finding:
    """Explain why a node cannot fence the target. `problem` comes from `survivor`."""
    devices, symptom = stonith.read_devices(node), f"{node.name} cannot fence {target.name}"
    if not devices:
        lack, hint = "the cluster has no fence device", "create a device for both nodes"
        option = node.run("crm_attribute --name stonith-enabled --query --quiet").stdout.strip()
        if option.lower() in ("false", "off", "no", "n", "0"):
            lack += f", and `stonith-enabled={option}` switches fencing off"
            hint += ", and switch fencing on again"
        return Finding(f"{symptom}, because {lack}.", hint)
    if not devices.keys() & stonith.list_devices_for(node, target.name):
        return _explain_no_device(node, target, devices)
    without_cause = Finding(f"{symptom}: {problem.rstrip('.')}.")
    if not any(device.agent == "fence_xvm" for device in devices.values()):
        return without_cause
    key = stonith.find_key_file(node)
    if node.run("test -e %s", key).ok:
        return traffic.explain_filter(node, traffic.FENCING, symptom) or without_cause
    if target.run("test -e %s", key).ok:
        hint = f"copy that file from {target.name}"
    else:
        hint = f"`key_file` must name the key, which the course keeps in {fencing.KEY}"
    return Finding(
        f"{symptom}, because it does not have the device's key file, {key}.",
        hint,
        command=f"ls -l {key} /etc/cluster",
    )


def _explain_no_device(node: Node, target: Node, devices: dict[str, stonith.Device]) -> Finding:
    """Explain why a node's fencer has none of the configured devices for the target."""
    symptom = f"{node.name} cannot fence {target.name}"
    for name in devices:
        if effective.meta(node, name, "target-role").lower() == "stopped":
            sentence = f"{symptom}, because the device {name} has `target-role=Stopped`."
            return Finding(sentence, "start that resource again", command="crm_mon -1r")
    if finding := host_maps.explain_wrong_form(devices.values(), target.name):
        return finding
    settings = []
    for device in devices.values():
        for key, value in device.params.items():
            if key.startswith("pcmk_host") or key in ("port", "plug", "devices", "key_file"):
                settings.append(f"`{key}={value}` on {device.name}")
    step = f"add {target.name} to a device's list, or as `NODE:MACHINE` to its map"
    if any(target.name.lower() in device.hosts for device in devices.values()):
        step = f"a device names that node, so look for a constraint that bans it from {node.name}"
    return Finding(
        f"{symptom}, because its fencer has no device for that node.",
        f"{step}; your settings are: {listed(settings)}",
        "if `stonith_admin --list-registered` lacks a right device, restart pacemaker there",
        f"stonith_admin --list {target.name}",
    )
