"""The broker: what it answers, what it refuses, and that nobody can hold it up."""

import io
import json
import os
import random
import socket
import threading
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path
from typing import Annotated, Any

import pytest
from hypothesis import given
from pydantic import Field

from halab.access.addresses import Place
from halab.core.capabilities import NodeState
from halab.core.errors import HalabError, HostDown, LabError, UsageError, make_unknown_name_error
from halab.core.timeouts import eventually
from halab.host import broker
from halab.host.broker import Client
from halabctl.root_side.broker import listener
from halabctl.root_side.broker.listener import Broker, Program
from tests.damage import PROPERTY, damaged_bytes

NODES = ("pacemaker01", "pacemaker02")
Key = Annotated[str, Field(pattern=r"^[a-z]{1,9}$")]


class Lab:
    """Verbs as a lab has them; `done` is what they did."""

    def __init__(self) -> None:
        self.done: list[object] = []

    def start(self, node: str) -> None:
        """Start a node of this lab."""
        if node not in NODES:
            raise make_unknown_name_error("node", node, NODES)
        self.done.append(node)

    def state(self, node: str) -> NodeState:
        """Return a value of our own type."""
        return NodeState.PAUSED

    def addresses(self, node: str) -> dict[str, Place] | None:
        """Return a nested value."""
        return {"10.0.0.1": Place("eth0", 24, again=(Place("lo", 8, False),))}

    def arp(self, address: IPv4Address, times: Annotated[int, Field(ge=1, le=9)] = 1) -> set[str]:
        """Take an address and a number."""
        return {f"{address} {times}"}

    def key(self, key: Key) -> None:
        """Take a text of a given form."""
        self.done.append(key)

    def fail(self) -> None:
        """Fail as the lab may."""
        raise LabError("a running node", "a node that is off", "halab up")

    def crash(self) -> None:
        """Fail as nobody expects."""
        raise RuntimeError("secret")

    def echo(self) -> Program:
        """Give the connection to a program."""
        return Program(["cat"])


VERBS = ("start", "state", "addresses", "arp", "key", "fail", "crash", "echo")


@pytest.fixture
def lab() -> Lab:
    return Lab()


@pytest.fixture
def server(lab: Lab, tmp_path: Path) -> Iterator[Broker]:
    verbs = {name: getattr(lab, name) for name in VERBS}
    with Broker(tmp_path / "broker.sock", os.getuid(), verbs) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.fixture
def client(server: Broker, tmp_path: Path) -> Client:
    return Client(tmp_path / "broker.sock")


def connected(client: Client) -> socket.socket:
    link = socket.socket(socket.AF_UNIX)
    link.settimeout(10)
    link.connect(str(client.path))
    return link


def say(client: Client, data: bytes, *, end: bool = True) -> dict:
    """Send bytes as a hostile client does; return the problem in the answer."""
    with connected(client) as link:
        try:
            link.sendall(data)
            if end:
                link.shutdown(socket.SHUT_WR)
        except BrokenPipeError, ConnectionResetError:
            pass  # refused before everything was sent
        return json.loads(link.makefile("rb").readline())["problem"]


def request(verb: str, **arguments: object) -> bytes:
    return json.dumps({"verb": verb, "arguments": arguments}).encode() + b"\n"


# -- what it answers ------------------------------------------------------------------------------


def test_a_verb_is_done_and_its_result_keeps_its_type(client: Client, lab: Lab) -> None:
    assert client.ask("start", node="pacemaker01") is None
    assert lab.done == ["pacemaker01"]
    assert client.ask("state", NodeState, node="x") is NodeState.PAUSED
    assert client.ask("addresses", dict[str, Place] | None, node="x") == lab.addresses("x")
    assert client.ask("arp", set[str], address=IPv4Address("10.0.0.1")) == {"10.0.0.1 1"}


def test_an_error_keeps_its_kind_and_its_parts(client: Client) -> None:
    with pytest.raises(LabError) as raised:
        client.ask("fail")
    error = raised.value
    assert (error.expected, error.seen, error.fix) == (
        "a running node",
        "a node that is off",
        "halab up",
    )


def test_an_unexpected_error_is_told_to_the_log_and_not_to_the_client(
    client: Client, capfd: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(LabError, match=r"broker\.log") as raised:
        client.ask("crash")
    assert "secret" not in str(raised.value)
    assert "secret" in capfd.readouterr().err


def test_a_program_has_the_rest_of_the_connection(client: Client) -> None:
    with client.talk("echo") as link:
        link.sendall(b"one\ntwo\n")
        link.shutdown(socket.SHUT_WR)
        assert link.makefile("rb").read() == b"one\ntwo\n"


# -- what it refuses ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "node", ["../x", "-rf", "", "pacemaker01\n", "pacemaker01; id", "x" * 9999]
)
def test_a_name_that_is_no_node_of_the_lab_is_refused(client: Client, lab: Lab, node: str) -> None:
    with pytest.raises(UsageError, match="unknown node"):
        client.ask("start", node=node)
    assert lab.done == []


@pytest.mark.parametrize(
    ("verb", "arguments", "why"),
    [
        ("run", {"argv": ["id"]}, 'unknown verb "run"'),
        ("__init__", {}, "unknown verb"),
        ("start", {}, "node: Missing"),
        ("start", {"node": ["pacemaker01"]}, "node: Input should be a valid string"),
        ("start", {"node": "pacemaker01", "as": "root"}, "as: Unexpected"),
        ("arp", {"address": "1.2.3.4; id"}, "address: Input is not a valid IPv4 address"),
        ("arp", {"address": "10.0.0.1", "times": 10}, "times: Input should be less than"),
        ("key", {"key": "a b"}, "key: String should match"),
    ],
)
def test_arguments_that_a_verb_does_not_take_are_refused(
    client: Client, lab: Lab, verb: str, arguments: dict, why: str
) -> None:
    with pytest.raises(UsageError) as raised:
        client.ask(verb, **arguments)
    assert why in str(raised.value)
    assert lab.done == []


@pytest.mark.parametrize(
    "line",
    [
        b"\n",
        b"no json\n",
        b"\xff\xfe\n",
        b"[]\n",
        b"null\n",
        b'{"verb": "start"}{"verb": "start"}\n',
        b'{"verb": "start", "talk": true}\n',
        b'{"verb": "start", "arguments": ' + b"[" * 20_000 + b"\n",
    ],
)
def test_a_line_that_is_no_request_is_refused(client: Client, line: bytes) -> None:
    assert say(client, line)["kind"] == "UsageError"


def test_a_line_of_256_mebibytes_is_refused_before_it_is_read(client: Client) -> None:
    problem = say(client, b"x" * (256 << 20))
    assert "more than 32768 bytes" in problem["expected"]


def test_a_half_message_is_refused_when_its_time_is_over(
    client: Client, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    half = request("start", node="pacemaker01")[:-1]
    assert "ended before its line" in say(client, half)["expected"]
    monkeypatch.setattr(listener, "CLIENT_TIMEOUT", 0.1)
    assert "no whole request" in say(client, half, end=False)["expected"]
    assert lab.done == []


def test_another_user_is_refused(client: Client, server: Broker) -> None:
    assert client.path.stat().st_mode & 0o777 == 0o600
    server.peers = {os.getuid() + 1}
    for _ in range(50):  # the client may still send when the broker hangs up
        with pytest.raises(HostDown, match="refused the connection"):
            client.ask("start", node="pacemaker01")


def test_without_a_broker_the_client_says_how_to_start_one(tmp_path: Path) -> None:
    with pytest.raises(HostDown, match="halab up"):
        Client(tmp_path / "none").ask("start", node="pacemaker01")


def test_a_flood_of_silent_clients_delays_others_and_stops_nobody(
    client: Client, server: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listener, "CLIENT_TIMEOUT", 0.3)
    threads = threading.active_count()
    silent = [connected(client) for _ in range(listener.CONNECTIONS)]
    assert client.ask("state", NodeState, node="x") is NodeState.PAUSED
    assert threading.active_count() <= threads + listener.CONNECTIONS
    for link in silent:
        link.close()
    eventually(lambda: threading.active_count() <= threads, within=10)


def test_random_requests_reach_no_verb_but_with_its_own_arguments(
    client: Client, server: Broker, lab: Lab
) -> None:
    chance = random.Random(23)
    words: list[Any] = [
        *VERBS[:5],
        *NODES,
        "node",
        "key",
        "../x",
        "-rf",
        "\0",
        "é",
        "a" * 99,
        None,
        7,
        [],
        {},
    ]
    for _ in range(2000):
        arguments = {str(chance.choice(words)): chance.choice(words) for _ in range(2)}
        line = json.dumps({"verb": chance.choice(words), "arguments": arguments})
        cut = chance.choice([0, chance.randrange(len(line))])
        try:
            server.call(line[cut:].encode())
        except HalabError:
            continue
    assert set(lab.done) <= {*NODES, "node", "key", "start", "state", "addresses", "arp"}


@PROPERTY
@given(damaged_bytes(b'{"result": null, "problem": {"kind": "LabError", "expected": "x"}}\n'))
def test_any_answer_is_a_result_or_an_error(line: bytes) -> None:
    with suppress(HalabError):
        broker.read_answer(io.BytesIO(line), "start")


def test_an_answer_that_is_cut_off_means_that_the_lab_has_ended() -> None:
    with pytest.raises(HostDown):
        broker.read_answer(io.BytesIO(b'{"result": {"pacemaker01": "run'), "state")
