"""The code behind the cells of chapter 07: its hooks, and the fault of its diagnosis.

The notebook has this module as `tools`.
"""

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
from .fencing_setup import build_host_map, disable

__all__ = ["FenceDevice", "missing", "start_over", "trouble"]

EXPERIMENTS = experiments.EXPERIMENTS
MAP = "crm_resource --resource Fencing --%s-parameter pcmk_host_map"
_SET = "crm_resource --resource %s --set-parameter %s --parameter-value %s"
#: The configuration from before the diagnosis, on the first node.
_BEFORE = "/var/lib/halab-devices.xml"
#: The configuration just after we planted the fault, to tell it from the student's later changes.
_PLANTED = "/var/lib/halab-planted.xml"
#: Succeeds on a node whose disk has work of this chapter.
HAS_WORK = "test -x /usr/sbin/fence_xvm"


def missing(lab: Lab) -> dict[str, object]:
    """Return whether fencing is on, and the nodes without a device; empty if all is well."""
    first, *others = lab.nodes
    is_enabled = fencing.is_enabled(first)
    without = [node.name for node in others if not stonith.list_devices_for(first, node.name)]
    if is_enabled and not without:
        return {}
    return {"stonith-enabled": is_enabled, "without a device": without}


def start_over(lab: Lab) -> None:
    """Switch fencing off, and remove the devices, the key and the delay at boot."""
    confirm_start_over(lab, HAS_WORK)
    undo_experiments(lab, any_chapter=True)
    disable(lab)


def before_try(lab: Lab, exercise: str) -> None:
    """Let systemd forget the units of an earlier try."""
    if exercise == "delay":
        lab.each(lambda node: node.answers and node.run("systemctl daemon-reload"))


def _wait_for_devices(lab: Lab) -> None:
    """Wait until the cluster has started every fence device, whatever its name."""

    def read_places() -> dict[str, tuple[str, ...]]:
        status = pacemaker.status(lab.nodes[0])
        return {name: status.resources.get(name, ()) for name in status.devices}

    eventually(
        read_places,
        lambda by_device: by_device and all(by_device.values()),
        within="resource",
        what="the fence device runs",
        retry=(StudentError,),
    )
    until.idle(lab.nodes[0])


def _list_devices_for(node: Node) -> list[stonith.Device]:
    """Return the devices with which the first node would fence this one."""
    first = node.lab.nodes[0]
    names = stonith.list_devices_for(first, node.name)
    return [device for name, device in stonith.read_devices(first).items() if name in names]


def _find_missing_device(lab: Lab) -> dict[str, object]:
    """Return what the diagnosis lacks: a device for the third node. Empty if there is one."""
    return {} if _list_devices_for(lab[3]) else {f"a device for {lab[3].name}": None}


def _plant_wrong_machine(lab: Lab) -> None:
    """Plant the fault: the devices know the third node by a machine that does not exist.

    That machine's name ends in `3` instead of `03`. We then request a fencing, which fails.
    """
    first, third, machine = lab[1], lab[3], f"{lab.settings.node_name}3"
    first.put(etree.tostring(cib_edits.read(first)).decode(), _BEFORE)
    for device in _list_devices_for(third):
        name, value = device.argument, machine
        if name not in device.params:
            name = "pcmk_host_map"
            entries = re.split(r"[;\s]+", device.params.get(name, build_host_map(lab)))
            others = [
                entry for entry in entries if entry and not entry.lower().startswith(third.name)
            ]
            value = ";".join([*others, f"{third.name}:{machine}"])
        first.check_output(_SET, device.name, name, value)
    first.put(etree.tostring(cib_edits.read(first)).decode(), _PLANTED)
    _wait_for_devices(lab)
    first.run("stonith_admin --reboot %s --timeout 10", third.name)


def _repair_devices(lab: Lab) -> bool:
    """Undo the planted fault if it is still there, and tell whether it was.

    The fault is there if a node has no device, or one that would switch another machine. Then the
    devices from before the diagnosis come back, and the student's changes go into a backup.
    """
    first = lab[1]

    def is_right(node: Node) -> bool:
        devices = stonith.read_devices(first)
        names = stonith.list_devices_for(lab[2] if node is first else first, node.name)
        machines = {devices[name].port(node.name) for name in names if name in devices}
        return bool(machines) and machines <= {node.name, node.identity.uuid}

    until.idle(first)
    broken = not all(map(is_right, lab))
    if broken and (saved := first.run("cat %s", _BEFORE).stdout):
        configuration = cib_edits.read(first)
        planted = first.run("cat %s", _PLANTED).stdout
        if planted and cib_edits.list_changed(
            pacemaker.parse(planted, "configuration"), configuration
        ):
            print(
                "Your changes since our fault are saved in "
                f"{cib_edits.save_backup(first, configuration)}."
            )
        saved_objects = cib_edits.index_objects(pacemaker.parse(saved, "configuration"))
        devices = stonith.read_devices(first)
        for name, element in saved_objects.items():
            if element.get("class") == "stonith" or name in devices:
                cib_edits.restore_object(configuration, element)
        if added := sorted(devices.keys() - saved_objects.keys()):
            cib_edits.remove(configuration, added)
            print(f"Your earlier devices are back, in place of {', '.join(added)}.")
        cib_edits.write(first, configuration)
    elif broken:  # an older halab has planted the fault, and saved no configuration
        first.check_output(f"{MAP} --parameter-value %s", "set", build_host_map(lab))
    first.run("rm -f %s %s", _BEFORE, _PLANTED)
    first.check_output("stonith_admin --cleanup --history %s", lab[3].name)
    until.idle(first)
    return broken


trouble = Trouble("unfenced", _find_missing_device, _plant_wrong_machine, _repair_devices)
