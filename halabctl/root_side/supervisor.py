"""The first processes of a lab host. Runs as root in the lab host's namespaces.

    python -m halabctl.root_side.supervisor FOLDER
    hold: records itself, joins cgroups, becomes unshare
    └── process 1 of the lab host: reaps, and ends when the server ends
        └── server: mounts, libvirtd, the outside world, the package server, the broker

    python -m halabctl.root_side.supervisor FOLDER repair: starts the daemons that are gone

`FOLDER` is the lab's. Where the lab host is this machine itself, the server also runs commands as
root, for root and the lab's owner. They reach it through a socket, on which each line is a JSON
object:

    {"argv": […], "input": base64, "timeout": s}  ->  {"status": n, "stdout": text, "stderr": text}
"""

import base64
import json
import os
import signal
import socketserver
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from halab.access import http
from halab.core.command import build_python_command, run_here
from halab.core.errors import DeadlinePassed, HalabError, LabError
from halab.core.paths import LAB_HOST_MARKER, LabPaths
from halab.core.process import Process
from halab.core.records import read_record, write_record
from halab.core.settings import Settings
from halab.core.timeouts import seconds
from halab.host.broker import Client
from halab.host.host_record import HostRecord
from halab.host.lab_host import INSIDE_VARIABLE, NAMESPACES, START_AFRESH, Host
from halab.host.restricted import leave_keyring
from halab.host.user_ids import STUDENTS
from halabctl.root_side import inherited, replays
from halabctl.root_side.broker.listener import read_peer_credentials
from halabctl.root_side.daemons import Daemons
from halabctl.root_side.isolation import cgroups, idmap, student_namespaces
from halabctl.root_side.isolation.limits import compute_limits

#: Folders that are private to the lab host: two libvirtd that share one see each other's machines.
PRIVATE = (
    "/run",
    "/etc/libvirt",
    "/var/lib/libvirt",
    "/var/cache/libvirt",
    "/var/log/libvirt",
)
#: Where root controls the machine's kernel and hardware by writing a file (proc(5)).
KERNEL_CONTROLS = (
    "/proc/acpi",
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/scsi",
    "/proc/sys",
    "/proc/sysrq-trigger",
)
#: Below this folder, a private lab host hides a second /proc.
HIDDEN_PROC = Path("/run/halab-proc")
#: With an uplink: the descriptor of the machine's own network, for the one program that uses it.
MACHINE_NETWORK_FD = 9


def main() -> None:
    """Run in the role that the arguments name: the holder, a repair, or process 1."""
    inherited.reset()
    paths = LabPaths(Path(sys.argv[1]))
    match sys.argv[2:]:
        case ["hold", *lock]:
            hold(paths, *map(int, lock))
        case ["repair"]:
            repair(paths)
        case _:
            reap(paths)


def hold(paths: LabPaths, *lock: int) -> None:
    """Become the process that holds the namespaces. If it is killed, all in them dies too.

    `lock` is the descriptor of the lab's lock. We close it only after this process has recorded
    itself, so that the next command finds it.
    """
    write_record(paths.process_record, Process.from_pid(os.getpid()))
    leave_keyring()
    name, (_, settings) = paths.folder.name, read_record_and_settings(paths)
    if settings.capabilities.private_host:
        replays.offer(settings)
    cgroups.join(name)
    if settings.capabilities.private_host:
        cgroups.apply_limits(name, compute_limits(settings))
    cgroups.enter_namespace(name)
    for descriptor in lock:
        os.close(descriptor)
    if settings.uplink:
        os.dup2(os.open("/proc/self/ns/net", os.O_RDONLY), MACHINE_NETWORK_FD)
    # We have a cgroup namespace already, and `enter_network` makes a network where needed.
    command = ["unshare"]
    command += [option for option in NAMESPACES if option not in ("--cgroup", "--net")]
    command += ["--propagation", "private", "--fork", "--kill-child", "--mount-proc"]
    if settings.capabilities.private_host:
        student_namespaces.enter_network()
    if not settings.capabilities.owns_network:  # nobody in there may change this machine's network
        command[:0] = ["setpriv", "--bounding-set=-net_admin"]
    os.execvp(
        command[0],
        [*command, *build_python_command("halabctl.root_side.supervisor", str(paths.folder))],
    )


def reap(paths: LabPaths) -> None:
    """Run as process 1: fork the server, and reap orphans until the server ends."""
    server = os.fork()
    if not server:
        serve(paths)
        return
    # Process 1 inherits every orphan of the lab host; libvirt waits for those that are not reaped.
    while True:
        pid, _ = os.wait()
        if pid == server:
            return


def serve(paths: LabPaths) -> None:
    """Prepare the lab host, open it to notebooks, and go on for as long as it lives."""
    record, settings = read_record_and_settings(paths)
    daemons = Daemons(paths.logs, settings)
    if settings.capabilities.private_host:
        _mount_private_folders(paths, settings)
        try:
            student_namespaces.prepare(paths.folder)
        except OSError as error:  # a traceback would push the reason out of the log's last lines
            sys.exit(str(error))
        protect_private_kernel()
        _start_daemons(paths, record, settings, daemons)
        daemons.open_to_notebooks(paths)
        while True:
            signal.pause()
    protect_kernel(owns_network=settings.capabilities.owns_network)
    if settings.capabilities.makes_nodes:
        _mount_own_run_folder(paths)
        daemons.start_packages(record.image, settings.host_address)
    daemons.start_broker(paths)
    paths.socket.unlink(missing_ok=True)
    with Server(str(paths.socket), Handler) as server:
        server.allowed = {0, record.uid}
        os.chmod(paths.socket, 0o666)  # the kernel tells us who connects; see Handler
        daemons.open_to_notebooks(paths)
        server.serve_forever()


def protect_kernel(*, owns_network: bool) -> None:
    """Make the kernel's controls read-only in this mount namespace.

    Without a student's side, `%%host` cells run as the machine's root, so a line that is meant to
    crash a node would crash the machine. This prevents such slips, but root can undo it.
    """
    if owns_network:
        _keep_network_writable()
    _make_read_only(*KERNEL_CONTROLS, "/sys")


def protect_private_kernel() -> None:
    """Make the controls in /proc read-only for the machine's side of a private lab host.

    libvirt and the nodes need a writable /sys. A node also mounts a /proc of its own, which the
    kernel allows only beside a /proc without covered parts (fs/namespace.c, mnt_already_visible).
    So we mount such a /proc, and hide it under an empty folder.
    """
    (HIDDEN_PROC / "proc").mkdir(parents=True)
    _run("mount", "-t", "proc", "-o", "nosuid,nodev,noexec", "proc", str(HIDDEN_PROC / "proc"))
    _run("mount", "-t", "tmpfs", "-o", "ro,mode=000", "halab", str(HIDDEN_PROC))
    _keep_network_writable()
    _make_read_only(*KERNEL_CONTROLS)


def _keep_network_writable() -> None:
    """Give the network's controls a mount of their own, which does not become read-only."""
    _run("mount", "--bind", "/proc/sys/net", "/proc/sys/net")


def _make_read_only(*paths: str) -> None:
    for path in paths:
        if not os.path.exists(path):
            continue
        if not os.path.ismount(path):
            _run("mount", "--rbind", path, path)
        _run("mount", "-o", "remount,bind,ro", path)


def _start_daemons(
    paths: LabPaths,
    record: HostRecord,
    settings: Settings,
    daemons: Daemons,
) -> None:
    """Start what the nodes need: libvirtd, a switch, the outside world, packages, the image.

    The broker loads its modules while the others start.
    """
    daemons.start_broker(paths)
    daemons.configure(record.accel)
    daemons.start_libvirtd()
    if settings.bridge_type == "openvswitch":
        daemons.start_openvswitch()
    _make_outside_world(settings, daemons)
    daemons.start_packages(record.image)
    if settings.capabilities.shares_kernel:
        idmap.mount(Path(record.image) / "rootfs", paths.lower)


def read_record_and_settings(paths: LabPaths) -> tuple[HostRecord, Settings]:
    """Return the lab host's record, and the lab's settings in it. Raises LabError."""
    record = read_record(paths.host_record, HostRecord, fix=START_AFRESH)
    if record is None:
        raise LabError(f"{paths.host_record} is missing", fix=START_AFRESH)
    return record, record.load_settings()


def repair(paths: LabPaths) -> None:
    """Start the daemons that are gone again: the nodes survive them.

    Outside the lab host, this process first goes there, and into its cgroups.
    """
    record, settings = read_record_and_settings(paths)
    if os.environ.get(INSIDE_VARIABLE) != settings.name:
        cgroups.enter(settings.name)
        same_command = build_python_command(
            "halabctl.root_side.supervisor", str(paths.folder), "repair"
        )
        command = Host(settings).build_command_inside(*same_command, as_root=True)
        os.execvp(command[0], command)
    daemons = Daemons(paths.logs, settings)
    if not Client(paths.broker).answers:
        daemons.start_broker(paths)
        daemons.open_to_notebooks(paths)
    if not settings.capabilities.makes_nodes:
        return
    if not settings.capabilities.private_host:
        address = settings.host_address
        if not run_here("ss", "-Hltn", f"src {address}:80", timeout=10).stdout:
            daemons.start_packages(record.image, address)
        return
    if not _is_answering("virsh", "version"):
        daemons.start_libvirtd()
    has_openvswitch = settings.bridge_type == "openvswitch"
    if has_openvswitch and not _is_answering("ovs-appctl", "--timeout=5", "version"):
        daemons.start_openvswitch()
    if not http.is_listening("127.0.0.1", 80):
        daemons.start_packages(record.image)
    if not all(http.is_listening(settings.outside_address, port) for port in (80, 53)):
        daemons.start_outside()


def _is_answering(*argv: str) -> bool:
    """Tell whether a command to a daemon succeeds in time."""
    with suppress(DeadlinePassed):
        return run_here(*argv, timeout=seconds(10)).ok
    return False


class Server(socketserver.ThreadingUnixStreamServer):
    """The socket; `allowed` are the ids of the users that it answers."""

    daemon_threads = True
    request_queue_size = 64
    allowed: set[int]


class Handler(socketserver.StreamRequestHandler):
    """One connection: requests until the client closes it."""

    server: Server

    def handle(self) -> None:
        """Answer each line, when the client is an allowed user."""
        _, uid = read_peer_credentials(self.connection)
        if uid not in self.server.allowed:
            return
        for line in self.rfile:
            request = json.loads(line)
            self.wfile.write(json.dumps(_run_request(request)).encode() + b"\n")


def _run_request(request: dict) -> dict:
    """Run the command of a request, and return its result or its error for the client."""
    data = request.get("input")
    try:
        result = run_here(
            *request["argv"],
            timeout=request["timeout"],
            input=None if data is None else base64.b64decode(data),
            where="lab host",
        )
    except (HalabError, OSError) as error:
        return {"error": type(error).__name__, "message": str(error)}
    return {"status": result.status, "stdout": result.stdout, "stderr": result.stderr}


def _mount_private_folders(paths: LabPaths, settings: Settings) -> None:
    """Give the lab host its own cgroups, /etc, /run and folders for libvirt."""
    if os.statvfs("/sys").f_flag & os.ST_RDONLY:
        # Without `--privileged`, a container's /sys is read-only. A node mounts a /sys of its own,
        # and the kernel allows that only beside a writable one.
        _run("mount", "-o", "remount,rw", "/sys")
    cgroups.remount(compute_limits(settings))
    _copy_etc()
    for path in PRIVATE:
        Path(path).mkdir(parents=True, exist_ok=True)
        _run("mount", "-t", "tmpfs", "-o", "mode=755", "halab", path)
    for path in (
        "/run/lock",
        "/run/libvirt",
        "/run/netns",
        "/var/lib/libvirt/dnsmasq",
        str(student_namespaces.FILTERED_LIBVIRT_FOLDER),
    ):
        Path(path).mkdir(parents=True, exist_ok=True)
    if settings.bridge_type == "openvswitch":
        _make_switch_folders()
    LAB_HOST_MARKER.write_text(paths.folder.name)
    cgroups.separate_nodes(LAB_HOST_MARKER.parent)
    _run("ip", "link", "set", "lo", "up")


def _copy_etc() -> None:
    """Give the lab host a copy of /etc, to which `halabctl.root_side.daemons` adds users.

    A mount over /etc/passwd alone would not last. When somebody adds a user on the machine,
    useradd(8) replaces the file, and the kernel then removes the mount (mount_namespaces(7),
    "Restrictions").
    """
    copy = "/tmp"
    _run("mount", "-t", "tmpfs", "-o", "mode=755", "halab", copy)
    # Somebody may change /etc meanwhile; a file that has gone does not matter.
    run_here("cp", "--archive", "/etc/.", copy, timeout=60)
    _run("mount", "--move", copy, "/etc")


def _make_switch_folders() -> None:
    """Make the folders of Open vSwitch's daemons, which run on the student's side."""
    for folder in student_namespaces.SWITCH_FOLDERS:
        folder.mkdir(parents=True, exist_ok=True)
        # Root connects to the sockets in there, and a notebook could replace them by links.
        _run("mount", "-t", "tmpfs", "-o", "mode=755,nosymfollow", "halab", str(folder))
        os.chown(folder, STUDENTS.outside, STUDENTS.outside)


def _mount_own_run_folder(paths: LabPaths) -> None:
    """Give a lab on this machine itself a folder in /run that goes with the lab host."""
    LAB_HOST_MARKER.parent.mkdir(exist_ok=True)
    _run("mount", "-t", "tmpfs", "-o", "mode=755", "halab", str(LAB_HOST_MARKER.parent))
    LAB_HOST_MARKER.write_text(paths.folder.name)


def _make_outside_world(settings: Settings, daemons: Daemons) -> None:
    """Make a network namespace that stands for the Internet: it has no route back to the nodes.

    With an uplink it has a way to the real Internet, through a program that acts for it as an
    ordinary user of the machine does (slirp4netns(1)).
    """
    commands = f"""
        ip netns add outside
        ip link add eth0 type veth peer name eth0 netns outside
        ip addr add {settings.uplink_address}/24 dev eth0
        ip link set eth0 up
        ip -n outside addr add {settings.outside_address}/24 dev eth0
        ip -n outside link set eth0 up
        ip -n outside link set lo up
        ip route add default via {settings.outside_address}
        sysctl -q -w net.ipv4.ip_forward=0
    """
    for line in commands.strip().splitlines():
        _run(*line.split())
    daemons.start_outside()
    if settings.uplink:
        daemons.start_uplink(MACHINE_NETWORK_FD)


def _run(*argv: str) -> None:
    subprocess.run(argv, check=True)


if __name__ == "__main__":
    main()
