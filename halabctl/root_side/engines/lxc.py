"""Engine lxc: a node is a container with its own systemd, on this machine's kernel.

Its disk is an overlay mount. The lower layer is the golden image, read-only and shared by all
nodes; the upper layer is an empty folder that takes all writes. Root in a node is user 1000000 on
the machine (`halabctl.root_side.isolation.idmap`).
"""

import os
import re
import shlex
import sys
import textwrap
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path, PurePosixPath

import libvirt
import libvirt_lxc

from halab.access.addresses import Place, parse_addresses
from halab.core.capabilities import NodeState
from halab.core.command import Result, quote
from halab.core.errors import DeadlinePassed, LabError
from halab.core.timeouts import eventually
from halab.host.lab_host import RESTART, START_AFRESH
from halab.host.user_ids import BASE
from halab.lab.engines.base import Engine
from halab.lab.engines.domains import ContainerDomains
from halabctl.root_side import inotify
from halabctl.root_side.engines import diagnosis, lxc_observer
from halabctl.root_side.isolation import cgroups, idmap
lazy from halab.core.settings import Identity

#: Ends a file's text in the script that writes it.
END = "--- end of the file ---"
#: What a node can write at most. The file takes only the space that is written.
SIZE = "3G"
#: Exit statuses of our scripts that neither mount(8) nor the shell has.
_DAMAGED, _NO_LOOP_DEVICE = 101, 103
#: Makes the missing files of the kernel's loop devices. A container's /dev has at most those that
#: existed at its start. 10:237 is from the kernel's admin guide, "devices".
_LOOP_FILES = """
test -e /dev/loop-control || mknod -m 600 /dev/loop-control c 10 237 2>/dev/null || true
for device in /sys/block/loop*; do
    file=/dev/${device##*/}
    test -e "$file" || { mknod -m 600 "$file" b $(tr : ' ' < "$device/dev"); } 2>/dev/null || true
done
"""
#: Defines `loop_mount`, which mounts "$disk.ext4" and leaves its error in `$said`. It tries again
#: as long as new devices appear: the kernel adds one on demand, and another lab may take it first.
_LOOP_MOUNT = f"""
loop_mount() {{
    until known=$(echo /dev/loop*); said=$(mount -o loop "$disk.ext4" "$disk" 2>&1); do
        {_LOOP_FILES}
        test "$(echo /dev/loop*)" != "$known" || return 1
    done
}}
"""
#: Gives a node's disk, `$disk`, a file system of its own, where this machine has loop devices.
#: Elsewhere `halabctl.root_side.broker.space_guard` alone limits. The journal lets it survive a
#: crash.
OWN_FILE_SYSTEM = f"""
truncate --size={SIZE} "$disk.ext4"
mkfs.ext4 -q -J size=16 -E lazy_journal_init=1 "$disk.ext4"
{_LOOP_MOUNT}
loop_mount || rm "$disk.ext4"
"""
#: Checks that file system. Below status 4, e2fsck(8) has repaired all that it found; with 4, errors
#: are left. Any other status is no proof of damage, unless the file has lost its end or the magic
#: number of ext4 (the kernel's "ext4 Data Structures", s_magic).
_CHECK = f"""
status=0
said=$(LC_ALL=C e2fsck -p "$disk.ext4" 2>&1) || status=$?
if test $status -ge 4; then
    echo "$said" >&2
    case $said in *"No space left"* | *"quota exceeded"*) exit 1 ;; esac
    test $status != 4 || exit {_DAMAGED}
    test $(stat -c %s "$disk.ext4") -ge $(numfmt --from=iec {SIZE}) || exit {_DAMAGED}
    magic=$(od -An -tx1 -j1080 -N2 "$disk.ext4")
    test "$magic" = " 53 ef" || exit {_DAMAGED}
    exit 1
fi
"""
#: Checks and mounts that file system again.
ATTACH = f"""
{_LOOP_MOUNT}
if test -e "$disk.ext4"; then
    {_CHECK}
    mkdir -p "$disk"
    if ! loop_mount; then
        echo "$said" >&2
        head -c 0 "$(losetup --find 2>/dev/null)" 2>/dev/null || exit {_NO_LOOP_DEVICE}
        exit 1
    fi
fi
if ! test -L "$upper/etc" && ! test -e "$upper/etc"; then
    echo "its files are missing in $disk" >&2
    exit {_DAMAGED}
fi
"""
_GET_LOOP_DEVICE = (
    "run `modprobe loop` on your machine, and start a container with --privileged or with "
    "--device-cgroup-rule 'a *:* rwm'; then run `halab up` again"
)
#: Mounts the disk that the node sees.
MOUNT = 'mount -t overlay overlay -o "lowerdir=$lower,upperdir=$upper,workdir=$work" "$root"'
#: Without this, a power cut of the machine would leave new files empty (ext4(5), delalloc).
SYNC = 'test ! -e "$disk.ext4" || sync --file-system "$upper"'
#: Copies what the node wrote from its disk `$disk` to the new folder `$kept`. The node runs on, but
#: at the end of a chapter it writes very little.
KEEP = """
mkdir "$kept"
cp --archive --reflink=auto "$disk/upper" "$kept/"
"""
#: Copies it back to a new disk.
RESTORE = f"""
mkdir -p "$disk"
{OWN_FILE_SYSTEM}
cp --archive --reflink=auto "$kept/${{disk##*/}}/upper" "$disk/"
"""
#: Seconds that copying all disks may take.
COPY_TIMEOUT = 300
#: How often a container is started until libvirtd hears its monitor.
MAX_STARTS = 5


class Lxc(ContainerDomains, Engine):
    """Nodes that are containers."""

    # -- disk -----------------------------------------------------------------------------------

    def write_disk(self, node: Identity, files: Mapping[str, tuple[str, int]]) -> None:
        """Write the files into the upper layer, and mount the overlay. Raises LabError."""
        self.remove_disk(node)
        lines = self._build_script_header(node)
        lines.append('mkdir -p "$disk"')
        lines.append(OWN_FILE_SYSTEM)
        lines.append('mkdir -p "$upper" "$work" "$root"')
        for path, (text, mode) in files.items():
            target = f'"$upper"{shlex.quote(path)}'
            lines.append(f"mkdir -p $(dirname {target})")
            lines.append(f"cat > {target} <<'{END}'\n{text.rstrip()}\n{END}")
            lines.append(f"chmod {mode:o} {target}")
        lines.append(f'chown -R {BASE}:{BASE} "$disk"')
        lines += [MOUNT, SYNC]
        self._run_or_raise(f"make the disk of {node.name}", lines)

    def remove_disk(self, node: Identity) -> None:
        """Unmount the overlay and remove the upper layer; safe when there is none.

        Raises LabError when something else stays mounted there: rm(1) would remove its files.
        """
        folder = PurePosixPath(self.disk(node)["root"]).parent
        in_mountinfo = f"{folder}/".replace(" ", r"\040")  # proc_pid_mountinfo(5)
        # What is mounted below is unmounted first; what stays is printed, and nothing is removed.
        mounted = self.host.run(
            """umount -l %s 2>/dev/null
            cut -d ' ' -f 5 /proc/self/mountinfo | grep -F -e %s | while read -r point; do
                umount -l "$point" 2>/dev/null
            done
            cut -d ' ' -f 5 /proc/self/mountinfo | grep -F -e %s && exit
            umount %s 2>/dev/null
            rm -rf --one-file-system %s %s || echo "something new"
            """,
            folder / "root",
            in_mountinfo,
            in_mountinfo,
            folder,
            folder,
            f"{folder}.ext4",
        ).stdout.strip()
        if mounted:
            raise LabError(
                f"{mounted} is in the disk of {node.name}, which was not removed", fix=START_AFRESH
            )

    def attach_disk(self, node: Identity) -> None:
        """Check and mount the node's file system, and then the overlay."""
        result = self._run_script([*self._build_script_header(node), ATTACH, MOUNT])
        if result.status == _DAMAGED:
            raise self._make_damaged_error(node, result.stderr)
        if result.status == _NO_LOOP_DEVICE:
            why = f"it is intact, but got no loop device ({result.stderr.strip()})"
            raise self._make_unusable_error(node, why, _GET_LOOP_DEVICE)
        if not result.ok:
            raise self._make_unusable_error(node, result.stderr)

    def detach_disk(self, node: Identity) -> None:
        """Unmount both, and wait for the kernel: it does so for a killed lab host, too."""
        folder = PurePosixPath(self.disk(node)["root"]).parent
        self.host.run("umount -l %s; umount -l %s", folder / "root", folder)
        # Other mount namespaces may have copies of both. They end with their mount point
        # (mount_namespaces(7), "Restrictions"). A disk that is a plain folder stays.
        self.host.run("rmdir %s && mkdir %s", folder, folder)
        self.host.run(_LOOP_FILES)  # losetup(8) overlooks a device without a file
        eventually(
            lambda: not self.host.run("losetup --associated %s", f"{folder}.ext4").stdout,
            within="boot",
            what=f"the disk of {node.name} is not mounted any more",
        )

    def replace_files(self, node: Identity, files: Mapping[str, tuple[str, int]]) -> None:
        """Write through the overlay; each file keeps its owner and its mode."""
        lines = self._build_script_header(node)
        with _open_without_links(self.disk(node)["root"]) as root:
            for path, (text, _) in files.items():
                lines.append(f"cat > {root}{shlex.quote(path)} <<'{END}'\n{text.rstrip()}\n{END}")
            self._run_or_raise(f"write the keys of {node.name}", [*lines, SYNC])

    def own_files(self, node: Identity) -> list[str]:
        """List the files in the upper layer: those of `write_disk`, and those written since."""
        upper = self.disk(node)["upper"]
        output = self.host.check_output("cd %s && find . -type f -printf '/%%P\n'", upper)
        return sorted(output.splitlines())

    def keep_disks(self, name: str) -> None:
        """Copy the upper layers, while the nodes run on.

        Raises LabError if the disk is full or a file vanishes meanwhile: the copy is not whole.
        """
        snapshot = self._snapshots / name
        part, what = f"{snapshot}.part", "keep the disks"
        try:
            self._run_or_raise(what, [quote("rm -rf %s %s && mkdir -p %s", part, snapshot, part)])
            for node in self.host.settings.identities:
                # The node could turn a folder into a link while cp(1) is in it.
                folder = self.host.settings.paths.nodes / node.name
                with _open_without_links(folder) as disk, _open_without_links(part) as copy:
                    variables = quote("disk=%s kept=%s", disk, f"{copy}/{node.name}")
                    self._run_or_raise(what, ["set -e", variables, KEEP])
            self._run_or_raise(what, [quote("mv %s %s", part, snapshot)])
        except LabError:
            self.host.run("rm -rf %s", part)
            raise

    def kept_disks(self) -> list[str]:
        """Return the names of the lab's snapshots."""
        return self.host.run("ls %s", self._snapshots).stdout.split()

    def restore_disks(self, name: str) -> None:
        """Copy the upper layers back, and mount the overlays."""
        lines = [f"kept={shlex.quote(str(self._snapshots / name))}"]
        for node in self.host.settings.identities:
            self.remove_disk(node)
            lines += [
                *self._build_script_header(node),
                RESTORE,
                'rm -rf "$work"; mkdir -p "$work" "$root"',
            ]
            lines += [f'chown {BASE}:{BASE} "$work" "$root"', MOUNT, SYNC]
        self._run_or_raise("restore the disks", lines)

    @property
    def _snapshots(self) -> PurePosixPath:
        return PurePosixPath(self.host.settings.paths.snapshots)

    def _build_script_header(self, node: Identity) -> list[str]:
        """Return the first lines of a script, which set a variable for each part of the disk."""
        parts = [f"{part}={shlex.quote(path)}" for part, path in self.disk(node).items()]
        return ["set -e", *parts, 'disk=$(dirname "$upper")']

    def _run_or_raise(self, what: str, lines: list[str]) -> None:
        """Run a shell script in the lab host. Raises LabError; `what` completes "could not …"."""
        result = self._run_script(lines)
        if not result.ok:
            raise LabError(f"could not {what}: {result.stderr.strip()}", fix="halab doctor")

    def _run_script(self, lines: list[str]) -> Result:
        script = "\n".join(lines) + "\n"
        return self.host.run("sh -s", input=script.encode(), timeout=COPY_TIMEOUT)

    # -- power ----------------------------------------------------------------------------------

    def start(self, node: Identity) -> None:
        """Start the container, again when libvirtd lost its monitor.

        libvirt 9.0 loses it about once in twenty starts: the monitor's first message can come
        before libvirtd listens. libvirtd would then never learn that the container rebooted or
        ended. The processes that run are killed before libvirt's destroy, which alone takes 1.8 s.
        On a quiet machine the message comes within 7 ms. On a busy one it may only be late, so each
        start waits twice as long as the one before."""
        if not inotify.has_room_for(1) and self.hypervisor.pid(node.name) is None:
            raise inotify.make_exhausted_error(node.name)
        for attempt in range(MAX_STARTS):
            self.hypervisor.start(node.name)
            try:
                eventually(lambda: self._is_monitored(node), within=0.5 * 2**attempt, every=0.02)
                return
            except DeadlinePassed:
                if attempt == MAX_STARTS - 1:
                    symptoms = textwrap.indent(self.diagnose(node), "  ")
                first_process = self._find_first_process(node) or ""
                self.host.run(f"kill -KILL {first_process} %s", self.hypervisor.pid(node.name))
                self.hypervisor.destroy(node.name)
        raise LabError(
            f"libvirtd does not see the container of {node.name}, "
            f"after {MAX_STARTS} starts\n{symptoms}",
            fix=RESTART,
        )

    def power_off(self, node: Identity) -> None:
        """Kill the container's first process, and so all others (pid_namespaces(7)).

        libvirt's destroy alone is no power cut. It sends SIGTERM to every process and SIGKILL only
        1.6 s later: time enough for pacemaker to ask the cluster for its own shutdown. Destroy is
        for a container that cannot die, such as a suspended one."""
        first = self._find_first_process(node)
        if first is None:
            return
        self.host.run(f"kill -KILL {first}")
        try:
            eventually(lambda: self.hypervisor.pid(node.name) is None, within=5, every=0.05)
        except DeadlinePassed:
            self.hypervisor.destroy(node.name)

    def suspend(self, node: Identity) -> None:
        """Freeze all processes of the container."""
        if cgroups.is_pure_v2():
            self._freeze(node, on=True)
        else:
            self.hypervisor.suspend(node.name)

    def resume(self, node: Identity) -> None:
        """Let the processes of a frozen container run on."""
        if cgroups.is_pure_v2():
            self._freeze(node, on=False)
        else:
            self.hypervisor.resume(node.name)

    def state(self, node: Identity) -> NodeState:
        """Return libvirt's state; on pure v2 machines `paused` is what the freezer says."""
        state = self.hypervisor.state(node.name)
        if state is NodeState.RUNNING and cgroups.is_pure_v2():
            switch = self.host.run("cat %s/cgroup.freeze", self._find_cgroup(node)).stdout
            if switch.strip() == "1":
                return NodeState.PAUSED
        return state

    def _freeze(self, node: Identity, *, on: bool) -> None:
        """Write the v2 freezer (cgroups(7)); libvirt's lxc driver knows that of v1 only."""
        self.host.check_output("echo %s > %s/cgroup.freeze", int(on), self._find_cgroup(node))

    def _find_cgroup(self, node: Identity) -> str:
        """Return the path of the container's own v2 cgroup in the lab host."""
        pid = self.hypervisor.pid(node.name)
        groups = self.host.run("cat /proc/%s/cgroup", pid).stdout
        match = re.search(r"^0::(.*?\.libvirt-lxc)", groups, re.M)
        if not match:
            raise LabError(f"{node.name} has no cgroup of its own", fix="halab status")
        return f"{cgroups.ROOT}{match[1]}"

    def _is_monitored(self, node: Identity) -> bool:
        """Tell whether libvirtd has got the monitor's first message, and so the namespaces."""
        domain = self.hypervisor.domain(node.name)
        try:
            descriptors = libvirt_lxc.lxcOpenNamespace(domain, 0)
        except libvirt.libvirtError:
            return False
        for descriptor in descriptors:
            os.close(descriptor)
        return True

    # -- observe --------------------------------------------------------------------------------

    def addresses(self, node: Identity) -> dict[str, Place] | None:
        """Ask the kernel for the addresses in the container's network namespace."""
        first = self._find_first_process(node)
        if first is None:  # a node that is off holds no address
            return {}
        result = self.host.run(f"nsenter -t {first} -n ip -j -4 addr", timeout=5)
        return parse_addresses(result.stdout) if result.ok else None

    def observer(self, names: list[str], address: object, every: float) -> list[str]:
        """Return the command that runs `lxc_observer`, without any other module of halab."""
        return [sys.executable, "-I", lxc_observer.__file__, str(every), str(address), *names]

    def runs(self, node: Identity, program: str) -> bool | None:
        """Look for the process in the container's process namespace. None: pgrep failed."""
        first = self._find_first_process(node)
        if first is None:
            return False
        result = self.host.run(f"pgrep --ns {first} --nslist pid --exact %s", program, timeout=5)
        return {0: True, 1: False}.get(result.status)  # pgrep(1)

    def packet_filter(self, node: Identity) -> str:
        """Ask the kernel for the rules in the container's network namespace."""
        first = self._find_first_process(node)
        return self.host.run(f"nsenter -t {first} -n nft list ruleset").stdout if first else ""

    def diagnose(self, node: Identity) -> str:
        """Tell what the container's processes are doing, and quote libvirt's log."""
        return diagnosis.diagnose(self.capabilities, node.name)

    def _find_first_process(self, node: Identity) -> str | None:
        """Return a shell expression for the container's first process; None if it is off.

        That process is the only child of libvirt's controller."""
        controller = self.hypervisor.pid(node.name)
        return f"$(cat /proc/{controller}/task/{controller}/children)" if controller else None


@contextmanager
def _open_without_links(folder: str | Path) -> Iterator[str]:
    """Yield a path to this folder, below which the kernel follows no link.

    Root's programs can use the path while the block runs. They can still read and make links.
    Raises LabError.
    """
    try:
        tree = idmap.clone(Path(folder))
    except OSError as error:
        raise LabError(f"cannot open {folder}: {error.strerror}", fix="halab status") from None
    try:
        idmap.forbid_links(tree)
        yield f"/proc/{os.getpid()}/fd/{tree}"
    finally:
        os.close(tree)
