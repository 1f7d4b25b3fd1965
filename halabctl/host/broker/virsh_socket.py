"""The libvirt socket of the student's side, through which `virsh start` and `virsh destroy` work.

These two calls become the broker's verbs, if they name a node of this lab. Every other message goes
to libvirt's read-only socket, so a client gains no right, whatever it sends. That includes a start
or a destroy with flags, for which virsh uses other procedures. `power_proxy` has the protocol.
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
from halabctl.host.broker import power_proxy
from halabctl.host.broker.listener import LONGEST, Broker
from halabctl.host.broker.power_proxy import Message, failure, framed, messages, reply

#: The verbs for libvirt's procedures "create" and "destroy".
VERBS = {9: "start", 12: "power_off"}
INVALID = (libvirt.VIR_ERR_OPERATION_INVALID, libvirt.VIR_FROM_DOMAIN, libvirt.VIR_ERR_ERROR)
FAILED = (libvirt.VIR_ERR_OPERATION_FAILED, libvirt.VIR_FROM_DOMAIN, libvirt.VIR_ERR_ERROR)


class VirshSocket(Broker):
    """A second socket of the broker, for the same users. `nodes` has the names by UUID."""

    def __init__(
        self,
        path: Path,
        uid: int,
        verbs: Mapping[str, Callable[..., object]],
        nodes: Mapping[UUID, str],
    ) -> None:
        super().__init__(path, uid, {name: verbs[name] for name in ("state", *VERBS.values())})
        self.RequestHandlerClass = _Connection
        self.nodes = nodes

    def node_to_switch(self, call: Message) -> str | None:
        """The node that this message starts or destroys; None for any other message."""
        expected = (power_proxy.PROGRAM, power_proxy.VERSION, power_proxy.CALL)
        if (call.program, call.version, call.kind) == expected and call.procedure in VERBS:
            with suppress(struct.error, ValueError):
                return self.nodes.get(power_proxy._domain(call.body))
        return None

    def switch(self, call: Message, node: str) -> bytes:
        """Run the call's verb, and return the answer."""
        verb = VERBS[call.procedure]
        try:
            # The verbs accept a repeat, but libvirt does not.
            is_on = self.verbs["state"](node) in (NodeState.RUNNING, NodeState.PAUSED)
            if is_on == (verb == "start"):
                why = f"domain is {'already' if is_on else 'not'} running"
                return failure(call, INVALID, f"Requested operation is not valid: {why}")
            self.verbs[verb](node)
        except HalabError as error:
            return failure(call, FAILED, error.one_line)
        except Exception:
            traceback.print_exc()
            text = "the broker failed; read logs/broker.log in the lab's folder"
            return failure(call, FAILED, text)
        return reply(call)


class _Connection(socketserver.StreamRequestHandler):
    """One client, and its connection to the read-only socket."""

    server: VirshSocket

    def handle(self) -> None:
        """Serve until the client or libvirtd hangs up."""
        self._writing, self._switching = threading.Lock(), threading.Lock()
        with suppress(OSError), socket.socket(socket.AF_UNIX) as libvirtd:
            libvirtd.connect(LIBVIRT_READ_ONLY)
            threading.Thread(target=self._answers, args=(libvirtd,), daemon=True).start()
            try:
                self._calls(libvirtd)
            finally:
                with self._switching:  # a verb counts as a connection until it ends
                    libvirtd.shutdown(socket.SHUT_RDWR)

    def _calls(self, libvirtd: socket.socket) -> None:
        for data in messages(self.rfile.read, LONGEST):
            call = Message.parse(data)
            if node := self.server.node_to_switch(call):
                # In a thread, because both ends hang up if their keepalives get no answer.
                self._switching.acquire()
                threading.Thread(target=self._switch, args=(call, node), daemon=True).start()
            else:
                libvirtd.sendall(framed(data))

    def _switch(self, call: Message, node: str) -> None:
        try:
            self._send(self.server.switch(call, node))
        finally:
            self._switching.release()

    def _answers(self, libvirtd: socket.socket) -> None:
        with suppress(OSError), libvirtd.makefile("rb") as answers:
            for data in messages(answers.read):
                self._send(framed(data))
        with suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)

    def _send(self, data: bytes) -> None:
        with self._writing, suppress(OSError):
            self.connection.sendall(data)
