"""The verbs: what a lab asks of its broker reaches the engine, and nothing else does."""

import inspect
import os
import socket
import threading
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from halab.access.addresses import Place
from halab.core.capabilities import NodeState
from halab.core.errors import LabError, UsageError
from halab.core.settings import Settings
from halab.host import saved_clusters
from halab.host.broker import Client
from halab.lab.lab import Lab
from halabctl.root_side import replays
from halabctl.root_side.broker import verbs
from halabctl.root_side.broker.listener import Broker

PLACES = {"10.0.0.1": Place("eth0", 24, again=(Place("lo", 8, False),))}
RESULTS: dict[str, object] = {
    "state": NodeState.PAUSED,
    "addresses": PLACES,
    "runs": None,
    "own_files": ["/etc/hosts"],
    "packet_filter": "table ip x {}",
    "diagnose": "process libvirt_lxc: running",
    "screenshot": b"\x89PNG",
    "observer": ["cat"],
    "console_program": ["cat"],
    "powers": {"it is root": False},
}


class Recorder:
    """An object on the machine's side: keeps its calls, and gives prepared results."""

    running: bool

    def __init__(self) -> None:
        self.calls: list[tuple] = []

    def __getattr__(self, name: str) -> Any:
        def call(*args: object, **more: object) -> object:
            self.calls.append((name, *args, *more.values()))
            return RESULTS.get(name)

        return call


@pytest.fixture
def engine(monkeypatch: pytest.MonkeyPatch) -> Recorder:
    engine = Recorder()
    monkeypatch.setattr(verbs, "make_engine", lambda host: engine)
    keeper = SimpleNamespace(lock=threading.Lock(), save=lambda: None)
    monkeypatch.setattr(verbs, "Keeper", lambda engine, fence: keeper)
    return engine


@pytest.fixture
def fence(monkeypatch: pytest.MonkeyPatch) -> Recorder:
    fence = Recorder()
    fence.running = True
    monkeypatch.setattr(verbs, "FenceDaemon", lambda host: fence)
    return fence


@pytest.fixture
def lab(settings: Settings, engine: Recorder, fence: Recorder) -> Iterator[Lab]:
    settings.folder.mkdir(parents=True)
    lab = Lab(settings)
    with Broker(settings.paths.broker, os.getuid(), verbs.build_verb_table(lab.host)) as broker:
        thread = threading.Thread(target=broker.serve_forever, args=(0.01,))
        thread.start()
        yield lab
        broker.shutdown()
        thread.join()


def test_an_observer_is_the_machines_program_and_ends_with_its_client(
    lab: Lab, engine: Recorder
) -> None:
    with lab.engine.observe(lab.virtual_ip, 0.1) as link:
        link.sendall(b"a line\n")
        link.shutdown(socket.SHUT_WR)
        assert link.makefile("rb").read() == b"a line\n"
    assert engine.calls == [("observer", [node.name for node in lab], lab.virtual_ip, 0.1)]


@pytest.mark.parametrize("name", ["../x", "-rf", "stranger", "pacemaker04", "pacemaker01 "])
def test_every_verb_about_a_node_refuses_another_name(
    lab: Lab, engine: Recorder, name: str
) -> None:
    lab.keys.folder.mkdir()
    keys = {"host_key": lab.keys.host(lab[1].identity), "user_key": lab.keys.user_public()}
    arguments = {"make_disk": {**keys, "configured": True}, "runs": {"program": "sshd"}}
    about_nodes = [
        verb
        for verb, function in verbs.build_verb_table(lab.host).items()
        if "node" in inspect.signature(function).parameters
    ]
    assert len(about_nodes) > 10
    for verb in about_nodes:
        with pytest.raises(UsageError, match="unknown node"):
            Client(lab.settings.paths.broker).ask(verb, node=name, **arguments.get(verb, {}))
    assert engine.calls == []


@pytest.mark.parametrize("program", ["-rf", "", "a b", "$(id)", "a\n", "x" * 65, "../sshd"])
def test_a_program_is_a_name_and_no_option(lab: Lab, engine: Recorder, program: str) -> None:
    with pytest.raises(UsageError, match="program"):
        lab.engine.runs(lab[1].identity, program)
    assert engine.calls == []


def test_a_replay_takes_no_argument_and_a_hand_in_gets_none(lab):
    broker = Client(lab.settings.paths.broker)
    (lab.host.folder / replays.SOCKET).touch()
    with pytest.raises(UsageError, match="refused a request"):
        broker.ask("replay", path="ada.zip")
    saved_clusters.grading_lab_mark(lab.settings.paths).parent.mkdir(exist_ok=True)
    saved_clusters.grading_lab_mark(lab.settings.paths).touch()
    with pytest.raises(UsageError, match="cannot start a second one"):
        broker.ask("replay")


def test_a_text_that_is_no_key_reaches_no_disk(lab: Lab, engine: Recorder) -> None:
    lab.keys.folder.mkdir()
    host, user = lab.keys.host(lab[1].identity), lab.keys.user_public()
    lines = host.splitlines(keepends=True)
    for bad_host, bad_user in (
        ("", user),
        (host + "--- end of the file ---\nid\n", user),
        ("".join([lines[0], "$(id)\n", *lines[1:]]), user),
        (host, user + "\nssh-ed25519 AAAA"),
        (host, 'command="id" ' + user),
    ):
        with pytest.raises(UsageError, match="key"):
            lab.engine.make_disk(lab[1].identity, bad_host, bad_user)
    assert engine.calls == []


@pytest.mark.parametrize(
    ("copies", "free", "refused"),
    [(15, 11, None), (16, 11, "16 copies of its disks"), (0, 9, "less than 10 GB")],
)
def test_a_notebook_cannot_fill_the_disk_with_copies(
    lab: Lab,
    engine: Recorder,
    monkeypatch: pytest.MonkeyPatch,
    copies: int,
    free: int,
    refused: str | None,
) -> None:
    kept = [f"01-environment-{number:012x}" for number in range(copies)]
    monkeypatch.setitem(RESULTS, "kept_disks", kept)
    usage = SimpleNamespace(free=free * 10**9)
    monkeypatch.setattr(verbs.shutil, "disk_usage", lambda path: usage)
    name = f"05-apache-{0:012x}"
    if refused:
        with pytest.raises(LabError, match=refused):
            lab.engine.keep_disks(name)
    else:
        lab.engine.keep_disks(name)
    assert (("keep_disks", name) in engine.calls) == (refused is None)


def test_updates_do_not_use_up_the_limit_of_copies(lab, engine, monkeypatch):
    folder = lab.settings.paths.snapshots
    names = [f"05-apache-{number:012x}" for number in range(verbs.MAX_SNAPSHOTS + 2)]
    (folder / f"04-virtual-ip-{0:012x}").mkdir(parents=True)
    monkeypatch.setattr(verbs, "MIN_FREE_BYTES", 0)
    monkeypatch.setitem(RESULTS, "kept_disks", [])
    for name in names:
        lab.engine.keep_disks(name)
        (folder / name).mkdir()
    assert sorted(path.name for path in folder.iterdir()) == [f"04-virtual-ip-{0:012x}", names[-1]]
