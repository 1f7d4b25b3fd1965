"""The faults that `halab drill` and `make drills` inject, each by its name."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Literal

from halab.core.errors import unknown
from halab.drills import faults
from halab.drills.faults import Fault
from halab.drills.node_repair import PACEMAKER
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


@dataclass(frozen=True)
class Entry:
    """One fault of the catalogue.

    Attributes:
        about: what breaks, in a few words.
        inject: makes the fault, for the node that serves.
        page: where the page is expected after it: on `another` node, on the `same`; `on`: it never
            goes away.
        loss: whether corosync must detect by its timeouts that the node is lost.
        on_service: replaces `inject` in a drill, if the fault needs the service's resources.
    """

    about: str
    inject: Callable[[Lab, Node], Fault]
    page: Literal["another", "same", "on"] = "another"
    loss: bool = False
    on_service: Callable[[Node, tuple[str, ...]], Fault] | None = None


@contextmanager
def _with_restart(fault: Fault, node: Node, unit: str) -> Iterator[None]:
    """The fault, and a restart of the systemd unit that notices it."""
    with fault:
        node.run("systemctl restart %s", unit, timeout=120)
        yield


def _conf_damaged(lab: Lab, node: Node) -> Fault:
    return _with_restart(faults.conf_damaged(node), node, "corosync")


def _cib_damaged(lab: Lab, node: Node) -> Fault:
    return _with_restart(faults.cib_damaged(node), node, "pacemaker")


def _address_added(lab: Lab, node: Node) -> Fault:
    other = next(other for other in lab if other.name != node.name)
    return faults.address_added(other)


def _killed(daemon: str) -> Callable[[Lab, Node], Fault]:
    return lambda lab, node: faults.killed(node, daemon)


#: name -> fault, in the order of the table of measured results.
FAULTS: dict[str, Entry] = {
    "move": Entry(
        "the web server is moved away (crm resource move)",
        lambda lab, node: faults.moved(node),
        on_service=lambda node, service: faults.moved(node, service[-1]),
    ),
    "standby": Entry(
        "the node is put in standby",
        lambda lab, node: faults.standby(node),
    ),
    "stopped": Entry(
        "pacemaker and corosync are stopped in order",
        lambda lab, node: faults.stopped(node),
    ),
    "maintenance": Entry(
        "the cluster is in maintenance mode",
        lambda lab, node: faults.maintenance(lab),
        page="on",
    ),
    "apache2-killed": Entry("the web server is killed", _killed("apache2"), page="same"),
    "address-removed": Entry(
        "the address is deleted by hand",
        lambda lab, node: faults.address_removed(node),
        page="same",
    ),
    "address-added": Entry(
        "a second node is given the address by hand",
        _address_added,
        page="on",
    ),
    "power-cut": Entry(
        "the power fails",
        lambda lab, node: faults.power_cut(node),
        loss=True,
    ),
    "paused": Entry(
        "the whole node hangs, and resumes later",
        lambda lab, node: faults.paused(node),
        loss=True,
    ),
    "corosync-killed": Entry("corosync is killed", _killed("corosync"), loss=True),
    "corosync-paused": Entry(
        "corosync hangs, and resumes later",
        lambda lab, node: faults.paused(node, "corosync"),
        loss=True,
    ),
    "partition": Entry(
        "the node is cut off from the others",
        lambda lab, node: faults.partition(lab, [node]),
        loss=True,
    ),
    "partition-in": Entry(
        "the node hears nothing from the others",
        lambda lab, node: faults.partition(lab, [node], "in"),
        loss=True,
    ),
    "partition-out": Entry(
        "nobody hears the node",
        lambda lab, node: faults.partition(lab, [node], "out"),
        loss=True,
    ),
    "cable-pulled": Entry(
        "the node's cable is pulled",
        lambda lab, node: faults.cable_pulled(node),
        loss=True,
    ),
    **{
        f"{daemon}-killed": Entry(f"{daemon} is killed", _killed(daemon), page="on")
        for daemon in PACEMAKER
    },
    "disk-full": Entry(
        "nothing can be written to the node's disk",
        lambda lab, node: faults.disk_full(node),
        page="on",
    ),
    "conf-damaged": Entry("corosync is restarted with a damaged corosync.conf", _conf_damaged),
    "cib-damaged": Entry("pacemaker is restarted with a damaged CIB", _cib_damaged),
    "disturbed": Entry(
        "5 % loss and 100 ms delay",
        lambda lab, node: faults.disturbed(node, loss=5, delay=100),
        page="on",
    ),
}


#: These break Apache or the virtual IP, whichever service a client watches.
OF_THE_COURSE = ("apache2-killed", "address-removed", "address-added")


def find(name: str) -> Entry:
    """The fault of that name. Raises UsageError for an unknown name."""
    if name not in FAULTS:
        raise unknown("fault", name, FAULTS, see="halab drill")
    return FAULTS[name]
