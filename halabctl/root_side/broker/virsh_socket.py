"""The filter through which the student's side reaches libvirt, at both of its sockets.

libvirt's read-only socket alone is no guard: libvirtd opens whatever URI a client names, as root,
and some transports start a program (libvirt's documentation, "Connection URIs"). So the filter
opens only the lab's URI, and passes only the calls in its lists. `virsh start` and `virsh destroy`
become the broker's verbs, if they name a node of this lab; with flags, they are other procedures.
Everything else gets a libvirt error. `power_proxy` has the protocol.
"""

import socket
import socketserver
import struct
import threading
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from uuid import UUID

import libvirt

from halab.core.capabilities import NodeState
from halab.core.errors import HalabError
from halab.host.lab_host import LIBVIRT_READ_ONLY
from halabctl.root_side.broker import power_proxy
from halabctl.root_side.broker.listener import MAX_REQUEST_BYTES, Broker
from halabctl.root_side.broker.power_proxy import (
    Message,
    add_length,
    build_failure,
    build_reply,
    read_messages,
)

#: The verbs for libvirt's procedures "create" and "destroy".
VERBS = {9: "start", 12: "power_off"}
#: The queries that pass, besides those of the fence device. None takes XML or names a program.
QUERIES = {
    4: "hypervisor version",
    5: "most processors of a domain",
    6: "host info",
    7: "capabilities",
    14: "XML",
    15: "autostart",
    17: "most memory",
    18: "most processors",
    19: "type of system",
    20: "processors",
    21: "list defined domains",
    22: "look up by id",
    25: "number of defined domains",
    37: "list running domains",
    59: "host name",
    65: "interface statistics",
    121: "security label",
    122: "security model",
    149: "is secure",
    150: "is active",
    151: "is persistent",
    157: "library version",
    159: "memory statistics",
    183: "has a saved image",
    200: "number of processors",
    262: "processor statistics",
    265: "metadata",
    344: "statistics of all domains",
    353: "interface addresses",
    426: "messages",
    449: "autostart once",
}
INVALID = (libvirt.VIR_ERR_OPERATION_INVALID, libvirt.VIR_FROM_DOMAIN, libvirt.VIR_ERR_ERROR)
FAILED = (libvirt.VIR_ERR_OPERATION_FAILED, libvirt.VIR_FROM_DOMAIN, libvirt.VIR_ERR_ERROR)


class VirshSocket(Broker):
    """A further socket of the broker, for the same users.

    `uri` is the lab's libvirt, and `nodes` has the names of those that clients may switch, by UUID.
    """

    most_connections = 256  # every kernel keeps one open

    def __init__(
        self,
        path: Path,
        uid: int,
        verbs: Mapping[str, Callable[..., object]],
        uri: str,
        nodes: Mapping[UUID, str],
    ) -> None:
        super().__init__(path, uid, {name: verbs[name] for name in ("state", *VERBS.values())})
        self.RequestHandlerClass = _Connection
        self.uri, self.nodes = uri, nodes

    def can_pass(self, call: Message) -> bool:
        """Tell whether this message may pass to libvirt's read-only socket."""
        is_query = call.is_call and call.procedure in QUERIES
        return is_query or power_proxy.is_allowed(call, self.uri, set())

    def build_refusal(self, call: Message) -> bytes:
        """Return the error reply to a message that neither passes nor switches a node."""
        if call.is_call and call.procedure == power_proxy.OPEN:
            why = f"notebooks can connect only to the lab's own libvirt, {self.uri}"
        else:
            why = "notebooks have read only access to the lab's nodes"
            if self.nodes:
                why += ", besides `virsh start` and `virsh destroy` without options"
            why += ", and none to the rest of libvirt"
        return build_failure(call, power_proxy.REFUSED, f"operation forbidden: {why}")

    def find_node_to_switch(self, call: Message) -> str | None:
        """Return the node that this message starts or destroys; None for any other message."""
        if call.is_call and call.procedure in VERBS:
            with suppress(struct.error, ValueError):
                return self.nodes.get(power_proxy.parse_domain_uuid(call.body))
        return None

    def switch(self, call: Message, node: str) -> bytes:
        """Run the call's verb, and return the answer."""
        verb = VERBS[call.procedure]
        try:
            # libvirt refuses to start a running domain, or to destroy one that is off. Our verbs
            # would accept both, so we give libvirt's error ourselves.
            is_on = self.verbs["state"](node) in (NodeState.RUNNING, NodeState.PAUSED)
            if is_on == (verb == "start"):
                why = f"domain is {'already' if is_on else 'not'} running"
                return build_failure(call, INVALID, f"Requested operation is not valid: {why}")
            self.verbs[verb](node)
        except HalabError as error:
            return build_failure(call, FAILED, error.one_line)
        except Exception:
            traceback.print_exc()
            text = "the broker failed; read logs/broker.log in the lab's folder"
            return build_failure(call, FAILED, text)
        return build_reply(call)


class _Connection(socketserver.StreamRequestHandler):
    """One client, and its connection to the read-only socket."""

    server: VirshSocket

    def handle(self) -> None:
        """Serve until the client or libvirtd hangs up."""
        self._write_lock, self._switch_lock = threading.Lock(), threading.Lock()
        with suppress(OSError), socket.socket(socket.AF_UNIX) as libvirtd:
            libvirtd.connect(LIBVIRT_READ_ONLY)
            threading.Thread(target=self._forward_replies, args=(libvirtd,), daemon=True).start()
            try:
                self._serve_calls(libvirtd)
            finally:
                with self._switch_lock:  # a verb counts as a connection until it ends
                    libvirtd.shutdown(socket.SHUT_RDWR)

    def _serve_calls(self, libvirtd: socket.socket) -> None:
        for data in read_messages(self.rfile.read, MAX_REQUEST_BYTES):
            call = Message.parse(data)
            if node := self.server.find_node_to_switch(call):
                # In a thread, because both ends hang up if their keepalives get no answer.
                self._switch_lock.acquire()
                threading.Thread(target=self._switch, args=(call, node), daemon=True).start()
            elif self.server.can_pass(call):
                libvirtd.sendall(add_length(data))
            else:
                self._send(self.server.build_refusal(call))

    def _switch(self, call: Message, node: str) -> None:
        try:
            self._send(self.server.switch(call, node))
        finally:
            self._switch_lock.release()

    def _forward_replies(self, libvirtd: socket.socket) -> None:
        with suppress(OSError), libvirtd.makefile("rb") as answers:
            for data in read_messages(answers.read):
                self._send(add_length(data))
        with suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)

    def _send(self, data: bytes) -> None:
        with self._write_lock, suppress(OSError):
            self.connection.sendall(data)
