"""What chapter 07 does behind its cells."""

import re

from lxml import etree

from halab.cluster import cib_edits, fencing, pacemaker
from halab.core.errors import StudentError
from halab.core.timeouts import eventually
from halab.drills import until
from halab.experiments.undo import undo_experiments
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import stonith
from ..common.starting_state import confirm_start_over
from ..trouble import Trouble
from . import experiments
from .fencing_setup import disable, host_map

__all__ = ["FenceDevice", "missing", "start_over", "trouble"]

EXPERIMENTS = experiments.EXPERIMENTS
MAP = "crm_resource --resource Fencing --%s-parameter pcmk_host_map"
_SET = "crm_resource --resource %s --set-parameter %s --parameter-value %s"
#: The configuration from before the diagnosis, on the first node.
_BEFORE = "/var/lib/halab-devices.xml"
#: The same just after that fault, to tell it from the student's later changes.
_PLANTED = "/var/lib/halab-planted.xml"
#: Succeeds on a node whose disk has work of this chapter.
HAS_WORK = "test -x /usr/sbin/fence_xvm"


def missing(lab: Lab) -> dict[str, object]:
    """Whether fencing is on, and the nodes without a device; empty if all is well."""
    first, *others = lab.nodes
    on = fencing.enabled(first)
    without = [node.name for node in others if not stonith.list_devices_for(first, node.name)]
    if on and not without:
        return {}
    return {"stonith-enabled": on, "without a device": without}


def start_over(lab: Lab) -> None:
    """Switch fencing off, and remove the devices, the key and the delay at boot."""
    confirm_start_over(lab, HAS_WORK)
    undo_experiments(lab, any_chapter=True)
    disable(lab)


def before_try(lab: Lab, exercise: str) -> None:
    """Let systemd forget the units of an earlier try."""
    if exercise == "delay":
        lab.each(lambda node: node.answers and node.run("systemctl daemon-reload"))


def until_monitored(lab: Lab) -> None:
    """Wait until the cluster has started every fence device, whatever its name."""

    def places() -> dict[str, tuple[str, ...]]:
        status = pacemaker.status(lab.nodes[0])
        return {name: status.resources.get(name, ()) for name in status.devices}

    eventually(
        places,
        lambda seen: seen and all(seen.values()),
        within="resource",
        what="the fence device runs",
        retry=(StudentError,),
    )
    until.idle(lab.nodes[0])


def _devices_of(node: Node) -> list[stonith.Device]:
    """The devices with which the first node would fence this one."""
    first = node.lab.nodes[0]
    names = stonith.list_devices_for(first, node.name)
    return [device for name, device in stonith.read_devices(first).items() if name in names]


def _no_device(lab: Lab) -> dict[str, object]:
    return {} if _devices_of(lab[3]) else {f"a device for {lab[3].name}": None}


def _wrong_machine(lab: Lab) -> None:
    """Give the third node a machine whose name lacks the zero."""
    first, third, machine = lab[1], lab[3], f"{lab.settings.node_name}3"
    first.put(etree.tostring(cib_edits.read(first)).decode(), _BEFORE)
    for device in _devices_of(third):
        name, value = device.argument, machine
        if name not in device.params:
            name = "pcmk_host_map"
            entries = re.split(r"[;\s]+", device.params.get(name, host_map(lab)))
            others = [one for one in entries if one and not one.lower().startswith(third.name)]
            value = ";".join([*others, f"{third.name}:{machine}"])
        first.check_output(_SET, device.name, name, value)
    first.put(etree.tostring(cib_edits.read(first)).decode(), _PLANTED)
    until_monitored(lab)
    first.run("stonith_admin --reboot %s --timeout 10", third.name)


def _right_machine(lab: Lab) -> bool:
    """Bring the devices back as they were, unless each node has a device for its own machine."""
    first = lab[1]

    def is_right(node: Node) -> bool:
        devices = stonith.read_devices(first)
        names = stonith.list_devices_for(lab[2] if node is first else first, node.name)
        machines = {devices[name].port(node.name) for name in names if name in devices}
        return bool(machines) and machines <= {node.name, node.identity.uuid}

    until.idle(first)
    broken = not all(map(is_right, lab))
    if broken and (saved := first.run("cat %s", _BEFORE).stdout):
        now = cib_edits.read(first)
        planted = first.run("cat %s", _PLANTED).stdout
        if planted and cib_edits.changed(pacemaker.parse(planted, "configuration"), now):
            print(f"Your changes since our fault are saved in {cib_edits.keep(first, now)}.")
        before = cib_edits.objects(pacemaker.parse(saved, "configuration"))
        devices = stonith.read_devices(first)
        for name, one in before.items():
            if one.get("class") == "stonith" or name in devices:
                cib_edits.put_back(now, one)
        if added := sorted(devices.keys() - before.keys()):
            cib_edits.remove(now, added)
            print(f"Your earlier devices are back, in place of {', '.join(added)}.")
        cib_edits.write(first, now)
    elif broken:  # an older halab has caused the fault
        first.check_output(f"{MAP} --parameter-value %s", "set", host_map(lab))
    first.run("rm -f %s %s", _BEFORE, _PLANTED)
    first.check_output("stonith_admin --cleanup --history %s", lab[3].name)
    until.idle(first)
    return broken


trouble = Trouble("unfenced", _no_device, _wrong_machine, _right_machine)
