"""The engine that notebooks use. It forwards each action to the broker, which does the work.

Every method that touches a node asks the broker for the verb of the same name
(`halabctl.root_side.broker.verbs`). Names, paths and XML follow from the settings, so they need no
question.
"""

import base64
import socket
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import cached_property

from halab.access.addresses import Place
from halab.access.hypervisor import Hypervisor
from halab.core.capabilities import NodeState
from halab.core.errors import UsageError
from halab.core.locks import lock_or_refuse
from halab.host import student_side
from halab.host.broker import Client
from halab.host.lab_host import LIBVIRT_READ_ONLY
from halab.lab.engines.base import Engine
from halab.lab.engines.domains import DOMAINS
lazy from halab.core.settings import Identity
lazy from halab.host.lab_host import Host


class Brokered(Engine):
    """The nodes of a lab, reached through its broker."""

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self._domains = DOMAINS[host.settings.engine](host)
        self._broker = Client(host.paths.broker)

    @cached_property
    def hypervisor(self) -> Hypervisor:
        """The libvirt connection of the nodes; a notebook can only look."""
        uri = self.capabilities.libvirt_uri
        if student_side.is_here():
            uri = self.capabilities.libvirt_uri_through(LIBVIRT_READ_ONLY)
        return Hypervisor(uri)

    # -- facts that follow from the settings ----------------------------------------------------

    def domain_xml(self, node: Identity) -> str:
        """Render the node's domain, to show it. `define` renders it anew."""
        return self._domains.domain_xml(node)

    def disk(self, node: Identity) -> dict[str, str]:
        """Tell where the parts of the disk are."""
        return self._domains.disk(node)

    # -- make it, power -------------------------------------------------------------------------

    def make_disk(
        self, node: Identity, host_key: str, user_key: str, *, configured: bool = False
    ) -> None:
        """Make a fresh disk."""
        self._broker.ask(
            "make_disk",
            node=node.name,
            host_key=host_key,
            user_key=user_key,
            configured=configured,
        )

    def remove_disk(self, node: Identity) -> None:
        """Forget what the node wrote; safe when there is no disk."""
        self._broker.ask("remove_disk", node=node.name)

    def keep_disks(self, name: str) -> None:
        """Keep copies of all nodes' disks under this name."""
        self._broker.ask("keep_disks", name=name)

    def kept_disks(self) -> list[str]:
        """Return the names under which disks are kept."""
        return self._broker.ask("kept_disks", list[str])

    def restore_disks(self, name: str) -> None:
        """Replace all nodes' disks by those kept under this name."""
        self._broker.ask("restore_disks", name=name)

    def define(self, node: Identity) -> None:
        """Let libvirt know the machine."""
        self._broker.ask("define", node=node.name)

    @contextmanager
    def console(self, node: Identity) -> Iterator[socket.socket]:
        """Open the machine's console, while the block runs. Raises UsageError if it is in use."""
        with ExitStack() as stack:
            try:  # libvirt would let two users open a container's console, and split its output
                stack.enter_context(
                    lock_or_refuse(self.host.paths.locks / f"{node.name}.console", "")
                )
            except UsageError:
                raise UsageError(
                    f"the console of {node.name} is in use",
                    fix="press Ctrl-] in the terminal that shows it, or stop the cell that uses it",
                ) from None
            yield stack.enter_context(self._broker.talk("console", node=node.name))

    def undefine(self, node: Identity) -> None:
        """Let libvirt forget the machine; safe when it knows none."""
        self._broker.ask("undefine", node=node.name)

    def remove_others(self) -> None:
        """Remove every domain that is no node."""
        self._broker.ask("remove_others")

    def start(self, node: Identity) -> None:
        """Power on."""
        self._broker.ask("start", node=node.name)

    def power_off(self, node: Identity) -> None:
        """Cut the power."""
        self._broker.ask("power_off", node=node.name)

    def suspend(self, node: Identity) -> None:
        """Stop the node's clock."""
        self._broker.ask("suspend", node=node.name)

    def resume(self, node: Identity) -> None:
        """Let a paused node run on."""
        self._broker.ask("resume", node=node.name)

    # -- observe --------------------------------------------------------------------------------

    def state(self, node: Identity) -> NodeState:
        """Return what the machine's side sees of the node."""
        return self._broker.ask("state", NodeState, node=node.name)

    def addresses(self, node: Identity) -> dict[str, Place] | None:
        """Return the addresses that the node's kernel holds; None: unknown."""
        return self._broker.ask("addresses", dict[str, Place] | None, node=node.name)

    def runs(self, node: Identity, program: str) -> bool | None:
        """Tell whether a process of that name runs there; None: unknown."""
        return self._broker.ask("runs", bool | None, node=node.name, program=program)

    def observe(self, address: object, every: float) -> AbstractContextManager[socket.socket]:
        """Observe who holds an address, while the block runs."""
        return self._broker.talk("observe", address=address, every=every)

    def own_files(self, node: Identity) -> list[str]:
        """Return the paths of the files on the node's own disk."""
        return self._broker.ask("own_files", list[str], node=node.name)

    def packet_filter(self, node: Identity) -> str:
        """Return the rules in the node's kernel."""
        return self._broker.ask("packet_filter", str, node=node.name)

    def diagnose(self, node: Identity) -> str:
        """Return what the node's processes are doing, and the end of its log."""
        return self._broker.ask("diagnose", str, node=node.name)

    def screenshot(self, node: Identity) -> bytes:
        """Return the node's screen as a PNG."""
        return base64.b64decode(self._broker.ask("screenshot", str, node=node.name))
