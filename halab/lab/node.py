"""One machine of the lab: its commands, files and console, and its power.

    >>> node = lab.node("pacemaker02")
    >>> node.check_output("hostname")
    'pacemaker02\\n'
    >>> node.run("test -e %s", "/no such file").ok
    False

Commands and files travel over SSH. Power and the console belong to the lab's engine, so they also
work when the node has no network.
"""

lazy from IPython.display import Image

from halab.access import network_guard
from halab.access.addresses import Place
from halab.access.console import Console
from halab.core import answers
from halab.core.capabilities import NodeState
from halab.core.command import Result, quote
from halab.core.errors import DeadlinePassed, HalabError, HostKeyRefused, LabError, Unreachable
from halab.core.fact_cache import FACT_CACHE
from halab.core.settings import Identity
from halab.core.timeouts import eventually, seconds, stays
from halab.lab.disk_files import render_identity_files
lazy from halab.access.ssh import Ssh
lazy from halab.lab.lab import Lab


class Node:
    """A node of a lab. Commands run as root, with a quoted argument in place of each `%s`."""

    def __init__(self, lab: Lab, identity: Identity) -> None:
        self.lab, self.identity = lab, identity
        self.number, self.name, self.address = identity.number, identity.name, identity.address
        self._ssh: Ssh | None = None

    def __repr__(self) -> str:
        return f"<node {self.name} {self.address}>"

    @property
    def mac(self) -> str:
        """The hardware address of eth0."""
        return self.identity.mac or self.get("/sys/class/net/eth0/address").decode().strip()

    # -- commands and files ---------------------------------------------------------------------

    @property
    def ssh(self) -> Ssh:
        """The SSH connection, made when it is first used. Raises HostDown outside the lab host."""
        if self._ssh is None:
            network_guard.require_lab_host(self.lab.settings)
            keys = self.lab.keys
            known_hosts = keys.known_hosts(self.lab.settings.identities)
            self._ssh = Ssh(self.identity, keys.private_key(self.identity), known_hosts)
        return self._ssh

    def run(
        self,
        command: str,
        *args: object,
        timeout: float = 60,
        input: bytes | None = None,
        login: bool = False,
    ) -> Result:
        """Run a command over SSH, and return its Result whatever its exit status.

        Programs are found in /usr/sbin and /usr/bin only. With `login` the command has root's own
        environment instead, with /usr/local and ~/.bashrc, as in `halab ssh`. `timeout` is for the
        whole command, in seconds times HALAB_TIMEOUT_SCALE. Raises Unreachable, HostKeyRefused,
        DeadlinePassed."""
        line = quote(command, *args)

        def run() -> Result:
            return self.ssh.run(line, seconds(timeout), input, login=login)

        # Two layers may answer in place of the node: the recording of a grading, if it is played
        # back, and the cache of read-only commands. The last arguments identify the command in
        # that recording.
        return answers.ask(
            lambda: FACT_CACHE.ask(self.name, line, input, run),
            Result,
            *(self.name, line, answers.digest(input), "login" if login else ""),
        )

    def check_output(
        self, command: str, *args: object, timeout: float = 60, input: bytes | None = None
    ) -> str:
        """Return the stdout of a command that must succeed. Also raises CommandFailed."""
        return self.run(command, *args, timeout=timeout, input=input).check()

    def put(self, content: str | bytes, path: str, mode: int = 0o644) -> None:
        """Write a file on the node, whole or not at all."""
        self.ssh.put(content.encode() if isinstance(content, str) else content, path, mode)

    def get(self, path: str) -> bytes:
        """Read a file of the node. Raises FileNotFoundError."""
        return self.ssh.get(path)

    def console(self) -> Console:
        """Open a root shell on the console: `with node.console() as shell: shell.run("hostname")`.

        Raises UsageError where there is no hypervisor."""
        return Console(self.name, self.lab.engine.console(self.identity), self._diagnose)

    def _diagnose(self) -> str:
        """Return lines for the end of an error, on what the node does instead of answering."""
        try:
            lines = self.lab.engine.diagnose(self.identity).splitlines()
        except HalabError:  # it must not hide the error that it explains
            return ""
        return "".join(f"\n  {line}" for line in lines)

    @property
    def answers(self) -> bool:
        """True when SSH works now. Raises HostKeyRefused for a wrong host key."""
        try:
            return self.run("true", timeout=5).ok
        except HostKeyRefused:
            raise
        except Unreachable, DeadlinePassed:
            return False

    def wait_for_ssh(self) -> None:
        """Wait until the node answers SSH, for the named wait `boot`.

        Raises DeadlinePassed with what is seen from outside. It does so early when the node has
        booted without its address."""

        def has_booted_without_address() -> bool:
            # systemd starts sshd after the network (systemd.special(7), network.target).
            return not self.has_address and self.lab.engine.runs(self.identity, "sshd") is True

        try:
            eventually(
                lambda: self.has_address and self.answers,
                within="boot",
                every=0.2,
                what=f"{self.name} answers SSH",
                give_up=lambda _: stays(has_booted_without_address, every=1),
            )
        except DeadlinePassed as error:
            addresses = ", ".join(sorted(self.seen_addresses or ())) or "unknown"
            observation = f"{self.state}, addresses {addresses}"
            if not self.lab.engine.runs(self.identity, "sshd"):  # the boot itself is stuck
                observation += self._diagnose()
            fix = "halab status" if self.identity.machine else f"halab console {self.name}"
            raise error.copy_with(observation, fix) from None

    @property
    def has_address(self) -> bool:
        """True when the node has its address, or that is unknown.

        We wait for this before we try SSH. An earlier attempt would lose a second until ARP retries
        (RETRANS_TIMER of RFC 4861, 10; Linux takes it for ARP too: arp(7), retrans_time)."""
        addresses = self.seen_addresses
        return addresses is None or str(self.address) in addresses

    # -- what it is -----------------------------------------------------------------------------

    @property
    def state(self) -> NodeState:
        """What the engine sees of it now; equal to its text, such as `"running"`."""
        return self.lab.engine.state(self.identity)

    @property
    def xml(self) -> str:
        """Its libvirt domain, as `define` gives it to libvirt."""
        return self.lab.engine.domain_xml(self.identity)

    @property
    def disk(self) -> dict[str, str]:
        """Where the parts of its disk are: name -> path."""
        return self.lab.engine.disk(self.identity)

    @property
    def own_files(self) -> list[str]:
        """Paths of the files on its own disk, besides those that all nodes share."""
        return self.lab.engine.own_files(self.identity)

    def screenshot(self) -> Image | None:
        """Return what its screen shows now; None: it has no screen."""
        if not self.lab.settings.capabilities.has_screen:
            return None
        return Image(self.lab.engine.screenshot(self.identity))

    @property
    def identity_files(self) -> dict[str, str]:
        """The files that make it this node: path -> text."""
        return render_identity_files(self.lab.host, self.identity)

    @property
    def seen_addresses(self) -> dict[str, Place] | None:
        """The IPv4 addresses that its kernel holds, observed from outside; None: unknown.

        IPv4 address -> interface and prefix."""
        return self.lab.engine.addresses(self.identity)

    def runs(self, program: str) -> bool:
        """Tell whether a process of that name runs there.

        It is observed from outside, or asked over SSH where the engine cannot tell. Raises LabError
        when that is unknown too."""
        is_running = self.lab.engine.runs(self.identity, program)
        if is_running is not None:
            return is_running
        status = self.run("pgrep --exact %s", program).status
        if status not in (0, 1):  # pgrep(1)
            raise LabError(
                f"could not list the processes of {self.name}: pgrep ended with status {status}",
                fix="halab status",
            )
        return status == 0

    # -- make it, power -------------------------------------------------------------------------

    def make_disk(self, *, configured: bool = False) -> None:
        """Make a fresh copy-on-write disk.

        It always carries the SSH keys, and the package source, which depends on the lab's
        addresses, as the image must not. With `configured` it carries the node's identity too. A
        node that is on is powered off first: its disk must not change while it runs."""
        self.close()
        keys = self.lab.keys
        self.lab.engine.make_disk(
            self.identity, keys.host(self.identity), keys.user_public(), configured=configured
        )

    def define(self) -> None:
        """Let libvirt know the machine, as `virsh define` does; nothing runs yet."""
        self.lab.engine.define(self.identity)

    def start(self) -> None:
        """Power on. A node that runs is left alone."""
        self.lab.engine.start(self.identity)

    def reboot(self) -> None:
        """Run `systemctl reboot` on the console, which needs no network, and wait for SSH."""
        closes = self.lab.settings.capabilities.reboot_closes_console
        with self.console() as console:
            console.leave("systemctl reboot", closes=closes)
        self.close()
        self.wait_for_ssh()

    def suspend(self) -> None:
        """Stop its clock, as when a virtual machine is paused: on the network, it is silent."""
        self.lab.engine.suspend(self.identity)

    def resume(self) -> None:
        """Let it run on after `suspend`."""
        self.lab.engine.resume(self.identity)

    def power_off(self) -> None:
        """Cut the power, as if you had pulled the plug: no program gets a warning."""
        self.close()
        self.lab.engine.power_off(self.identity)

    def remove(self) -> None:
        """Power off, and forget the domain and the disk. Safe when there is none."""
        if self.state != NodeState.ABSENT:
            self.power_off()
            self.lab.engine.undefine(self.identity)
        self.lab.engine.remove_disk(self.identity)

    def close(self) -> None:
        """Close the SSH connection; the next command opens another one."""
        if self._ssh:
            self._ssh.close()
            self._ssh = None
