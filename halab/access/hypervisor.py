"""The part of libvirt that a lab needs: define, start, stop and inspect the nodes' domains.

Errors are told apart by libvirt's error codes, never by their text. A domain may vanish between two
calls, through a fence agent or a student: "no such domain" is an answer here, not a failure.
"""

from collections.abc import Callable

import libvirt

from halab.core.capabilities import NodeState
from halab.core.errors import LabError

# Otherwise every failing call also prints to stderr, which costs points in a graded notebook cell.
libvirt.registerErrorHandler(lambda context, error: None, None)

#: Otherwise QEMU's driver refuses to undefine a domain of which other tools have saved something.
UNDEFINE_FLAGS = (
    libvirt.VIR_DOMAIN_UNDEFINE_MANAGED_SAVE
    | libvirt.VIR_DOMAIN_UNDEFINE_SNAPSHOTS_METADATA
    | libvirt.VIR_DOMAIN_UNDEFINE_CHECKPOINTS_METADATA
    | libvirt.VIR_DOMAIN_UNDEFINE_NVRAM
)
#: libvirt's states of a domain (virDomainState) in our words.
STATES = {
    libvirt.VIR_DOMAIN_RUNNING: NodeState.RUNNING,
    libvirt.VIR_DOMAIN_BLOCKED: NodeState.RUNNING,
    libvirt.VIR_DOMAIN_PAUSED: NodeState.PAUSED,
    libvirt.VIR_DOMAIN_SHUTDOWN: NodeState.RUNNING,
    libvirt.VIR_DOMAIN_SHUTOFF: NodeState.SHUT_OFF,
    libvirt.VIR_DOMAIN_CRASHED: NodeState.SHUT_OFF,
    libvirt.VIR_DOMAIN_PMSUSPENDED: NodeState.PAUSED,
    libvirt.VIR_DOMAIN_NOSTATE: NodeState.RUNNING,
}


class Hypervisor:
    """One connection to libvirt, made when it is first used, and again when it was lost."""

    def __init__(self, uri: str) -> None:
        self.uri = uri
        self._link: libvirt.virConnect | None = None

    def __repr__(self) -> str:
        return f"<hypervisor {self.uri}>"

    @property
    def link(self) -> libvirt.virConnect:
        """The connection. Raises LabError when libvirtd does not answer."""
        try:
            if self._link is None or not self._link.isAlive():
                self._link = libvirt.open(self.uri)
        except libvirt.libvirtError as error:
            self._link = None
            raise LabError(
                f"libvirtd does not answer at {self.uri}: {error}",
                fix="halab up (with host = system: join the group libvirt)",
            ) from None
        return self._link

    def domain(self, name: str) -> libvirt.virDomain | None:
        """Return the domain of that name, or None. Raises LabError."""
        link = self.link
        try:
            return link.lookupByName(name)
        except libvirt.libvirtError as error:
            if error.get_error_code() == libvirt.VIR_ERR_NO_DOMAIN:
                return None
            if not link.isAlive():  # libvirtd has ended since the last call; there may be a new one
                return self.domain(name)
            raise LabError(f"libvirt cannot look up {name}: {error}", fix="halab up") from None

    def state(self, name: str) -> NodeState:
        """Return a domain's state, which is `absent` if it is not defined. Raises LabError."""
        domain = self.domain(name)
        try:
            return STATES[domain.state()[0]] if domain else NodeState.ABSENT
        except libvirt.libvirtError as error:
            if error.get_error_code() == libvirt.VIR_ERR_NO_DOMAIN:
                return NodeState.ABSENT
            message = f"libvirt does not report the state of {name}: {error}"
            raise LabError(message, fix="halab up") from None

    def uuids(self) -> dict[str, str]:
        """Return name -> UUID for every defined domain."""
        domains = self.link.listAllDomains()
        return {domain.name(): domain.UUIDString() for domain in domains}

    def names(self) -> list[str]:
        """Return the names of all defined domains, sorted."""
        return sorted(self.uuids())

    def define(self, xml: str) -> None:
        """Define a domain, or change the domain that has its name. Raises LabError."""
        try:
            self.link.defineXML(xml)
        except libvirt.libvirtError as error:
            message = f"libvirt cannot define the domain: {error}"
            raise LabError(message, fix="halab doctor") from None

    def start(self, name: str) -> None:
        """Start a domain, unless it is running already. Raises LabError."""
        self._apply(name, "start", lambda domain: domain.create(), NodeState.RUNNING)

    def destroy(self, name: str) -> None:
        """Cut a domain's power, unless it is off already. Raises LabError."""
        self._apply(name, "power off", lambda domain: domain.destroy(), NodeState.SHUT_OFF)

    def undefine(self, name: str) -> None:
        """Remove the definition of a domain, if there is one. Raises LabError."""
        flags = UNDEFINE_FLAGS if self.uri.startswith("qemu") else 0
        if self.domain(name):
            self._apply(name, "undefine", lambda domain: domain.undefineFlags(flags))

    def suspend(self, name: str) -> None:
        """Pause a running domain. Raises LabError."""
        self._apply(name, "suspend", lambda domain: domain.suspend())

    def resume(self, name: str) -> None:
        """Let a paused domain run again. Raises LabError."""
        self._apply(name, "resume", lambda domain: domain.resume())

    def screenshot(self, name: str) -> bytes:
        """Return a picture of the domain's first screen, in the driver's format (QEMU: PPM).

        Raises LabError.
        """
        stream, parts = self.link.newStream(), []

        def receive(domain: libvirt.virDomain) -> None:
            domain.screenshot(stream, 0)
            stream.recvAll(lambda _, data, __: parts.append(data), None)
            stream.finish()

        self._apply(name, "photograph the screen of", receive)
        return b"".join(parts)

    def pid(self, name: str) -> int | None:
        """Return the lab host's pid of the process that runs a domain; None if it is off."""
        domain = self.domain(name)
        domain_id = domain.ID() if domain else -1  # the LXC driver uses the pid as the id
        return domain_id if domain_id > 0 else None

    def _apply(
        self,
        name: str,
        verb: str,
        action: Callable[[libvirt.virDomain], object],
        wanted: NodeState | None = None,
    ) -> None:
        """Apply `action` to a domain. `verb` names the action in an error.

        An error does not count when the domain is in the state `wanted` afterwards: it was in that
        state already, or got there meanwhile.
        """
        domain = self.domain(name)
        if domain is None:
            raise LabError(f"node {name} is not defined in libvirt", fix="halab up")
        try:
            action(domain)
        except libvirt.libvirtError as error:
            if wanted is not None and self.state(name) == wanted:
                return
            raise LabError(f"libvirt cannot {verb} {name}: {error}", fix="halab status") from None
