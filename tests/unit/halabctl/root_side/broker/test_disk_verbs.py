"""The verbs that replace disks: no node can run meanwhile, and an open incident ends."""

import threading
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from halab.core.capabilities import NodeState
from halab.core.errors import LabError, UsageError
from halab.host.lab_host import Host
from halab.lab import incident_record
from halabctl.root_side.broker import verbs

NAME = "01-environment-0123456789ab"
NODES = ("pacemaker01", "pacemaker02", "pacemaker03")
WRITERS = {
    "make_disk": lambda v: v.make_disk(NODES[0], "host key", "user key", True),
    "remove_disk": lambda v: v.remove_disk(NODES[0]),
    "restore_disks": lambda v, name=NAME: v.restore_disks(name),
    "take_reference_disks": lambda v, name=NAME: v.take_reference_disks(
        name, dict.fromkeys(NODES, "host key"), "user key"
    ),
}


class Engine:
    """Keeps domains as libvirt does: one that is undefined runs on until its power is cut."""

    def __init__(self):
        self.defined, self.running = set(NODES), set(NODES)
        #: Does a fence device start every node that it can, at every moment?
        self.fenced = False
        #: For each write: the node, and whether it ran.
        self.writes = []
        self.while_writing = lambda: None

    def _fence(self):
        if self.fenced:
            self.running |= self.defined

    def state(self, node):
        if node.name in self.running:
            return NodeState.RUNNING
        return NodeState.SHUT_OFF if node.name in self.defined else NodeState.ABSENT

    def power_off(self, node):
        self.running.discard(node.name)
        self._fence()

    def define(self, node):
        self.defined.add(node.name)

    def undefine(self, node):
        self.defined.discard(node.name)

    def _write(self, *names):
        self.while_writing()
        self._fence()
        self.writes += [(name, name in self.running) for name in names]

    def make_disk(self, node, *_, **__):
        self._write(node.name)

    remove_disk = replace_files = make_disk

    def kept_disks(self):
        return [NAME]

    def restore_disks(self, name):
        self._write(*NODES)


@pytest.fixture
def engine():
    return Engine()


@pytest.fixture
def broker(settings, about, engine, monkeypatch):
    @contextmanager
    def using(host, name):
        if name != NAME:
            raise LabError(f"the cache has no disks {name}")
        yield settings.cache / name

    keeper = SimpleNamespace(lock=threading.RLock(), save=lambda: None)
    monkeypatch.setattr(verbs, "make_engine", lambda host: engine)
    monkeypatch.setattr(verbs, "Keeper", lambda engine, fence: keeper)
    monkeypatch.setattr(verbs.snapshot_cache, "use_snapshot", using)
    return verbs.Verbs(Host(settings))


@pytest.fixture
def incident(settings, about):
    with incident_record.edit_attempts(settings.paths) as found:
        found.append(incident_record.Attempt(name="flapping", seed=1, started=0))
    return lambda: incident_record.read_attempts(settings.paths)[-1].state


@pytest.mark.parametrize("fenced", [False, True])
@pytest.mark.parametrize("verb", WRITERS)
def test_no_node_runs_while_root_writes_to_its_disk(broker, engine, verb, fenced):
    engine.fenced = fenced
    WRITERS[verb](broker)
    assert engine.writes and not [name for name, ran in engine.writes if ran]
    assert engine.defined == set(NODES)


def test_other_nodes_run_on_and_unknown_ones_stay_unknown(broker, engine):
    engine.defined, engine.running = set(NODES[1:]), set(NODES[1:])
    WRITERS["make_disk"](broker)
    assert engine.defined == engine.running == set(NODES[1:])


def test_a_notebook_cannot_define_a_node_meanwhile(broker, engine):
    engine.fenced = True
    notebook = threading.Thread(target=broker.define, args=(NODES[0],))

    def define():
        notebook.start()
        notebook.join(0.2)

    engine.while_writing = define
    WRITERS["make_disk"](broker)
    notebook.join()
    assert engine.writes == [(NODES[0], False)]


def test_machines_of_an_inventory_keep_their_power(broker, engine):
    capabilities = SimpleNamespace(makes_nodes=False)
    broker._settings = SimpleNamespace(engine="ssh", capabilities=capabilities)
    with pytest.raises(UsageError, match="change disks"):
        WRITERS["remove_disk"](broker)
    assert engine.running == set(NODES)


def test_after_a_failure_libvirt_knows_the_nodes_again(broker, engine):
    """`halab up` would give a new disk to a node that libvirt does not know."""

    def fail():
        raise LabError("no room")

    engine.while_writing = fail
    with pytest.raises(LabError, match="no room"):
        WRITERS["restore_disks"](broker)
    assert engine.defined == set(NODES)


@pytest.mark.parametrize("verb", ["remove_disk", "restore_disks", "take_reference_disks"])
def test_other_disks_end_the_open_incident(broker, incident, verb):
    WRITERS[verb](broker)
    assert incident() == "abandoned"


@pytest.mark.parametrize("verb", ["restore_disks", "take_reference_disks"])
def test_disks_that_do_not_exist_change_nothing(broker, engine, incident, verb):
    with pytest.raises(LabError, match="no disks 02-corosync"):
        WRITERS[verb](broker, "02-corosync-0123456789ab")
    assert (engine.writes, engine.running, incident()) == ([], set(NODES), "open")
