"""Engine vm: a node is a virtual machine of QEMU with a kernel of its own, as in the handbook.

Its disk is a qcow2 overlay over the machine image. The files that make it this node come on a
second, tiny disk. QEMU runs as user 1000000 on the machine, as root in a container does. The QEMU
guest agent reports what the machine's kernel holds, over a virtual serial line: that works without
a network and connects no two nodes.
"""

import io
import tarfile
from collections.abc import Callable, Mapping
from pathlib import PurePosixPath

lazy import PIL.Image

from halab.access.addresses import Place, parse_addresses
from halab.core.capabilities import NodeState
from halab.core.command import Result, build_python_command
from halab.core.errors import LabError
from halab.core.timeouts import seconds
from halab.lab.engines.base import Engine
from halab.lab.engines.domains import MachineDomains, require_architecture
from halabctl.root_side.engines import diagnosis, guest_agent
from halabctl.root_side.images import accelerator
from halabctl.root_side.images.machine_disk import MachineImage
lazy from halab.access.hypervisor import Hypervisor
lazy from halab.core.settings import Identity
lazy from halabctl.root_side.images.root_file_system import Image

#: Seconds in which a guest agent answers, if its machine is alive.
ANSWER_TIMEOUT = 5
#: Seconds that one poll of all machines waits for their guest agents.
POLL_TIMEOUT = 1
#: Seconds that copying all disks may take.
COPY_TIMEOUT = 600
#: The sizes of the empty disks (setting `disks`): each node's own, and the one that all share.
_DATA, _SHARED = "64M", "8M"
#: A machine in one of these states runs no kernel.
OFF_STATES = (NodeState.SHUT_OFF, NodeState.ABSENT)
#: Exit statuses of `qemu-img check`; leaked clusters do no harm. Status 1 says only that the check
#: could not run: another QEMU has the file, or the image is missing (qemu-img(1)).
_DAMAGED, _LEAKS = 2, 3
#: Takes a disk's folder for root, and refuses anything but plain files as its archive and overlay.
_PLAIN = f"""chown --no-dereference 0:0 %s || exit
for file in %s %s; do
    test ! -L "$file" && test -f "$file" && continue
    echo "$file is missing, or is not a plain file" >&2
    exit {_DAMAGED}
done"""
#: Checks these two files. tar(1) also ends with 2 for a damaged one. qemu-img cannot open an
#: overlay that has lost its first bytes, "QFI" (QEMU's docs/interop/qcow2).
_CHECK = f"""identity=%s overlay=%s
tar -tf "$identity" > /dev/null || exit
magic=$(head -c 3 "$overlay") || exit
test "$magic" = QFI || {{ echo "$overlay is not a qcow2 file" >&2; exit {_DAMAGED}; }}
qemu-img check -q -f qcow2 "$overlay"
"""


class Vm(MachineDomains, Engine):
    """Nodes that are virtual machines."""

    def prepare(self, golden: Image, build: Callable[..., None]) -> dict[str, object]:
        """Build the machine image and choose the accelerator; return both for the record."""
        require_architecture()  # refuse before the long build
        image = MachineImage(golden)
        build(image)
        chosen = accelerator.choose(self.host.settings, image.folder / "vmlinuz")
        return {
            "machine_image": str(image.folder),
            "accel": chosen.accel,
            "why": chosen.why,
            "slowness": accelerator.SLOWNESS[chosen.accel],
        }

    # -- disk -----------------------------------------------------------------------------------

    def write_disk(self, node: Identity, files: Mapping[str, tuple[str, int]]) -> None:
        """Make the overlay, and a second disk with an archive of the files.

        The machine unpacks the archive at its first boot. QEMU's user gets the files but not their
        folder, so it cannot put links in their place."""
        disk = self.disk(node)
        folder = self.disks / node.name
        self.host.run("rm -rf %s", folder)
        uid, gid = self.user
        command = """set -e; mkdir -p %s; umask 077; cat > %s
            qemu-img create -q -f qcow2 -F qcow2 -b %s %s
            chown -R %s %s/*; chmod 711 %s"""
        result = self.host.run(
            command,
            folder,
            disk["identity"],
            disk["backing"],
            disk["overlay"],
            f"{uid}:{gid}",
            folder,
            folder,
            input=build_archive(files),
        )
        if result.ok and "data" in disk:  # truncate(1) keeps what other nodes have written
            result = self.host.run(
                "set -e; umask 077; truncate -s %s %s; truncate -s %s %s; chown %s %s %s",
                *(_DATA, disk["data"], _SHARED, disk["shared"]),
                *(f"{uid}:{gid}", disk["data"], disk["shared"]),
            )
        if not result.ok:
            why = result.stderr.strip()
            raise LabError(f"could not make the disk of {node.name}: {why}", fix="halab doctor")

    def remove_disk(self, node: Identity) -> None:
        """Remove the node's disks, and with the last node the shared one; safe without any."""
        self.host.run("rm -rf %s", self.disks / node.name)
        if self.host.settings.disks:
            self.host.run("ls -d %s/*/ || rm -f %s", self.disks, self._shared)

    def attach_disk(self, node: Identity) -> None:
        """Check the archive and the overlay."""
        disk = self._require_plain_files(node)
        result = self.host.run(_CHECK, disk["identity"], disk["overlay"], timeout=COPY_TIMEOUT)
        if result.status == _DAMAGED:
            raise self._make_damaged_error(node, result.stderr)
        if result.status not in (0, _LEAKS):
            raise self._make_unusable_error(node, result.stderr)

    def _require_plain_files(self, node: Identity) -> dict[str, str]:
        """Make sure that the disk's files are not links, and return their paths.

        Their folder may belong to QEMU's user. Raises LabError."""
        disk = self.disk(node)
        result = self.host.run(_PLAIN, self.disks / node.name, disk["identity"], disk["overlay"])
        if result.status == _DAMAGED:
            raise self._make_damaged_error(node, result.stderr)
        if not result.ok:
            raise self._make_unusable_error(node, result.stderr)
        return disk

    def sync_disk(self, node: Identity) -> None:
        """Ask the guest agent: the machine's own kernel holds its newest writes."""
        if self.state(node) is NodeState.RUNNING:
            _run_in_guest(self.hypervisor, node.name, "/usr/bin/sync")

    def replace_files(self, node: Identity, files: Mapping[str, tuple[str, int]]) -> None:
        """Write a new archive, which the machine unpacks when it boots from a snapshot."""
        identity = self._require_plain_files(node)["identity"]
        self.host.check_output("cat > %s", identity, input=build_archive(files))

    def own_files(self, node: Identity) -> list[str]:
        """List the files that the machine was given. What it writes goes into the overlay."""
        listed = self.host.check_output("tar -tf %s", self._require_plain_files(node)["identity"])
        return [f"/{name}" for name in listed.splitlines()]

    def keep_disks(self, name: str) -> None:
        """Copy the folder of the disks; QEMU writes out what it holds when it stops a machine."""
        snapshot = self._snapshots / name
        part = f"{snapshot}.part"
        result = self.host.run(
            "mkdir -p %s && rm -rf %s %s && cp -a --reflink=auto %s %s && mv %s %s",
            snapshot.parent,
            snapshot,
            part,
            self.disks,
            part,
            part,
            snapshot,
            timeout=COPY_TIMEOUT,
        )
        if not result.ok:
            self.host.run("rm -rf %s", part)
            raise LabError(f"could not copy the disks: {result.stderr.strip()[-200:]}")

    def kept_disks(self) -> list[str]:
        """Return the names of the lab's snapshots."""
        return self.host.run("ls %s", self._snapshots).stdout.split()

    def restore_disks(self, name: str) -> None:
        """Copy the disks back."""
        self.host.check_output(
            "rm -rf %s && cp -a --reflink=auto %s %s",
            self.disks,
            self._snapshots / name,
            self.disks,
            timeout=COPY_TIMEOUT,
        )

    @property
    def _snapshots(self) -> PurePosixPath:
        return PurePosixPath(self.host.settings.paths.snapshots)

    # -- power ----------------------------------------------------------------------------------

    def start(self, node: Identity) -> None:
        """Start the machine; one that runs is left alone."""
        self.hypervisor.start(node.name)

    def power_off(self, node: Identity) -> None:
        """End QEMU's process, and the machine with it: nothing in the machine is told."""
        if self.state(node) in (NodeState.RUNNING, NodeState.PAUSED):
            self.hypervisor.destroy(node.name)

    def suspend(self, node: Identity) -> None:
        """Stop the machine's processors."""
        self.hypervisor.suspend(node.name)

    def resume(self, node: Identity) -> None:
        """Let a paused machine run on."""
        self.hypervisor.resume(node.name)

    def state(self, node: Identity) -> NodeState:
        """Return libvirt's state."""
        return self.hypervisor.state(node.name)

    # -- observe --------------------------------------------------------------------------------

    def diagnose(self, node: Identity) -> str:
        """Tell what QEMU is doing, and quote libvirt's log."""
        return diagnosis.diagnose(self.capabilities, node.name)

    def screenshot(self, node: Identity) -> bytes:
        """Return the machine's screen as a PNG; QEMU's own format is PPM."""
        ppm = io.BytesIO(self.hypervisor.screenshot(node.name))
        png = io.BytesIO()
        with PIL.Image.open(ppm) as picture:
            picture.save(png, "PNG")
        return png.getvalue()

    def addresses(self, node: Identity) -> dict[str, Place] | None:
        """Ask the machine's guest agent."""
        return read_guest_addresses(self.hypervisor, node.name)

    def observer(self, names: list[str], address: object, every: float) -> list[str]:
        """Return the command that runs `vm_observer`."""
        timeout = str(seconds(POLL_TIMEOUT))
        module = "halabctl.root_side.engines.vm_observer"
        return build_python_command(module, str(every), timeout, str(address), *names)

    def runs(self, node: Identity, program: str) -> bool | None:
        """Ask the machine's guest agent. None: the agent does not answer."""
        if self.state(node) in OFF_STATES:
            return False
        answer = _run_in_guest(self.hypervisor, node.name, "/usr/bin/pgrep", "--exact", program)
        if answer is None:
            return None
        return {0: True, 1: False}.get(answer.status)  # pgrep(1)


def read_guest_addresses(hypervisor: Hypervisor, name: str) -> dict[str, Place] | None:
    """Return the IPv4 addresses that the guest agent of a machine reports; None: unknown.

    A machine without a running kernel holds nothing. A paused machine still holds its addresses,
    but nobody can ask it which they are."""
    if hypervisor.state(name) in OFF_STATES:
        return {}
    answer = _run_in_guest(hypervisor, name, "/usr/bin/ip", "-j", "-4", "addr")
    if answer is None or not answer.ok:
        return None
    return parse_addresses(answer.stdout)


def _run_in_guest(hypervisor: Hypervisor, name: str, *argv: str) -> Result | None:
    """Run a program in the machine; return None if the guest agent does not answer."""
    domain = hypervisor.domain(name)
    if domain is None:
        return None
    return guest_agent.run(domain, *argv, timeout=ANSWER_TIMEOUT)


def build_archive(files: Mapping[str, tuple[str, int]]) -> bytes:
    """Return a tar archive (tar(5)) of files owned by root: path -> text, mode.

    Its length is a whole number of disk sectors."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for path, (text, mode) in files.items():
            content = text.encode()
            member = tarfile.TarInfo(path.lstrip("/"))
            member.size = len(content)
            member.mode = mode
            member.uname = member.gname = "root"
            tar.addfile(member, io.BytesIO(content))
    return data.getvalue()
