"""Switch fencing on with all steps of chapter 07, and off again.

The chapter uses `disable` to start over; tests and `tools/campaign.py` also use `enable`.
`halab.cluster.fencing` reads the state of fencing.
"""

import secrets

from halab.cluster import cib_edits, corosync, fencing, pacemaker
from halab.cluster.fencing import compute_boot_delay
from halab.core.errors import StudentError
from halab.core.timeouts import eventually
from halab.lab.fence_device import FenceDevice
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

from ..common import stonith

#: The name of the resource.
NAME = "Fencing"
#: Bytes of a key (fence_xvm(8): at most 4096).
KEY_BYTES = 4096
#: Exit statuses of fence_xvm for `status`: on, and off (fence_xvm(8)).
ON_OR_OFF = (0, 2)
#: A unit that holds corosync back at boot, and only then: nothing else starts it (systemd.unit(5),
#: Before=).
DELAY_UNIT, DELAY_FILE = "corosync-delay", "/etc/systemd/system/corosync-delay.service"
DELAY = """[Unit]
Description=Wait until the others have noticed that this node was away
Before=corosync.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sleep {seconds}

[Install]
WantedBy=multi-user.target
"""
PRIMITIVE = (
    "crm configure primitive %s stonith:fence_xvm params key_file=%s pcmk_host_map=%s "
    "op monitor interval=60s"
)
#: From pacemaker 3.0.2 on, `fencing-enabled` would override the name that every version knows.
ENABLED = (
    "crm_attribute --type crm_config --name stonith-enabled --update %s && "
    "crm_attribute --type crm_config --name fencing-enabled --delete"
)


def enable(lab: Lab) -> None:
    """Fence every node for real, as chapter 07 does. Safe to repeat.

    Raises DeadlinePassed when a node does not get every node's power status from the device."""
    first = lab.nodes[0]
    key = secrets.token_bytes(KEY_BYTES)
    seconds = compute_boot_delay(*corosync.timeouts(corosync.cmap(first)))
    lab.each(lambda node: _prepare(node, key, seconds))
    FenceDevice(lab).start(key)
    if NAME not in stonith.read_devices(first):
        first.check_output(PRIMITIVE, NAME, fencing.KEY, build_host_map(lab))
    first.check_output("crm_resource --cleanup --resource %s", NAME)
    first.check_output(ENABLED, "true")
    eventually(
        lambda: lab.where(NAME), within="resource", what=f"{NAME} runs", retry=(StudentError,)
    )
    eventually(
        lambda: lab.each(lambda node: _list_unanswered(lab, node)),
        lambda unanswered: not any(unanswered.values()),
        within="fact",
        what="every node gets every node's power status from the device",
    )


def disable(lab: Lab) -> None:
    """Go back to the stopgap of chapter 03: stonith-enabled=false, no device, no topology.

    Safe to repeat."""
    first = lab.nodes[0]
    # crm_attribute refuses a property that stands in several sets.
    path = "configuration/crm_config/*/nvpair[@name='stonith-enabled']"
    if len(pairs := pacemaker.cib(first).findall(path)) > 1:
        cib_edits.remove_from_cluster(first, *(pair.get("id", "") for pair in pairs[1:]))
    first.check_output(ENABLED, "false")
    first.run("cibadmin --delete-all --force --xpath //fencing-topology", timeout=20)
    cib_edits.remove_from_cluster(first, *pacemaker.status(first).devices)
    eventually(
        lambda: not pacemaker.status(first).devices,
        within="resource",
        what="every device is gone",
        retry=(StudentError,),
    )
    lab.each(_remove_key_and_delay)
    FenceDevice(lab).remove()


def build_host_map(lab: Lab) -> str:
    """Return node:domain for pcmk_host_map: libvirt knows each node under its own name."""
    return ";".join(f"{node.name}:{node.name}" for node in lab)


def _list_unanswered(lab: Lab, node: Node) -> list[str]:
    """Return the nodes whose power state the device does not report to this node."""
    names = []
    for other in lab:
        result = node.run("fence_xvm -o status -H %s -t 3", other.name, timeout=20)
        if result.status not in ON_OR_OFF:
            names.append(other.name)
    return names


def _prepare(node: Node, key: bytes, seconds: int) -> None:
    """Install the agent, the key and the delay unit."""
    node.check_output(
        "test -x /usr/sbin/fence_xvm || { apt-get -qq update && apt-get -qq install fence-virt; }"
    )
    node.check_output("mkdir -p /etc/cluster")
    node.put(key, fencing.KEY, 0o600)
    node.put(DELAY.format(seconds=seconds), DELAY_FILE)
    node.check_output("systemctl daemon-reload && systemctl -q enable %s", DELAY_UNIT)


def _remove_key_and_delay(node: Node) -> None:
    """Remove the key and the delay unit."""
    node.check_output(
        "systemctl -q disable %s 2>/dev/null; rm -f %s %s; rmdir /etc/cluster; "
        "systemctl daemon-reload",
        DELAY_UNIT,
        DELAY_FILE,
        fencing.KEY,
    )
