"""What a node is: the contract between a lab and the machines under it.

An engine overrides what its capabilities promise (`halab.core.capabilities`). Everything else keeps
the method below, which raises one clear UsageError. What all engines on libvirt have in common
(define, start, stop, console) is the `Hypervisor`'s. A new engine is one module with one class,
named in `halabctl.root_side.engines.selection`.
"""

import socket
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from functools import cached_property
from typing import Any

from halab.access import console
from halab.access.hypervisor import Hypervisor
from halab.core.capabilities import Capabilities, NodeState, make_unsupported_error
from halab.core.errors import LabError, UsageError
from halab.lab.disk_files import render_disk_files
lazy from halab.access.addresses import Place
lazy from halab.core.settings import Identity
lazy from halab.host.lab_host import Host


class Engine(ABC):
    """One way to have nodes."""

    def __init__(self, host: Host) -> None:
        self.host = host

    @property
    def capabilities(self) -> Capabilities:
        """What this engine can do, the same as `settings.capabilities`."""
        return self.host.settings.capabilities

    @cached_property
    def hypervisor(self) -> Hypervisor:
        """The libvirt connection of the nodes. Raises UsageError where there is none."""
        if not self.capabilities.libvirt_uri:
            raise self._make_refusal("use a hypervisor")
        return Hypervisor(self.capabilities.libvirt_uri)

    # -- every engine ---------------------------------------------------------------------------

    @abstractmethod
    def start(self, node: Identity) -> None:
        """Power on, and return when the engine can tell what becomes of the node.

        A node that runs is left alone."""

    @abstractmethod
    def power_off(self, node: Identity) -> None:
        """Cut the power without warning the node. Does nothing if it is off already.

        Without the capability `can_cut_power`, a node may restart at once instead."""

    @abstractmethod
    def state(self, node: Identity) -> NodeState:
        """Return the node's present state."""

    @abstractmethod
    def addresses(self, node: Identity) -> dict[str, Place] | None:
        """Return the IPv4 addresses that the node's kernel holds, or None if they are unknown.

        With the capability `sees_inside`, they are seen from outside, without SSH."""

    @abstractmethod
    def runs(self, node: Identity, program: str) -> bool | None:
        """Tell whether a process of that name runs there, seen from outside. None: unknown."""

    def prepare(self, golden: Any, build: Callable[..., None]) -> dict[str, object]:
        """Prepare the machine, as root, before a lab host starts; return what to record of it.

        `build(image)` builds an image that this engine needs besides the golden one."""
        return {}

    # -- makes_nodes ----------------------------------------------------------------------------

    def domain_xml(self, node: Identity) -> str:
        """Return the libvirt domain of a node."""
        raise self._make_refusal("make nodes")

    def make_disk(
        self, node: Identity, host_key: str, user_key: str, *, configured: bool = False
    ) -> None:
        """Make a fresh copy-on-write disk with the files of `halab.lab.disk_files`.

        A node that is on is powered off first: its disk must not change while it runs. Raises
        LabError."""
        if self.state(node) not in (NodeState.ABSENT, NodeState.SHUT_OFF):
            self.power_off(node)
        self.write_disk(
            node, render_disk_files(self.host, node, host_key, user_key, configured=configured)
        )

    def write_disk(self, node: Identity, files: Mapping[str, tuple[str, int]]) -> None:
        """Write a fresh copy-on-write disk over the golden image.

        It holds these files: path -> text, mode. Raises LabError."""
        raise self._make_refusal("make disks")

    def define(self, node: Identity) -> None:
        """Let libvirt know the machine, as `virsh define` does. Raises LabError."""
        self.hypervisor.define(self.domain_xml(node))

    def console(self, node: Identity) -> AbstractContextManager[socket.socket]:
        """Open the machine's console, while the block runs; the block gets a socket to it.

        Only the broker opens one, with `console_program`. Raises HostDown."""
        raise self._make_refusal("use a hypervisor")

    def console_program(self, node: Identity) -> list[str]:
        """Return the program that opens the machine's console for `halab.access.console`."""
        return console.build_command(self.hypervisor.uri, node.name)

    def undefine(self, node: Identity) -> None:
        """Let libvirt forget the machine; safe when it knows none. Raises LabError."""
        self.hypervisor.undefine(node.name)

    def remove_others(self) -> None:
        """Remove every domain that is not a node, such as a leftover of a larger lab.

        The machine's own libvirtd has domains of others, so there all of them stay."""
        if not self.capabilities.private_host:
            return
        node_names = {node.name for node in self.host.settings.identities}
        for name in self.hypervisor.names():
            if name not in node_names:
                self.hypervisor.destroy(name)
                self.hypervisor.undefine(name)

    def remove_disk(self, node: Identity) -> None:
        """Forget what the node wrote; safe when there is no disk."""
        raise self._make_refusal("remove disks")

    def attach_disk(self, node: Identity) -> None:
        """Verify a disk after `detach_disk`, and make it ready to boot.

        Raises LabError when it is damaged, and another one when this machine cannot use it."""
        raise self._make_refusal("boot a stopped node")

    def detach_disk(self, node: Identity) -> None:
        """Release a node's disk, so that its files can be moved. All nodes must be off."""
        return  # a disk that is not mounted needs nothing

    def sync_disk(self, node: Identity) -> None:
        """Ask a running node to write out what a power cut would lose."""
        return  # a node on this machine's kernel has no cache of its own

    def disk(self, node: Identity) -> dict[str, str]:
        """Tell where the parts of the disk are, for people and for tests."""
        raise self._make_refusal("tell where a node's disk is")

    def own_files(self, node: Identity) -> list[str]:
        """Return the paths of the files on the node's own disk, besides those that it shares.

        They are the files given to `write_disk`, and (lxc) what the node wrote since."""
        raise self._make_refusal("list a node's own files")

    # -- one capability each --------------------------------------------------------------------

    def keep_disks(self, name: str) -> None:
        """Keep copies of all nodes' disks under this name; the nodes must be paused.

        Raises LabError when there is no room (`keeps_disks`)."""
        raise self._make_refusal("keep disks")

    def kept_disks(self) -> list[str]:
        """Return the names under which disks are kept (`keeps_disks`)."""
        raise self._make_refusal("keep disks")

    def restore_disks(self, name: str) -> None:
        """Replace all nodes' disks by those kept under this name; no node may exist.

        `name` may also be the absolute path of a snapshot. Raises LabError (`keeps_disks`)."""
        raise self._make_refusal("keep disks")

    def replace_files(self, node: Identity, files: Mapping[str, tuple[str, int]]) -> None:
        """Replace files of `write_disk` on a restored disk, before it boots (`keeps_disks`).

        Raises LabError if a link is on the way to one of them: root follows none."""
        raise self._make_refusal("keep disks")

    def screenshot(self, node: Identity) -> bytes:
        """Return what the node's screen shows now, as a PNG (`has_screen`)."""
        raise self._make_refusal("show a node's screen")

    def suspend(self, node: Identity) -> None:
        """Stop the node's clock: nothing in it runs, nothing is lost (`can_pause`)."""
        raise self._make_refusal("pause a node")

    def resume(self, node: Identity) -> None:
        """Let a paused node run on (`can_pause`)."""
        raise self._make_refusal("resume a node")

    def observe(self, address: object, every: float) -> AbstractContextManager[socket.socket]:
        """Observe who holds an address, while the block runs (`sees_inside`).

        The block gets a socket with the lines of `observer`, which the broker starts. Raises
        HostDown."""
        raise self._make_refusal("observe the nodes from outside")

    def observer(self, names: list[str], address: object, every: float) -> list[str]:
        """Return the program that reports who holds an address (`sees_inside`).

        It runs as root in the lab host, polls these nodes every `every` seconds, and prints what
        `halabctl.root_side.engines.lxc_observer` prints."""
        raise self._make_refusal("observe the nodes from outside")

    def packet_filter(self, node: Identity) -> str:
        """Return the rules in the node's kernel, as `nft list ruleset` prints them.

        Empty where only the node itself can tell."""
        return ""

    def diagnose(self, node: Identity) -> str:
        """Return lines on what the node's processes are doing, and the end of its log.

        Empty where only the node itself can tell."""
        return ""

    def _make_damaged_error(self, node: Identity, why: str) -> LabError:
        return LabError(
            f"the disk of {node.name} is damaged; halab has deleted nothing: {why.strip()[-400:]}",
            fix="`halab reset CHAPTER` builds a new cluster, and keeps the disks of this one",
        )

    def _make_unusable_error(self, node: Identity, why: str, fix: str = "") -> LabError:
        """Return the error for a disk that may be intact, but that this machine cannot open."""
        default_fix = (
            "remove that cause, then run `halab up` again; if you cannot, "
            "`halab reset CHAPTER` builds a new cluster, and keeps the disks of this one"
        )
        return LabError(
            f"this machine cannot open the disk of {node.name}; halab has deleted nothing: "
            f"{why.strip()[-400:]}",
            fix=fix or default_fix,
        )

    def _make_refusal(self, what: str) -> UsageError:
        return make_unsupported_error(self.host.settings.engine, what)
