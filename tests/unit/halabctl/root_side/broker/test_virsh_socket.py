"""What becomes a verb, what is refused, and what reaches a stand-in for libvirt's socket."""

import os
import socket
import struct
import threading
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import libvirt
import pytest

from halab.core.errors import LabError
from halabctl.root_side.broker import power_proxy, virsh_socket
from halabctl.root_side.broker.power_proxy import Message, add_length, read_messages
from tests.unit.halabctl.root_side.broker.test_power_proxy import (
    OTHER,
    OURS,
    URI,
    call,
    domain,
    string,
)


def send(stream, message):
    stream.write(add_length(struct.pack(">IIiiIi", *message[:6]) + message.body))
    stream.flush()


def receive(stream):
    return Message.parse(next(read_messages(stream.read)))


@pytest.fixture
def ends(tmp_path, monkeypatch):
    """The streams `virsh` and `libvirtd`, with our socket between them."""
    ends = SimpleNamespace(state="running", done=[], meanwhile=lambda: None)
    verbs = {
        "state": lambda node: ends.state,
        "start": lambda node: ends.done.append(("start", node)),
        "power_off": lambda node: (ends.meanwhile(), ends.done.append(("power_off", node))),
    }
    monkeypatch.chdir(tmp_path)  # the path of a socket must be short
    monkeypatch.setattr(virsh_socket, "LIBVIRT_READ_ONLY", "read-only")
    with ExitStack() as stack:
        daemon, client = (stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(2))
        daemon.bind("read-only")
        daemon.listen()
        daemon.settimeout(30)
        ends.nodes = {OURS: "pacemaker01"}
        server = virsh_socket.VirshSocket(Path("virsh"), os.getuid(), verbs, URI, ends.nodes)
        stack.enter_context(server)
        client.connect("virsh")
        server.handle_request()
        for name, link in (("virsh", client), ("libvirtd", daemon.accept()[0])):
            stack.enter_context(link).settimeout(30)
            setattr(ends, name, stack.enter_context(link.makefile("rwb")))
        yield ends


@pytest.mark.parametrize(
    ("procedure", "state", "verb"),
    [(9, "shut off", "start"), (12, "running", "power_off"), (12, "paused", "power_off")],
)
def test_start_and_destroy_are_verbs_on_the_node_with_that_uuid(ends, procedure, state, verb):
    ends.state = state
    send(ends.virsh, call(procedure, domain(OURS, "any-name")))
    assert receive(ends.virsh) == call(procedure, kind=power_proxy.REPLY)
    assert ends.done == [(verb, "pacemaker01")]


@pytest.mark.parametrize(
    ("procedure", "state", "why"),
    [(9, "running", b"already running"), (12, "shut off", b"not running")],
)
def test_a_repeat_is_an_error_as_in_libvirt(ends, procedure, state, why):
    ends.state = state
    send(ends.virsh, call(procedure, domain(OURS)))
    answer = receive(ends.virsh)
    assert answer.status == power_proxy.ERROR and why in answer.body and not ends.done


def opening(uri):
    return call(power_proxy.OPEN, b"\0\0\0\1" + string(uri) + b"\0\0\0\1")


def refused(ends, message):
    """The error's text. The next query must be the first message that libvirtd gets."""
    send(ends.virsh, message)
    answer = receive(ends.virsh)
    send(ends.virsh, call(273))
    assert receive(ends.libvirtd) == call(273)
    assert (answer.status, answer.serial, ends.done) == (power_proxy.ERROR, message.serial, [])
    assert struct.unpack(">i", answer.body[:4]) == (libvirt.VIR_ERR_OPERATION_DENIED,)
    return answer.body


@pytest.mark.parametrize(
    "message",
    [
        opening("test:///default"),
        opening("test+unix:///default"),
        opening("qemu:///system"),
        opening(""),
        opening(f"{URI}?mode=direct"),
        opening(f"{URI}\0"),
        call(power_proxy.OPEN, b"\0" * 8),
        call(power_proxy.OPEN),
    ],
)
def test_no_uri_opens_but_the_labs_own(ends, message):
    assert URI.encode() in refused(ends, message)


@pytest.mark.parametrize(
    "message",
    [
        call(12, domain(OTHER)),
        call(12, b"\0"),
        call(12, domain(OURS), program=7),
        call(196, domain(OURS) + b"\0\0\0\1"),
        call(234, domain(OURS) + b"\0\0\0\1"),
        call(273, version=2),
        call(273, kind=4),
        call(1, program=power_proxy.KEEPALIVE, kind=4),
        call(1, program=0x20008087),  # QEMU's monitor
        call(11, string("<domain/>")),  # define
        call(342),  # domain capabilities: libvirt starts the emulator that the call names
        call(158, string("<cpu/>")),  # compare a processor
        call(203),  # the machine's serial numbers
        call(9999),
    ],
)
def test_a_call_that_is_in_no_list_is_refused(ends, message):
    assert b"read only access" in refused(ends, message)


def test_the_read_only_socket_switches_no_node(ends):
    ends.nodes.clear()
    assert b"virsh destroy" not in refused(ends, call(12, domain(OURS)))


@pytest.mark.parametrize("message", [opening(URI), call(273), call(14, domain(OURS))])
def test_the_labs_uri_and_queries_go_to_the_read_only_socket(ends, message):
    send(ends.virsh, message)
    assert receive(ends.libvirtd) == message
    answer = message._replace(kind=power_proxy.REPLY, body=b"mine")
    send(ends.libvirtd, answer)
    assert receive(ends.virsh) == answer and not ends.done


def test_keepalives_pass_while_a_verb_runs_and_its_error_reaches_virsh(ends):
    passed, ping = threading.Event(), call(1, program=power_proxy.KEEPALIVE, kind=2)

    def fail_later():
        passed.wait(60)
        raise LabError("the node is stuck")

    ends.meanwhile = fail_later
    send(ends.virsh, call(12, domain(OURS)))
    send(ends.virsh, ping)
    assert receive(ends.libvirtd) == ping
    passed.set()
    assert b"the node is stuck" in receive(ends.virsh).body
