"""The faults that `halab drill` and `make drills` inject, each by its name."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from enum import StrEnum
from typing import Literal

from halab.core.errors import make_unknown_name_error
from halab.drills import faults
from halab.drills.faults import Fault, processes
from halab.drills.node_repair import PACEMAKER
lazy from halab.drills.service import Service
lazy from halab.lab.node import Node


class Breaks(StrEnum):
    """What a fault breaks. The values are the headings of the list of faults."""

    SERVICE = "The service"
    NODE = "The node"
    NETWORK = "The network"
    DAEMONS = "The cluster's daemons and files"
    NOTHING = "Nothing: an administrator's work"

    @property
    def may_fence(self) -> bool:
        """Whether such a fault explains that the cluster fences its node."""
        return self not in (Breaks.SERVICE, Breaks.NOTHING)


@dataclass(frozen=True)
class Entry:
    """One fault of the catalogue.

    Attributes:
        breaks: its kind.
        about: what happens, in a few words.
        inject: makes the fault, from the node that serves and from its service.
        by_hand: how to cause it on a real server.
        undo_by_hand: how to undo it there.
        expected_on: the node that should serve afterwards. `any` is for a fault that the cluster
            can mend in place, and `unaffected` for one that a client should not notice.
        is_silent: corosync must notice by its timeouts that the node is lost.
        describe_rest: says what the cluster has not mended yet, where a client cannot see that.
    """

    breaks: Breaks
    about: str
    inject: Callable[[Node, Service], Fault]
    by_hand: str
    undo_by_hand: str
    expected_on: Literal["another", "any", "unaffected"] = "another"
    is_silent: bool = False
    describe_rest: Callable[[Node, Service], str] = lambda node, service: ""


@contextmanager
def _with_restart(fault: Fault, node: Node, unit: str) -> Iterator[None]:
    """Inject a fault, and then restart the unit that will notice it."""
    with fault:
        node.run("systemctl restart %s", unit, timeout=120)
        yield


def _add_address_elsewhere(node: Node, service: Service) -> Fault:
    other = next(other for other in node.lab if other.name != node.name)
    return faults.address_added(other)


def _make_daemon_entry(daemon: str) -> Entry:
    return Entry(
        Breaks.DAEMONS,
        f"{daemon} is killed",
        lambda node, _: faults.killed(node, daemon),
        f"kill -KILL $(pidof {daemon})",
        "nothing: pacemaker or systemd starts it again",
        expected_on="unaffected",
    )


_CLEAN_UP = "crm_resource --cleanup, once the cluster has recovered"
_START_CLUSTER = "systemctl start corosync pacemaker"
_IF_FENCED = f"if the node was fenced, {_START_CLUSTER}"
_DROP_IN = "iptables -I INPUT -s OTHER_NODE -j DROP"
_DROP_OUT = "iptables -I OUTPUT -d OTHER_NODE -j DROP"
_DELETE_RULES = f"the same commands with -D in place of -I; {_IF_FENCED}"

#: Name -> fault, in the order in which halab lists them.
FAULTS: dict[str, Entry] = {
    "service-killed": Entry(
        Breaks.SERVICE,
        "the service's own processes are killed",
        processes.service_killed,
        "systemctl kill --signal=KILL UNIT, or pkill -KILL -x PROGRAM",
        _CLEAN_UP,
        expected_on="any",
    ),
    "service-frozen": Entry(
        Breaks.SERVICE,
        "the service's own processes hang",
        processes.service_frozen,
        "systemctl kill --signal=STOP UNIT, or pkill -STOP -x PROGRAM",
        f"the same command with CONT; {_CLEAN_UP}",
        expected_on="any",
        describe_rest=processes.describe_frozen,
    ),
    "apache2-killed": Entry(
        Breaks.SERVICE,
        "the web server is killed",
        lambda node, _: faults.killed(node, "apache2"),
        "pkill -KILL -x apache2",
        _CLEAN_UP,
        expected_on="any",
    ),
    "address-removed": Entry(
        Breaks.SERVICE,
        "the address is deleted by hand",
        lambda node, _: faults.address_removed(node),
        "ip address del ADDRESS/PREFIX dev INTERFACE",
        _CLEAN_UP,
        expected_on="any",
    ),
    "address-added": Entry(
        Breaks.SERVICE,
        "a second node is given the address by hand",
        _add_address_elsewhere,
        "on another node: ip address add ADDRESS/PREFIX dev INTERFACE",
        "the same command with del",
        expected_on="unaffected",
    ),
    "power-cut": Entry(
        Breaks.NODE,
        "the power fails",
        lambda node, _: faults.power_cut(node),
        "switch the server off at its management controller, without a shutdown",
        f"switch it on; {_START_CLUSTER}",
        is_silent=True,
    ),
    "paused": Entry(
        Breaks.NODE,
        "the whole node hangs, and resumes later",
        lambda node, _: faults.paused(node),
        "virsh suspend MACHINE, or on hardware: echo c > /proc/sysrq-trigger",
        f"virsh resume MACHINE; {_IF_FENCED}",
        is_silent=True,
    ),
    "disk-full": Entry(
        Breaks.NODE,
        "nothing can be written to the node's disk",
        lambda node, _: faults.disk_full(node),
        "dd if=/dev/zero of=/var/lib/pacemaker/full bs=1M",
        "rm /var/lib/pacemaker/full",
        expected_on="unaffected",
    ),
    "partition": Entry(
        Breaks.NETWORK,
        "the node is cut off from the others",
        lambda node, _: faults.partition(node.lab, [node]),
        f"for each address of the other nodes: {_DROP_IN}; {_DROP_OUT}",
        _DELETE_RULES,
        is_silent=True,
    ),
    "partition-in": Entry(
        Breaks.NETWORK,
        "the node hears nothing from the others",
        lambda node, _: faults.partition(node.lab, [node], "in"),
        f"for each address of the other nodes: {_DROP_IN}",
        _DELETE_RULES,
        is_silent=True,
    ),
    "partition-out": Entry(
        Breaks.NETWORK,
        "nobody hears the node",
        lambda node, _: faults.partition(node.lab, [node], "out"),
        f"for each address of the other nodes: {_DROP_OUT}",
        _DELETE_RULES,
        is_silent=True,
    ),
    "cable-pulled": Entry(
        Breaks.NETWORK,
        "the node's cable is pulled",
        lambda node, _: faults.cable_pulled(node),
        "pull the cable, or shut its port on the switch",
        f"plug it in; {_IF_FENCED}",
        is_silent=True,
    ),
    "disturbed": Entry(
        Breaks.NETWORK,
        "5 % loss and 100 ms delay",
        lambda node, _: faults.disturbed(node, loss=5, delay=100),
        "tc qdisc add dev INTERFACE root netem loss 5% delay 100ms",
        "tc qdisc del dev INTERFACE root",
        expected_on="unaffected",
    ),
    "corosync-killed": Entry(
        Breaks.DAEMONS,
        "corosync is killed",
        lambda node, _: faults.killed(node, "corosync"),
        "pkill -KILL -x corosync",
        _START_CLUSTER,
        is_silent=True,
    ),
    "corosync-paused": Entry(
        Breaks.DAEMONS,
        "corosync hangs, and resumes later",
        lambda node, _: faults.paused(node, "corosync"),
        "pkill -STOP -x corosync",
        f"pkill -CONT -x corosync; {_IF_FENCED}",
        is_silent=True,
    ),
    **{f"{daemon}-killed": _make_daemon_entry(daemon) for daemon in PACEMAKER},
    "conf-damaged": Entry(
        Breaks.DAEMONS,
        "corosync is restarted with a damaged corosync.conf",
        lambda node, _: _with_restart(faults.conf_damaged(node), node, "corosync"),
        "save corosync.conf, delete its second half, and run systemctl restart corosync",
        f"put the file back; {_START_CLUSTER}",
    ),
    "cib-damaged": Entry(
        Breaks.DAEMONS,
        "pacemaker is restarted with a damaged CIB",
        lambda node, _: _with_restart(faults.cib_damaged(node), node, "pacemaker"),
        "truncate -s 1k /var/lib/pacemaker/cib/cib.xml; systemctl restart pacemaker",
        "stop pacemaker on that node, delete its cib.xml and cib.xml.sig, and start it",
    ),
    "move": Entry(
        Breaks.NOTHING,
        "the service is moved away (crm resource move)",
        lambda node, service: faults.moved(node, service.resources[-1]),
        "crm_resource --ban --resource RESOURCE --node NODE",
        "crm_resource --clear --resource RESOURCE",
    ),
    "standby": Entry(
        Breaks.NOTHING,
        "the node is put in standby",
        lambda node, _: faults.standby(node),
        "crm_standby --node NODE --update on",
        "crm_standby --node NODE --delete",
    ),
    "stopped": Entry(
        Breaks.NOTHING,
        "pacemaker and corosync are stopped in order",
        lambda node, _: faults.stopped(node),
        "systemctl stop pacemaker corosync",
        _START_CLUSTER,
    ),
    "maintenance": Entry(
        Breaks.NOTHING,
        "the cluster is in maintenance mode",
        lambda node, _: faults.maintenance(node.lab),
        "crm_attribute --name maintenance-mode --update true",
        "crm_attribute --name maintenance-mode --delete",
        expected_on="unaffected",
    ),
}

#: The name of the acceptance test, which repeats each of its faults on each node.
GO_LIVE = "go-live"
GO_LIVE_FAULTS = (
    "service-killed",
    "standby",
    "power-cut",
    "paused",
    "partition",
    "corosync-killed",
)
#: These break Apache or the virtual IP, whichever service a client watches.
ONLY_FOR_THE_COURSE = ("apache2-killed", "address-removed", "address-added")
#: These need to know the service's processes.
NEED_PROCESSES = ("service-killed", "service-frozen")


def find(name: str) -> Entry:
    """Return the fault of that name. Raises UsageError for an unknown name."""
    if name not in FAULTS:
        raise make_unknown_name_error("fault", name, [*FAULTS, GO_LIVE], see="halab drill")
    return FAULTS[name]


def expand(names: Sequence[str]) -> list[str]:
    """Return these faults once each, with `go-live` replaced by its faults. Raises UsageError."""
    expanded: list[str] = []
    for name in names:
        expanded += GO_LIVE_FAULTS if name == GO_LIVE else [name]
    for name in expanded:
        find(name)
    return list(dict.fromkeys(expanded))
