"""The daemons of a lab host: libvirt's with the driver of the lab's engine, Open vSwitch's, ours.

Called by `halabctl.root_side.supervisor`, as root inside the lab host. None of them belongs to the
machine: their configuration and sockets lie in folders that are private to the lab host.
"""

import os
import re
import stat
import subprocess
import sysconfig
from pathlib import Path

from halab.core.command import build_python_command, run_here
from halab.core.errors import DeadlinePassed, LabError
from halab.core.paths import LabPaths
from halab.core.settings import Settings
from halab.core.timeouts import eventually, seconds
from halab.host import saved_clusters
from halab.host.broker import Client
from halab.host.lab_host import START_AFRESH
from halab.host.user_ids import BASE, STUDENTS
from halabctl.root_side.isolation import student_namespaces

#: Only root may connect. Notebooks come through `halabctl.root_side.broker.virsh_socket`.
LIBVIRTD_CONF = """\
unix_sock_group = "root"
unix_sock_ro_perms = "0770"
unix_sock_rw_perms = "0770"
auth_unix_ro = "none"
auth_unix_rw = "none"
"""
#: QEMU runs as the user that is root in a node, unprivileged on the machine. Its files are given to
#: it beforehand.
QEMU_CONF = f"""\
user = "+{BASE}"
group = "+{BASE}"
dynamic_ownership = 0
remember_owner = 0
security_driver = "none"
namespaces = []
cgroup_controllers = []
"""
#: The name server of slirp4netns(1).
RESOLVER = "10.0.2.3"
#: Address translation on the way to slirp4netns.
UPLINK_RULES = """
table ip uplink {
  chain postrouting {
    type nat hook postrouting priority srcnat
    oifname "uplink" masquerade
  }
}
"""
#: Runs a command in the network that stands for the outside world (ip-netns(8)).
OUTSIDE = ("ip", "netns", "exec", "outside")
#: The schema of Open vSwitch's database.
SCHEMA = "/usr/share/openvswitch/vswitch.ovsschema"
#: Seconds in which a small server listens. The command that starts the lab waits longer.
_LISTEN_TIMEOUT = 40


class Daemons:
    """The daemons of one lab; `logs` is the folder for their output."""

    def __init__(self, logs: Path, settings: Settings) -> None:
        self.logs, self.settings = logs, settings

    def configure(self, accel: str) -> None:
        """Prepare libvirt, once, before its first start.

        `accel` is the accelerator of virtual machines, empty without any.
        """
        capabilities = self.settings.capabilities
        driver, uri = capabilities.libvirt_driver, capabilities.libvirt_uri
        etc = Path("/etc/libvirt")
        (etc / "libvirtd.conf").write_text(LIBVIRTD_CONF)
        (etc / "libvirt.conf").write_text(f'uri_default = "{uri}"\n')
        (etc / "qemu.conf").write_text(QEMU_CONF)
        (etc / "lxc.conf").write_text('security_driver = "none"\n')
        if driver == "qemu":
            _replace_kvm_device(accel == "kvm")
            _add_account("libvirt-qemu", BASE)
        _add_account("halab-student", STUDENTS.outside)
        self.spawn("virtlogd", "virtlogd")
        if driver == "qemu":  # no machine starts without it
            logger = Client(Path("/run/libvirt/virtlogd-sock"))
            eventually(lambda: logger.answers, within="boot", every=0.02, what="virtlogd answers")

    def start_libvirtd(self) -> None:
        """Start libvirtd, and wait until it answers. Raises DeadlinePassed."""
        # Only the driver that this lab uses: libvirtd ends when any one that it loads cannot start.
        capabilities = self.settings.capabilities
        driver, uri = capabilities.libvirt_driver, capabilities.libvirt_uri
        drivers = Path("/run/halab/drivers")
        drivers.mkdir(exist_ok=True)
        link = drivers / f"libvirt_driver_{driver}.so"
        if not link.is_symlink():
            libraries = Path("/usr/lib", sysconfig.get_config_var("MULTIARCH"))
            link.symlink_to(libraries / "libvirt" / "connection-driver" / link.name)
        self.spawn("libvirtd", "env", f"LIBVIRT_DRIVER_DIR={drivers}", "libvirtd")
        self._wait_for_command("libvirtd answers", "virsh", "--connect", uri, "version")

    def start_openvswitch(self) -> None:
        """Start Open vSwitch's two daemons, and wait until they answer (ovsdb-server(1)).

        They run on the student's side, as root of the lab's network. An existing database is kept.
        Raises DeadlinePassed.
        """
        sockets, folder = student_namespaces.SWITCH_FOLDERS
        database = folder / "conf.db"
        if not database.exists():
            create = student_namespaces.build_command("ovsdb-tool", "create", str(database), SCHEMA)
            subprocess.run(create, check=True)
        remote = f"--remote=punix:{sockets}/db.sock"
        server = student_namespaces.build_command(
            "ovsdb-server", remote, "--pidfile", str(database)
        )
        self.spawn("ovsdb", *server)
        self._wait_for_command("Open vSwitch's database answers", "ovs-vsctl", "--no-wait", "init")
        # A sender leaves checksums to its network card. Without the kernel's datapath, the switch
        # is that card and must compute them.
        subprocess.run(
            [
                "ovs-vsctl",
                "--no-wait",
                "set",
                "Open_vSwitch",
                ".",
                "other_config:userspace-tso-enable=true",
            ],
            check=True,
        )
        self.spawn("vswitchd", *student_namespaces.build_command("ovs-vswitchd", "--pidfile"))
        self._wait_for_command("Open vSwitch answers", "ovs-appctl", "version")

    def start_broker(self, paths: LabPaths) -> None:
        """Start the lab's broker. Notebooks reach it when `open_to_notebooks` returns."""
        # An interrupted repair may have left one. A second broker would take its socket away.
        if not Client(paths.starting_broker).answers:
            self.spawn(
                "broker",
                *build_python_command("halabctl.root_side.broker.verbs", str(paths.folder)),
            )

    def open_to_notebooks(self, paths: LabPaths) -> None:
        """Wait until the broker answers, and give its socket the name that notebooks know.

        Raises DeadlinePassed.
        """
        starting = paths.starting_broker
        eventually(
            lambda: Client(starting).answers, within="boot", every=0.02, what="the broker answers"
        )
        starting.rename(paths.broker)

    def start_outside(self) -> None:
        """Start the servers of the outside world, and wait for them. Raises DeadlinePassed."""
        options = [str(self.settings.outside_address)]
        if self.settings.uplink:
            options.append(RESOLVER)
        self.spawn(
            "outside", *OUTSIDE, *build_python_command("halabctl.root_side.outside_world", *options)
        )
        for port in (80, 53):
            self._wait_for_port("outside", f"{options[0]}:{port}", *OUTSIDE)

    def start_packages(self, image: str, address: object = "0.0.0.0") -> None:
        """Serve the packages of an image on `address`, which need not exist yet; default: all.

        Returns when the server listens. Raises DeadlinePassed.
        """
        options = (
            str(address),
            f"{image}/repo",
            str(saved_clusters.grading_lab_mark(self.settings.paths)),
        )
        self.spawn("packages", *build_python_command("halabctl.root_side.package_server", *options))
        self._wait_for_port("packages", f"{address}:80")

    def start_uplink(self, machine: int) -> None:
        """Give the outside world a way to the Internet.

        It leads through a program in the machine's own network, whose descriptor is `machine`.
        """
        subprocess.run([*OUTSIDE, "sysctl", "-q", "-w", "net.ipv4.ip_forward=1"], check=True)
        subprocess.run([*OUTSIDE, "nft", "-f", "-"], input=UPLINK_RULES, text=True, check=True)
        self.spawn(
            "uplink",
            "nsenter",
            f"--net=/proc/self/fd/{machine}",
            "slirp4netns",
            "--configure",
            "--disable-host-loopback",
            "--enable-sandbox",
            "--enable-seccomp",
            "--netns-type=path",
            "/run/netns/outside",
            "uplink",
            inherits=(machine,),
        )

    def spawn(self, name: str, *argv: str, inherits: tuple[int, ...] = ()) -> None:
        """Start a daemon of the lab host; its output goes to `NAME.log` in the folder of logs.

        It is an orphan from the start, so process 1 reaps it when it ends. `inherits` are
        descriptors that it keeps. Raises CalledProcessError.
        """
        with (self.logs / f"{name}.log").open("ab") as log:
            subprocess.run(
                ["setsid", "--fork", *argv],
                check=True,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                pass_fds=inherits,
            )

    def _wait_for_port(self, name: str, where: str, *network: str) -> None:
        """Wait for a TCP port, `ADDRESS:PORT`. `network` is a prefix that enters its network."""
        eventually(
            lambda: run_here(*network, "ss", "-Hltn", f"src {where}", timeout=seconds(10)).stdout,
            within=_LISTEN_TIMEOUT,
            every=0.02,
            retry=(DeadlinePassed,),
            what=f"a server listens on {where} (see {self.logs / name}.log)",
        )

    def _wait_for_command(self, what: str, *argv: str) -> None:
        """Repeat a command until it succeeds. `what` names that state in an error."""
        # The first answer may take long: libvirt first probes QEMU, and the machine may be busy.
        eventually(
            lambda: run_here(*argv, timeout=seconds(10)).ok,
            within="boot",
            every=0.02,
            retry=(DeadlinePassed,),
            what=what,
        )


def _replace_kvm_device(is_usable: bool) -> None:
    """Give the lab host a /dev/kvm of its own: one that QEMU may open, or an empty file.

    When libvirt could open it and QEMU could not, libvirt would probe QEMU anew at every start of a
    machine, for many seconds.
    """
    device, private_device = Path("/dev/kvm"), Path("/run/halab/kvm")
    if device.exists():
        if is_usable:
            os.mknod(private_device, 0o600 | stat.S_IFCHR, device.stat().st_rdev)
            os.chown(private_device, BASE, BASE)
        else:
            private_device.touch()
            private_device.chmod(0)
        subprocess.run(["mount", "--bind", str(private_device), str(device)], check=True)


def _add_account(name: str, number: int) -> None:
    """Make a user and a group of this name that only the lab host knows.

    libvirt looks up every user that connects. Its QEMU driver also looks its own up, whatever its
    configuration says; Debian makes that one with a package that also starts a libvirtd.
    """
    if not os.path.ismount("/etc"):
        raise LabError("the lab host has the machine's own /etc", fix=START_AFRESH)
    for kind, line in (
        ("passwd", f"{name}:x:{number}:{number}::/:/usr/sbin/nologin"),
        ("group", f"{name}:x:{number}:"),
    ):
        path = Path("/etc") / kind
        text = path.read_text()
        if not re.search(f"^{name}:", text, re.M):
            with path.open("a") as file:  # the broker starts meanwhile, and must see no empty file
                file.write(f"{line}\n" if text.endswith("\n") else f"\n{line}\n")
