"""What the course teaches to look for in a CIB. No text quotes a value, which could be a secret."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from shlex import quote

from halab.cluster import effective, pacemaker
from halab.core.shell import Shell

from ..common.fence_delays import compute_device_delay
from ..common.stonith import Device
from .simulation import Outcome, name_of


@dataclass(frozen=True)
class Flaw:
    """One finding, with its repair in both tools. Words in capitals are for the user to fill in."""

    kind: str
    object: str
    problem: str
    consequence: str
    crm: str
    pcs: str
    chapter: str


#: Kind -> the rest of a `Flaw`, worst first. `{}` stands for its object.
KINDS = {
    "fencing-off": (
        "Fencing is off ({})",
        "A node that only looks lost keeps its resources, which then run twice.",
        "crm configure property stonith-enabled=true",
        "pcs property set stonith-enabled=true",
        "07",
    ),
    "unfenceable": (
        "No device can fence {}",
        "If this node is lost, the cluster waits for its fencing, and recovers nothing from it.",
        "crm configure primitive DEVICE stonith:AGENT params pcmk_host_list={} op monitor interval=60s",  # noqa: E501
        "pcs stonith create DEVICE AGENT pcmk_host_list={}",
        "07",
    ),
    "quorum-ignored": (
        "The cluster ignores quorum ({})",
        "In a partition, each side fences the other or starts everything. A pair needs two_node in "
        "corosync.conf instead.",
        "crm configure property no-quorum-policy=stop",
        "pcs property set no-quorum-policy=stop",
        "06",
    ),
    "maintenance-mode": (
        "The whole cluster is in maintenance ({})",
        "It monitors and recovers nothing.",
        "crm configure property maintenance-mode=false",
        "pcs property set maintenance-mode=false",
        "10",
    ),
    "runs-nowhere": (
        "{} should run, but runs nowhere",
        "Its service is down now. Look for a stopped resource that it needs, a constraint, a "
        "failure, or a lack of quorum.",
        "crm resource scores",
        "pcs constraint --full",
        "16",
    ),
    "fence-race": (
        "{} have no fence delay",
        "If they lose contact, they may fence each other at once. A quorum device prevents that, "
        "but no CIB shows one: tell `halab audit` with --quorum-device.",
        "crm resource param DEVICE set pcmk_delay_base NODE:10s",
        "pcs stonith update DEVICE pcmk_delay_base=NODE:10s",
        "14",
    ),
    "node-offline": (
        "{} is offline",
        "It can take nothing over.",
        "crm cluster start {}",
        "pcs cluster start {}",
        "06",
    ),
    "node-maintenance": (
        "{} is in maintenance",
        "The cluster neither monitors nor recovers what runs there.",
        "crm node ready {}",
        "pcs node unmaintenance {}",
        "10",
    ),
    "unmanaged": (
        "The cluster does not manage {}",
        "It does not recover this resource after a failure.",
        "crm resource manage {0}; crm resource maintenance {0} off",
        "pcs resource meta {} is-managed=true maintenance=false",
        "10",
    ),
    "failure": (
        "{} has failed, and nobody has cleared that",
        "At its migration-threshold, or after one failed start, it no longer runs on that node. "
        "Mend the cause first.",
        "crm resource cleanup {}",
        "pcs resource cleanup {}",
        "05",
    ),
    "forgotten-move": (
        "A move or a ban has left the constraint {}",
        "It keeps the resource on or off that node for good, which can cause or prolong an outage.",
        "crm configure delete {}",
        "pcs constraint delete {}",
        "05",
    ),
    "standby": (
        "{} is in standby",
        "It can take nothing over.",
        "crm node online {}",
        "pcs node unstandby {}",
        "06",
    ),
    "no-monitor": (
        "{} can run without a monitor",
        "The cluster then does not notice when it fails. Each role needs a monitor, with an "
        "interval of its own.",
        "crm configure monitor {} 30s",
        "pcs resource op add {} monitor interval=30s",
        "04",
    ),
}
#: crm_mon also reports standby for a node that still joins, or after a failure with that on-fail.
LIKE_STANDBY = ("pending", "standby_onfail")
FAIL_COUNT = re.compile(r"fail-count-([^#:]+).*")


def flaws(shell: Shell, cluster: Outcome) -> list[Flaw]:
    """The flaws of a cluster at rest, worst first. Raises StudentError."""
    members = [
        node.get("name", "") for node in cluster.status.iterfind("nodes/node[@type='member']")
    ]
    options = effective.options(shell, cluster.cib)
    resources = effective.resources(shell, cluster.cib, members[0])
    del resources[effective.PLAIN]
    seen = {
        *_of_fencing(cluster, options, resources, members),
        *_of_state(cluster, options),
        *_of_configuration(cluster, options, resources),
    }
    found = []
    for kind, (problem, consequence, crm, pcs, chapter) in KINDS.items():
        for name in sorted(name for one, name in seen if one == kind):
            form = pcs.replace("resource", "stonith") if name in cluster.devices else pcs
            repairs = crm.format(quote(name)), form.format(quote(name))
            found.append(Flaw(kind, name, problem.format(name), consequence, *repairs, chapter))
    return found


def _of_fencing(
    cluster: Outcome,
    options: dict[str, str],
    resources: dict[str, effective.Resource],
    members: list[str],
) -> Iterator[tuple[str, str]]:
    if not pacemaker.parse_boolean(options.get("stonith-enabled", "true")):
        yield "fencing-off", "stonith-enabled"
        return
    # With sbd, a node that is cut off fences itself. A negative timeout means sbd's own.
    if re.match(r"-?0*[1-9]", options.get("stonith-watchdog-timeout", "")):
        return
    enabled = {name_of(one) for one in _resources(cluster) if not _is_disabled(one)}
    devices = {}
    for name in cluster.devices & enabled & resources.keys():
        devices[name] = Device(name, resources[name].agent, resources[name].params, True)
    names = [node.get("name", "") for node in _machines(cluster)]
    usable = {name: _devices_for(cluster, devices, name) for name in names}
    yield from (("unfenceable", name) for name in usable if not usable[name])
    if len(members) == 2 and all(usable[name] for name in members):
        delays = [
            compute_device_delay(one.params, name) for name in members for one in usable[name]
        ]
        if not any(delays) and not pacemaker.parse_duration(
            options.get("priority-fencing-delay", "")
        ):
            yield "fence-race", " and ".join(members)


def _devices_for(cluster: Outcome, devices: dict[str, Device], node: str) -> list[Device]:
    """The devices that may fence a node. If it has levels, one of them must work as a whole."""
    able = {name: one for name, one in devices.items() if _may_fence(one, node)}
    levels: list[set[str]] = []
    for level in cluster.cib.iterfind("configuration/fencing-topology/fencing-level"):
        if level.get("target") == node:
            levels.append(set(level.get("devices", "").split(",")))
    if levels:
        return [able[name] for level in levels if level <= able.keys() for name in level]
    return list(able.values())


def _may_fence(device: Device, node: str) -> bool:
    """Without a static list, only the device itself knows (pacemaker-fenced(7))."""
    has_list = {"pcmk_host_list", "pcmk_host_map"} & device.params.keys()
    if device.params.get("pcmk_host_check", "static-list" if has_list else "") != "static-list":
        return True
    listed = re.split(r"[\s,;]+", device.params.get("pcmk_host_list", "").lower())
    return node.lower() in [*listed, *device.aliases]


def _of_state(cluster: Outcome, options: dict[str, str]) -> Iterator[tuple[str, str]]:
    frozen = set()  # the nodes in maintenance, where every resource shows as unmanaged
    for node in _machines(cluster):
        name = node.get("name", "")
        if node.get("type") == "member" and node.get("online") != "true":
            yield "node-offline", name
        elif node.get("standby") == "true" and "true" not in map(node.get, LIKE_STANDBY):
            yield "standby", name
        if node.get("maintenance") == "true":
            frozen.add(name)
            yield "node-maintenance", name
    if pacemaker.parse_boolean(options.get("maintenance-mode", "false")):
        yield "maintenance-mode", "maintenance-mode"
        return
    defined = {one.get("id") for one in cluster.cib.iterfind("configuration/resources//primitive")}
    active = {name_of(one) for one in _resources(cluster) if one.get("active") == "true"}
    is_spare_site = _lacks_ticket(cluster.cib)
    for one in _resources(cluster):
        name = name_of(one)
        if name not in defined or frozen & {node.get("name") for node in one.iterfind("node")}:
            continue
        if one.get("managed") == "false" and one.get("blocked") != "true":
            yield "unmanaged", _unmanaged_by(cluster.cib, name)
        elif name not in active | cluster.devices and not (_is_disabled(one) or is_spare_site):
            yield "runs-nowhere", name


def _unmanaged_by(cib: pacemaker.Element, name: str) -> str:
    """The outermost group, clone or bundle that has the setting, because a repair belongs there."""
    primitive = next(one for one in cib.iter("primitive") if one.get("id") == name)
    for parent in primitive.iterancestors("group", "clone", "master", "bundle"):
        meta = {one.get("name"): one.get("value") for one in parent.iterfind("meta_attributes/*")}
        is_managed = pacemaker.parse_boolean(meta.get("is-managed") or "true")
        if pacemaker.parse_boolean(meta.get("maintenance") or "false") or not is_managed:
            name = parent.get("id", "")
    return name


def _lacks_ticket(cib: pacemaker.Element) -> bool:
    """Resources that wait for a ticket may well run at another site."""
    granted = "/cib/status/tickets/ticket_state[@granted='true']/@id"
    return bool(cib.xpath(f"configuration/constraints/rsc_ticket[not(@ticket = {granted})]"))


def _of_configuration(
    cluster: Outcome, options: dict[str, str], resources: dict[str, effective.Resource]
) -> Iterator[tuple[str, str]]:
    cib = cluster.cib
    if options.get("no-quorum-policy", "").lower() == "ignore":
        yield "quorum-ignored", "no-quorum-policy"
    for constraint in cib.iterfind("configuration/constraints/rsc_location"):
        name = constraint.get("id", "")
        if name.startswith("cli-") and constraint.find(".//date_expression") is None:
            yield "forgotten-move", name
    defined = {one.get("id", "") for one in cib.iterfind("configuration/resources//primitive")}
    for name in defined & resources.keys():
        if not resources[name].monitors:
            yield "no-monitor", name
    for pair in cib.iterfind("status/node_state/transient_attributes//nvpair"):
        failed = FAIL_COUNT.fullmatch(pair.get("name", ""))
        if failed and failed[1] in defined and pacemaker.parse_score(pair.get("value", "0")) > 0:
            yield "failure", failed[1]


def _machines(cluster: Outcome) -> list[pacemaker.Element]:
    """The cluster's nodes and remote nodes. A guest node is a resource of its host."""
    nodes = cluster.status.iterfind("nodes/node")
    return [one for one in nodes if one.get("type") != "ping" and not one.get("id_as_resource")]


def _resources(cluster: Outcome) -> list[pacemaker.Element]:
    return cluster.status.findall("resources//resource")


def _is_disabled(resource: pacemaker.Element) -> bool:
    """crm_mon shows the target role in force, also if a group or a clone has set it."""
    return resource.get("target_role", "").lower() == "stopped"
