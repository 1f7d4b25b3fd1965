"""Which node the helpers of chapter 12 take for the old primary."""

import signal
import threading
import time
from functools import partial
from types import SimpleNamespace

import pytest

from halab.core import manifests
from halab.core.command import Result
from halab.core.errors import StudentError
from halab.core.paths import CHECKS
from halab.core.timeouts import eventually
from halab.lab.lab import Lab
from halab.lab.node import Node

chapter = manifests.import_course_module(CHECKS / "ch12_database/chapter_12.py")
database, failover, power_failure = (
    manifests.import_course_module(CHECKS / f"ch12_database/{name}.py")
    for name in ("database", "failover", "power_failure")
)


def nodes(out=()):
    """Three nodes. Pacemaker does not run on those in `out`."""
    lab = []
    for name in "abc":
        active = SimpleNamespace(ok=name not in out)
        node = SimpleNamespace(name=name, answers=True, lab=lab, run=lambda *_, done=active: done)
        node.start = node.wait_for_ssh = lambda: None
        lab.append(node)
    return lab


@pytest.mark.parametrize("old", "bc")
def test_a_standby_that_has_not_reconnected_yet_is_not_the_old_primary(old, monkeypatch):
    monkeypatch.setattr(database, "missing", lambda _: dict.fromkeys("bc", "does not stream"))
    assert chapter.left_out(nodes(out=old)).name == old


def test_without_a_drill_no_node_is_left_out(monkeypatch):
    monkeypatch.setattr(database, "missing", lambda _: {})
    assert chapter.outsiders(nodes()) == []
    with pytest.raises(StudentError, match="an old primary that stays out"):
        chapter.left_out(nodes())


class Disks(list):
    """Three nodes in the cluster that start nothing at boot, and keep only our mark."""

    def __init__(self):
        self.marked = set()
        super().__init__(self.node(name) for name in "abc")

    def node(self, name):
        def run(command, *_):
            if command.startswith("touch"):
                self.marked.add(name)
            if command.startswith("rm"):
                self.marked.discard(name)
            marked = name in self.marked
            ok = marked if "test -e" in command else "is-active" in command
            return SimpleNamespace(ok=ok, stdout="")

        return SimpleNamespace(name=name, answers=True, run=run, check_output=run)

    def each(self, ask):
        return [ask(node) for node in self]


@pytest.fixture
def steps(monkeypatch):
    done = []
    monkeypatch.setattr(power_failure, "_power_cycle", lambda _: done.append("power"))
    monkeypatch.setattr(power_failure, "cold_start", lambda _: done.append("start"))
    monkeypatch.setattr(power_failure, "_await_database", lambda _: done.append("wait"))
    return done


def test_a_refused_blackout_is_not_ended_with_a_power_cut(steps, monkeypatch):
    monkeypatch.setattr(power_failure, "missing", lambda _: {"c": "does not stream"})
    lab = Disks()
    with pytest.raises(StudentError, match="a primary with all its standbys"):
        power_failure.prepare(lab)
    chapter.give_it_time(lab)
    chapter.end_blackout(lab)
    assert steps == []


def test_an_interrupted_blackout_leaves_no_node_running():
    off = set()

    def power_off(name):
        time.sleep(0.2)
        if name == "c":
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        time.sleep(0.2)
        off.add(name)

    lab = SimpleNamespace(
        nodes=[SimpleNamespace(name=n, power_off=partial(power_off, n)) for n in "abc"]
    )
    lab.each = partial(Lab.each, lab)
    before = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            power_failure._power_cycle(lab)
    finally:
        signal.signal(signal.SIGUSR1, before)
    eventually(lambda: off == set("abc"), within=5)


def test_a_blackout_is_also_ended_if_no_node_has_its_power_back(steps, monkeypatch):
    monkeypatch.setattr(power_failure, "missing", lambda _: {})
    monkeypatch.setattr(power_failure.node_repair, "bring_up", lambda n: vars(n).update(answers=1))
    lab = Disks()
    power_failure.prepare(lab)
    for node in lab:
        node.answers = False
    chapter.end_blackout(lab)
    assert steps[-1:] == ["start"]


def test_a_blackout_is_ended_once(steps, monkeypatch):
    monkeypatch.setattr(power_failure, "missing", lambda _: {})
    lab = Disks()
    power_failure.prepare(lab)
    chapter.end_blackout(lab)
    chapter.end_blackout(lab)
    assert steps == ["wait", "power", "start"]


def test_a_standby_keeps_its_data_until_its_server_has_stopped(settings, monkeypatch):
    steps = []

    def run(node, command, *_, **__):
        steps.append((node.name, command))
        is_standby = command.endswith("standby.signal") and node.number > 1
        stops = "stop" in command and node.name not in stuck
        return Result(node.name, command, 0 if is_standby or stops else 1, "", "")

    monkeypatch.setattr(Node, "run", run)
    monkeypatch.setattr(database, "cold_start", lambda lab: None)
    copy, stuck = ("pacemaker03", database.COPY_STOPPED), ["pacemaker03"]
    with pytest.raises(StudentError):
        chapter.booted(Lab(settings))
    assert copy not in steps
    stuck.clear()
    chapter.booted(Lab(settings))
    assert copy in steps
