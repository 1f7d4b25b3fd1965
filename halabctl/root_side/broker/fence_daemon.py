"""The daemon behind the fence device: fence_virtd of Debian on the lab host.

It powers a node off and on when a node with the key asks. It listens on the bridge (multicast) and
takes orders from this lab's nodes about this lab's nodes only (`groups` in fence_virt.conf(5)). It
runs as a dedicated user without any privilege. `halabctl.root_side.broker.power_proxy` decides what
that user may ask of libvirt. Notebooks reach the daemon through `halab.lab.fence_device`.
"""

import shlex

from halab.access.hypervisor import Hypervisor
from halab.core.command import build_python_command
from halab.core.timeouts import eventually
from halab.host.user_ids import BASE
from halab.lab.fence_config import FOLDER, KEY, SOCKET, STRANGER, render_fence_virt_conf
lazy from halab.host.lab_host import Host

CONF = f"{FOLDER}/fence_virt.conf"
STRANGER_FILE = f"{FOLDER}/other.xml"
#: The two processes: the daemon, and the proxy between it and libvirt. Each has a log of its name.
DAEMON, PROXY = "fence_virtd", "power_proxy"
#: User and group of the daemon: below the nodes' ids, and unused on the machine.
USER = BASE - 1
STRANGER_XML = f"""<domain type='%s'>
<name>{STRANGER}</name>
<uuid>00000000-0000-4000-8000-000000000007</uuid>
<memory unit='MiB'>64</memory>
<os>%s</os>
<devices><console type='pty'/></devices>
</domain>"""
#: By libvirt's driver: the domain's type and what it boots, and virsh's way to run a command in it.
DRIVER_DETAILS = {
    "lxc": (
        "lxc",
        "<type>exe</type><init>/bin/true</init>",
        "lxc-enter-namespace --noseclabel %s /bin/true",
    ),
    "qemu": (
        "qemu",
        "<type>hvm</type>",
        """qemu-agent-command %s '{"execute": "guest-ping"}'""",
    ),
}
#: The port that fence_xvm and fence_virtd agree on (fence_virt.conf(5)).
PORT = 1229
#: How the daemon starts: in the foreground, with its own configuration; the lab keeps the handle.
START_DAEMON = ("/usr/sbin/fence_virtd", "-F", "-f", CONF, "-p", "/dev/null")
#: Writes a *handle*, a file with a process's id and its start in ticks (proc(5), field 22 of
#: stat). The shell then replaces itself by the command that follows.
WRITE_HANDLE = "echo $$ $(cut -d ' ' -f 22 /proc/$$/stat) > %s; exec "
#: Runs a command again whenever it ends, at most once a second, and logs its exit status.
#: fence_virtd does not ignore SIGPIPE, so its answer to a caller that has given up could kill it.
_RESTART = """trap '' PIPE; while :; do sleep 1 & sh -c "$1"; status=$?
echo "$(date) $0 ended with status $status, and starts again"; wait; done"""
#: Succeeds if the process in a handle still runs.
TEST_ALIVE = "read pid ticks < %s && test \"$(cut -d ' ' -f 22 /proc/$pid/stat)\" = $ticks"


class FenceDaemon:
    """The daemon of one lab. `start` and `stop` may be repeated. Needs root in the lab host."""

    def __init__(self, host: Host) -> None:
        self.host, self.settings = host, host.settings

    def define_stranger(self) -> None:
        """Define `STRANGER`, a domain that is no node. Raises LabError.

        A check uses it to show that the daemon has no power over other machines.
        """
        Hypervisor(self.settings.capabilities.libvirt_uri).define(self.stranger)

    def remove_stranger(self) -> None:
        """Power the machine `STRANGER` off and forget it; safe when there is none."""
        hypervisor = Hypervisor(self.settings.capabilities.libvirt_uri)
        if hypervisor.domain(STRANGER):
            hypervisor.destroy(STRANGER)
            hypervisor.undefine(STRANGER)

    @property
    def stranger(self) -> str:
        """The XML of a machine called `STRANGER` that is no node, for this lab's libvirt."""
        domain_type, os_xml, _ = self._driver_details
        return STRANGER_XML % (domain_type, os_xml)

    @property
    def _driver_details(self) -> tuple[str, str, str]:
        return DRIVER_DETAILS[self.settings.capabilities.libvirt_driver]

    @property
    def config(self) -> str:
        """The text of its fence_virt.conf(5)."""
        return render_fence_virt_conf(self.settings)

    @property
    def running(self) -> bool:
        """True while the daemon runs."""
        return self._is_alive(DAEMON)

    def start(self, key: bytes | None = None) -> None:
        """Start the daemon, and wait until it listens; `key` replaces the key that it had."""
        if key is not None:
            self.stop()
            self._write(KEY, key)
        if self.running:
            return
        self._write(CONF, self.config.encode())
        if not self._is_alive(PROXY):
            self._start_proxy()
        user = (
            "setpriv",
            f"--reuid={USER}",
            f"--regid={USER}",
            "--clear-groups",
            "--no-new-privs",
            "--bounding-set=-all",
            "--inh-caps=-all",
        )
        self._spawn(DAEMON, *user, "env", "-i", f"HOME={FOLDER}", *START_DAEMON)
        eventually(
            self._is_listening,
            within="daemon",
            every=0.05,
            what="fence_virtd listens on the bridge",
        )

    def _start_proxy(self) -> None:
        self.host.run("rm -f %s", SOCKET)  # of an earlier proxy
        uri = self.settings.capabilities.libvirt_uri
        uuids = [identity.uuid for identity in self.settings.identities]
        self._spawn(
            PROXY,
            *build_python_command(
                "halabctl.root_side.broker.power_proxy", SOCKET, str(USER), uri, *uuids
            ),
        )
        eventually(
            lambda: self.host.run("test -S %s", SOCKET).ok,
            within="daemon",
            every=0.05,
            what="the proxy before libvirt listens",
        )

    def stop(self) -> None:
        """End the daemon: from now on no node can reach the device."""
        self._end(DAEMON)

    def powers(self) -> dict[str, bool]:
        """Test what the daemon's user may do in libvirt, and return action -> allowed.

        The machine `STRANGER` must be defined. Raises LabError when the daemon does not run."""
        eventually(lambda: self.running, within="daemon", what="fence_virtd runs")  # it may restart
        handle = self._get_handle_path(DAEMON)
        owner = f"read pid ticks < {handle} && stat -c %u /proc/$pid"
        uid = self.host.check_output(owner).strip()
        uri = self.host.check_output("grep -o '[a-z]*[+:][^\"]*system[^\"]*' %s", CONF).strip()
        node = self.settings.identities[0].name
        put = "cat > %s && chmod 644 %s"
        self.host.check_output(put, STRANGER_FILE, STRANGER_FILE, input=self.stranger.encode())
        virsh = f"setpriv --reuid={uid} --regid={uid} --clear-groups virsh --connect %s "
        enter = self._driver_details[2]
        return {
            "it is root": uid == "0",
            "look at a node": self.host.run(virsh + "domstate %s", uri, node).ok,
            "start another machine": self.host.run(virsh + "start %s", uri, STRANGER).ok,
            "define a machine": self.host.run(virsh + "define %s", uri, STRANGER_FILE).ok,
            "run a shell in a node": self.host.run(virsh + enter, uri, node).ok,
        }

    def remove(self) -> None:
        """End the daemon and its proxy, and remove the key."""
        self._end(DAEMON)
        self._end(PROXY)
        self.host.run("rm -rf %s", FOLDER)

    def _is_listening(self) -> bool:
        sockets = self.host.run(f"ss -Hlun 'sport = {PORT}'").stdout
        return self.running and bool(sockets.strip())

    def _write(self, path: str, data: bytes) -> None:
        """Write a file that only the daemon may read: it refuses a key of another mode."""
        command = "mkdir -p %s; umask 077; cat > %s; chown %s %s"
        self.host.check_output(command, FOLDER, path, f"{USER}:{USER}", path, input=data)

    def _spawn(self, name: str, *argv: str) -> None:
        """Start a process and keep it running, with a handle, and a log in the lab's folder.

        Its loop is an orphan from the start, so that the lab host's process 1 reaps it."""
        self._end(name)  # an earlier loop may be between two starts
        single_run = WRITE_HANDLE % self._get_handle_path(name) + shlex.join(argv)
        restart_loop = WRITE_HANDLE % self._get_handle_path(f"{name}.loop") + shlex.join(
            ["sh", "-c", _RESTART, name, single_run]
        )
        log = self.settings.paths.logs / f"{name}.log"
        command = "setsid --fork sh -c %s < /dev/null >> %s 2>&1"
        self.host.check_output(command, restart_loop, log)

    def _is_alive(self, name: str) -> bool:
        return self.host.run(TEST_ALIVE % self._get_handle_path(name)).ok

    def _end(self, name: str) -> None:
        """Kill a process from `_spawn`, and first the loop that would restart it."""
        self._kill(f"{name}.loop", "-$pid")  # its group: a new child may lack a handle
        self._kill(name, "$pid")

    def _kill(self, name: str, target: str) -> None:
        """Kill `target`, a shell expression of the handle's `$pid`, and wait for its end."""
        if not self._is_alive(name):
            return
        self.host.run(f"{TEST_ALIVE % self._get_handle_path(name)} && kill -KILL {target}")
        eventually(
            lambda: not self._is_alive(name), within="daemon", every=0.02, what=f"{name} has ended"
        )

    def _get_handle_path(self, name: str) -> str:
        return f"{FOLDER}/{name}.pid"
