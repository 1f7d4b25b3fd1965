"""Clusters are set aside and brought back whole, with an engine whose disks are plain files."""

from types import SimpleNamespace

import pytest

from halab.core.capabilities import NodeState
from halab.core.errors import LabError, UsageError
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halabctl.root_side.broker import cluster_keeper


class Engine:
    def __init__(self, host):
        self.host, self.defined, self.running = host, set(), set()

    def state(self, node):
        return NodeState.RUNNING if node.name in self.defined else NodeState.ABSENT

    def attach_disk(self, node):
        if (self.host.paths.nodes / node.name).read_text() == "damaged":
            raise LabError(f"{node.name} is damaged")

    def define(self, node):
        self.defined.add(node.name)

    def undefine(self, node):
        self.defined.remove(node.name)

    def start(self, node):
        self.running.add(node.name)

    def power_off(self, node):
        self.running.discard(node.name)

    def detach_disk(self, node):
        assert not self.running

    def sync_disk(self, node):
        pass


@pytest.fixture
def engine(settings, about):
    return Engine(Host(settings))


@pytest.fixture
def keeper(engine, monkeypatch):
    """No command of the keeper may reach this machine's network."""
    monkeypatch.setattr(cluster_keeper.Keeper, "_restore_network", lambda *_: None)
    monkeypatch.setattr(
        cluster_keeper.Keeper, "_inspect", lambda _: saved_clusters.Cluster(nodes=engine.defined)
    )
    monkeypatch.setattr(cluster_keeper, "Network", lambda host: SimpleNamespace(up=lambda: None))
    return cluster_keeper.Keeper(engine, SimpleNamespace(remove=lambda: None))


def build(engine, text, count=3):
    engine.host.paths.nodes.mkdir(exist_ok=True)
    for node in engine.host.settings.identities[:count]:
        (engine.host.paths.nodes / node.name).write_text(text)
        engine.define(node)
        engine.start(node)


def crash(engine):
    engine.defined.clear()
    engine.running.clear()
    saved_clusters.stopped_mark(engine.host.paths).touch()


def disks(engine):
    return [path.read_text() for path in sorted(engine.host.paths.nodes.iterdir())]


def numbers(engine):
    return [one.number for one in saved_clusters.list_kept(engine.host.paths)]


def test_two_clusters_change_places(keeper, engine):
    build(engine, "mine", count=2)
    keeper.set_aside("halab run")
    assert not disks(engine) and not engine.defined
    build(engine, "ours")
    keeper.bring_back(1)
    assert keeper.resume().nodes == ["pacemaker01", "pacemaker02"]
    assert (disks(engine), numbers(engine)) == (["mine"] * 2, [2])
    keeper.bring_back(2)
    assert disks(engine) == ["ours"] * 3


def test_an_unknown_cluster_changes_nothing(keeper, engine):
    build(engine, "mine")
    with pytest.raises(UsageError):
        keeper.bring_back(1)
    assert len(engine.running) == 3


def test_a_cluster_that_cannot_be_kept_runs_on(keeper, engine, monkeypatch):
    def full(path, *_, **__):
        raise LabError(f"{path} cannot be written: No space left on device")

    build(engine, "mine")
    monkeypatch.setattr(cluster_keeper, "write_record", full)
    with pytest.raises(LabError, match=r"stays as it is.*No space"):
        keeper.set_aside("halab run")
    assert (len(engine.running), disks(engine), numbers(engine)) == (3, ["mine"] * 3, [])


@pytest.mark.parametrize(
    ("mark", "left"),
    [(saved_clusters.grading_lab_mark, list(range(2, 12))), (saved_clusters.untouched_mark, [11])],
)
def test_the_oldest_clusters_go_where_no_student_works(keeper, engine, mark, left):
    mark(engine.host.paths).touch()
    for _ in range(11):
        build(engine, "one")
        keeper.set_aside("halab run")
    assert numbers(engine) == left


def test_the_record_waits_for_the_nodes_after_a_crash(keeper, engine):
    build(engine, "mine")
    keeper.save()
    crash(engine)
    keeper.save()
    assert len(keeper.resume().nodes) == len(engine.running) == 3
    assert keeper.resume().nodes == []


def test_no_node_boots_beside_a_damaged_disk(keeper, engine):
    build(engine, "mine")
    keeper.save()
    crash(engine)
    (engine.host.paths.nodes / "pacemaker03").write_text("damaged")
    with pytest.raises(LabError, match="pacemaker03"):
        keeper.resume()
    assert not engine.running and saved_clusters.stopped_mark(engine.host.paths).exists()


def test_a_disk_that_is_gone_is_named(keeper, engine):
    build(engine, "mine")
    keeper.save()
    crash(engine)
    (engine.host.paths.nodes / "pacemaker03").unlink()
    done = keeper.resume()
    assert len(done.nodes) == 2 and "pacemaker03 is gone" in done.notes[0]


@pytest.mark.parametrize("text", ["", "{", '{"nodes": 1}'])
def test_disks_boot_without_their_record(keeper, engine, text):
    build(engine, "mine")
    crash(engine)
    (engine.host.paths.records / saved_clusters.CLUSTER_FILE).write_text(text)
    done = keeper.resume()
    assert len(done.nodes) == 3 and not done.recorded


@pytest.fixture
def crowded(keeper, engine, monkeypatch):
    """A student's kept cluster takes more than the limit, and an incident has begun."""
    monkeypatch.setattr(cluster_keeper, "MAX_KEPT_BYTES", 0)
    build(engine, "mine")
    keeper.set_aside(saved_clusters.INCIDENT)
    build(engine, "incident")
    keeper.mark("command")


@pytest.mark.parametrize("confined", [False, True])
def test_an_incident_can_be_left_however_large_the_kept_clusters(keeper, engine, crowded, confined):
    if confined:
        saved_clusters.grading_lab_mark(engine.host.paths).touch()
    keeper.bring_back(1, by="halab incident leave")
    assert disks(engine) == ["mine"] * 3


def test_large_clusters_of_a_student_stay_and_block_no_reset(keeper, engine, crowded):
    keeper.set_aside("halab reset")
    build(engine, "mine too")
    keeper.set_aside("halab reset")
    assert [one.maker for one in saved_clusters.list_kept(engine.host.paths)] == ["", ""]


def test_a_hand_in_cannot_keep_clusters_beyond_the_limit(keeper, engine, crowded):
    saved_clusters.grading_lab_mark(engine.host.paths).touch()
    with pytest.raises(LabError, match="take more than"):
        keeper.set_aside("chapter 01")
    assert disks(engine) == ["incident"] * 3


def test_the_bookmark_follows_its_cluster(keeper, engine):
    paths = engine.host.paths
    paths.progress.mkdir(exist_ok=True)
    build(engine, "own")
    saved_clusters.bookmark_file(paths).write_text("own")
    keeper.set_aside("halab reset")
    assert not saved_clusters.bookmark_file(paths).exists()
    build(engine, "other")
    saved_clusters.bookmark_file(paths).write_text("other")
    for number, text in ((1, "own"), (2, "other")):
        boot = saved_clusters.read_last_boot(paths)
        keeper.bring_back(number)
        keeper.resume()
        assert (
            saved_clusters.bookmark_file(paths).read_text() == text
            and saved_clusters.read_last_boot(paths) != boot
        )


def test_a_copy_leaves_its_cluster_kept_even_if_that_is_the_oldest(keeper, engine):
    for number in range(1, 11):
        build(engine, f"cluster {number}")
        keeper.set_aside("halab reset")
    build(engine, "present")
    with pytest.raises(UsageError, match="would remove cluster 2 of"):
        keeper.bring_copy(1)
    keeper.give_up(2)
    assert len(engine.running) == 3 and numbers(engine) == list(range(1, 11))
    assert "was removed" in keeper.bring_copy(1)[-1]
    assert len(keeper.resume().nodes) == 3 and disks(engine) == ["cluster 1"] * 3
    assert numbers(engine) == [1, *range(3, 12)]
    build(engine, "changed")
    keeper.bring_back(1)
    assert disks(engine) == ["cluster 1"] * 3


def test_the_present_cluster_can_be_copied_but_not_by_a_hand_in(keeper, engine):
    with pytest.raises(UsageError, match="unknown cluster"):
        keeper.bring_copy(0)
    build(engine, "mine")
    keeper.bring_copy(0)
    assert (disks(engine), numbers(engine)) == (["mine"] * 3, [1])
    saved_clusters.grading_lab_mark(engine.host.paths).touch()
    with pytest.raises(UsageError, match="hand-in"):
        keeper.bring_copy(1)
