"""What each engine can do, and the states that its nodes can be in.

Callers ask for a capability (`settings.capabilities.makes_nodes`) and never for an engine's name.
A new engine gets a row in `ENGINES`, a class in `halab.lab.engines`, and its name in
`Settings.engine`.
"""

from dataclasses import dataclass, replace
from enum import StrEnum

from halab.core.errors import UsageError


class NodeState(StrEnum):
    """What an engine reports about a node. Each state equals its text: `state == "running"`."""

    RUNNING = "running"
    PAUSED = "paused"
    SHUT_OFF = "shut off"
    #: Not made yet, or removed.
    ABSENT = "absent"
    #: The node does not answer, and the cause is unknown. Unknown never counts as off.
    UNKNOWN = "unknown"

    def __repr__(self) -> str:
        return repr(self.value)


@dataclass(frozen=True)
class Capabilities:
    """What a lab with this engine can do."""

    #: The lab makes the nodes and their disks, and removes them.
    makes_nodes: bool
    #: The lab may change the nodes' network: the bridge, its rules, the nodes' cables.
    owns_network: bool
    #: The lab host has a network and a libvirtd of its own, apart from the machine's.
    private_host: bool
    #: An observer outside the nodes sees their addresses and processes without asking over SSH.
    sees_inside: bool
    #: A node can be paused: nothing in it runs, nothing is lost.
    can_pause: bool
    #: Every node's power can be cut at once, and the node stays off.
    can_cut_power: bool
    #: A node has a screen that can be photographed.
    has_screen: bool
    #: The nodes' disks can be copied, which is much quicker than running chapters again.
    keeps_disks: bool
    #: The nodes run on this machine's kernel and mount the golden root file system.
    shares_kernel: bool
    #: The nodes boot a kernel of their own from the machine image, and are slow where emulated.
    boots_kernel: bool
    #: A reboot of the node closes its console.
    reboot_closes_console: bool
    #: The driver of libvirt that runs the nodes, and the URI where it answers; empty: none.
    libvirt_driver: str
    libvirt_uri: str
    #: The groups of programs that the machine must have (`halabctl.machine.programs`).
    programs: tuple[str, ...]

    def libvirt_uri_through(self, socket: str) -> str:
        """Return the URI that reaches the nodes' libvirt driver through another socket."""
        driver, rest = self.libvirt_uri.split(":", 1)
        return f"{driver}+unix:{rest}?socket={socket}"

    @property
    def outlives_host(self) -> bool:
        """True if the nodes keep running after the last process of the lab host has ended."""
        return self.makes_nodes and not self.private_host


LXC = Capabilities(
    makes_nodes=True,
    owns_network=True,
    private_host=True,
    sees_inside=True,
    can_pause=True,
    can_cut_power=True,
    has_screen=False,
    keeps_disks=True,
    shares_kernel=True,
    boots_kernel=False,
    reboot_closes_console=True,
    libvirt_driver="lxc",
    libvirt_uri="lxc:///system",
    programs=("always", "nodes"),
)
VM = Capabilities(
    makes_nodes=True,
    owns_network=True,
    private_host=True,
    sees_inside=True,
    can_pause=True,
    can_cut_power=True,
    has_screen=True,
    keeps_disks=True,
    shares_kernel=False,
    boots_kernel=True,
    reboot_closes_console=False,
    libvirt_driver="qemu",
    libvirt_uri="qemu:///system",
    programs=("always", "nodes", "vm"),
)
#: Machines that exist already. Only those with a fence agent can be switched off.
SSH = Capabilities(
    makes_nodes=False,
    owns_network=False,
    private_host=False,
    sees_inside=False,
    can_pause=False,
    can_cut_power=False,
    has_screen=False,
    keeps_disks=False,
    shares_kernel=False,
    boots_kernel=False,
    reboot_closes_console=True,
    libvirt_driver="",
    libvirt_uri="",
    programs=("always",),
)
#: By the settings `engine` and `host`. With `host = "system"`, this machine is the lab host.
ENGINES = {
    ("lxc", "private"): LXC,
    ("vm", "private"): VM,
    ("vm", "system"): replace(VM, private_host=False, programs=(*VM.programs, "system")),
    ("ssh", "private"): SSH,
}


def make_unsupported_error(engine: str, action: str) -> UsageError:
    """Return the error for an action that this engine lacks. `action` completes "cannot …"."""
    return UsageError(f"engine {engine} cannot {action}", fix="use a lab with engine lxc or vm")
