"""Derive each node's libvirt domain, and the paths of its disk, from the lab's settings.

Notebooks show both, and the engines in `halabctl.root_side.engines` build the nodes from them.
"""

import platform
from pathlib import PurePosixPath

from halab.core.errors import MachineLacks
from halab.core.template import render
from halab.host import user_ids
from halab.host.lab_host import Host
lazy from halab.core.settings import Identity

#: The kernel's command line. Kernel messages go to the screen and to the serial console; the last
#: `console=` is /dev/console (the kernel's admin guide, "serial-console"). The mitigations protect
#: users of one processor from each other; a lab has one user, and emulation makes them slow (admin
#: guide, "mitigations").
CMDLINE = "root=/dev/vda rw console=tty0 console=ttyS0 net.ifnames=0 quiet mitigations=off"
#: Added on an emulated machine: a program then lies at the same addresses each time it starts
#: (admin guide, "norandmaps"). QEMU 7.2 translates code for one address. With random addresses it
#: translated every process anew, and a command took 50 ms instead of 15.
#: An emulated kernel can panic while it boots, before any watchdog runs; it then boots again.
EMULATED_CMDLINE = "norandmaps panic=10"
#: Chapters cut the power soon after a student's change. Linux keeps a new file in memory for half a
#: minute, and the cut would leave it empty. With this it is on the disk within seconds (admin
#: guide, "sysctl/vm" and "ext4"). A lab with `disks` keeps the defaults: it shows what a cut loses.
_QUICK_WRITEBACK_CMDLINE = (
    "rootflags=commit=1 sysctl.vm.dirty_expire_centisecs=50 sysctl.vm.dirty_writeback_centisecs=50"
)
#: QEMU's machine type for each architecture that `vm.xml.j2` is written for.
MACHINES = {"x86_64": "q35"}
#: MiB for the translated code of an emulated machine. When that is full, QEMU throws all of it away
#: and translates anew. One boot fills 117 MiB. With 128, a node of a cluster began anew every 18 s
#: (`info jit` of QEMU's monitor).
TRANSLATION_CACHE_MIB = 512


def require_architecture() -> str:
    """Return this machine's architecture. Raises MachineLacks if engine vm lacks it."""
    arch = platform.machine()
    if arch not in MACHINES:
        raise MachineLacks(
            f"the engine vm needs an x86_64 processor, but this machine has {arch}",
            fix="use containers: HALAB_ENGINE=lxc halab up",
        )
    return arch


class ContainerDomains:
    """The domains of the engine lxc."""

    def __init__(self, host: Host) -> None:
        self.host = host

    def domain_xml(self, node: Identity) -> str:
        """Render the container's domain."""
        return render(
            "lxc.xml.j2",
            node=node,
            settings=self.host.settings,
            root=self.disk(node)["root"],
            arch=platform.machine(),
            idmap_base=user_ids.BASE,
            idmap_count=user_ids.COUNT,
        )

    def disk(self, node: Identity) -> dict[str, str]:
        """Return the folders of the overlay mount: its two layers, its work folder and its root."""
        paths = self.host.settings.paths
        base = paths.nodes / node.name
        return {
            "lower": str(paths.lower),
            "upper": f"{base}/upper",
            "work": f"{base}/work",
            "root": f"{base}/root",
        }


class MachineDomains:
    """The domains of the engine vm."""

    def __init__(self, host: Host) -> None:
        self.host = host

    @property
    def user(self) -> tuple[int, int]:
        """User and group that QEMU runs as: an unused id, or with `host = "system"` libvirt's."""
        return self.host.record.qemu or (user_ids.BASE, user_ids.BASE)

    def domain_xml(self, node: Identity) -> str:
        """Render the virtual machine's domain."""
        record = self.host.record
        arch = require_architecture()
        cmdline = [CMDLINE]
        if record.accel != "kvm":
            cmdline.append(EMULATED_CMDLINE)
        if not self.host.settings.disks:
            cmdline.append(_QUICK_WRITEBACK_CMDLINE)
        return render(
            "vm.xml.j2",
            node=node,
            settings=self.host.settings,
            accel=record.accel,
            image=record.machine_image,
            arch=arch,
            machine=MACHINES[arch],
            disk=self.disk(node),
            cmdline=" ".join(cmdline),
            user=self.user,
            translated=TRANSLATION_CACHE_MIB,
        )

    @property
    def disks(self) -> PurePosixPath:
        """The folder with the overlays and identity disks of all nodes."""
        return PurePosixPath(self.host.settings.paths.nodes)

    def disk(self, node: Identity) -> dict[str, str]:
        """Return the files of the disk: backing image, overlay, and archive of the node's files."""
        folder = self.disks / node.name
        files = {
            "backing": f"{self.host.record.machine_image}/disk.qcow2",
            "overlay": f"{folder}/disk.qcow2",
            "identity": f"{folder}/identity.tar",
        }
        if self.host.settings.disks:
            files |= {"data": f"{folder}/data.raw", "shared": str(self._shared)}
        return files

    @property
    def _shared(self) -> PurePosixPath:
        return self.disks / "shared.raw"


#: The setting `engine` -> the class that renders its domains.
DOMAINS: dict[str, type[ContainerDomains | MachineDomains]] = {
    "lxc": ContainerDomains,
    "vm": MachineDomains,
}
