"""How halab takes a configuration back, also after a try that has failed."""

from contextlib import nullcontext
from copy import deepcopy
from unittest.mock import MagicMock, Mock

import pytest
from lxml import etree

from halab.cluster import cib_edits, pacemaker
from halab.core.errors import DeadlinePassed
from halab.course import exercises
from halab.desk import _watch, second_try
from halab.desk.magics import LabMagics
from halab.drills import node_repair, recovery
from halab.experiments import notes, undo
from halab.experiments.experiment import find_undo
from halab.our_checks.ch07_fencing import migration
from halab.our_checks.trouble import Trouble

START = """<configuration><crm_config><cluster_property_set id="options"/></crm_config><nodes/>
<resources><primitive id="Fencing"><instance_attributes id="parameters">
<nvpair id="delay" name="pcmk_delay_base" value="3s"/></instance_attributes></primitive>
<group id="Both"><primitive id="A"/><primitive id="B"/></group></resources>
<constraints/><alerts/></configuration>"""
SLOW = DeadlinePassed("all nodes are ready", "two")


class Cluster:
    """A configuration, and two nodes that keep files. `repair` stands for the nodes' repair."""

    def __init__(self, monkeypatch):
        self.cib, self.saved = etree.fromstring(START), []
        self.lab = MagicMock(each=lambda do, some: {one: do(one) for one in some})
        self.lab.__iter__.return_value = [Mock(state="running")]
        self.nodes = [self.node("first"), self.node("second")]
        self.lab.node.return_value = self.nodes[0]
        self.repair = Mock(return_value=())
        monkeypatch.setattr(exercises.this_kernel, "chapter", "07-fencing")
        monkeypatch.setattr(notes, "list_reachable", lambda _: self.nodes)
        monkeypatch.setattr(notes, "list_healthy", lambda _: self.nodes)
        monkeypatch.setattr(recovery, "_bring_up_nodes", self.repair)
        monkeypatch.setattr(recovery, "_select_nodes", lambda _, names: self.nodes[: len(names)])
        monkeypatch.setattr(recovery, "_wait_until_online", Mock())
        monkeypatch.setattr(recovery, "wait_until_at_rest", Mock())
        monkeypatch.setattr(node_repair, "list_healthy", lambda _: self.nodes)
        status = Mock(ready=(), failures=(), standby=(), maintenance=())
        monkeypatch.setattr(pacemaker, "status", lambda _: status)
        monkeypatch.setattr(cib_edits, "read", lambda _: deepcopy(self.cib))
        monkeypatch.setattr(cib_edits, "write", lambda _, new: setattr(self, "cib", new))

    def node(self, name):
        made = Mock(lab=self.lab)
        made.name, made.run.return_value.stdout = name, ""
        made.put.side_effect = lambda text, *_, **__: made.run.configure_mock(
            return_value=Mock(stdout=text.decode())
        )
        made.check_output.side_effect = lambda _, input: self.saved.append(input) or "/root/new.xml"
        return made

    def cell(self, **options):
        return notes.record_cell(self.lab, "07-fencing", "a cell", **options)

    def add(self, place, tag, name, **attributes):
        etree.SubElement(self.cib.find(place), tag, attributes, id=name)

    def set_aside(self):
        """A section of two cells."""
        with self.cell(restores=True):
            self.cib.find(".//nvpair").set("value", "15s")
        with self.cell():
            self.add("resources", "primitive", "Typo")

    @property
    def text(self):
        return etree.tostring(self.cib).decode()


@pytest.fixture
def cluster(monkeypatch):
    return Cluster(monkeypatch)


# -- when it acts ----------------------------------------------------------------------------------


@pytest.mark.parametrize(("chapter", "acts"), [("07-fencing", True), ("13-membership", False)])
def test_a_diagnosis_undoes_only_its_own_chapter(cluster, chapter, acts):
    cluster.set_aside()
    exercises.this_kernel.chapter = chapter
    Trouble("unfenced", lambda _: {}, Mock(), Mock()).start(cluster.lab)
    assert cluster.repair.called is acts


def test_a_watch_starts_no_daemon_for_a_student_who_builds_anew(cluster):
    cluster.set_aside()
    exercises.this_kernel.chapter = "02-corosync"
    with _watch.watch_experiment(cluster.lab, "typos", {}):
        assert not cluster.repair.called


def test_the_cell_that_tidies_undoes_any_chapter(cluster):
    cluster.set_aside()
    exercises.this_kernel.chapter = "05-apache"
    undo.end_experiments(cluster.lab)
    assert cluster.text == START and notes.read(cluster.lab) == []


def test_tidying_that_fails_gets_one_more_try_and_then_blocks_nothing(cluster):
    cluster.set_aside()
    cluster.repair.side_effect = SLOW
    for _ in range(2):
        with pytest.raises(DeadlinePassed):
            undo.end_experiments(cluster.lab)
    undo.end_experiments(cluster.lab)
    assert cluster.repair.call_count == 2


@pytest.mark.parametrize("left", [0, 1])
def test_a_node_that_returns_brings_no_old_notes_back(cluster, left):
    cluster.set_aside()
    slow = cluster.nodes.pop(0)
    notes.write(cluster.lab, notes.read(cluster.lab)[:left])
    cluster.nodes.insert(0, slow)
    assert len(notes.read(cluster.lab)) == left


# -- a configuration that comes back whole ---------------------------------------------------------


def test_a_change_during_one_of_our_cells_is_kept_too(cluster, capsys):
    cluster.set_aside()
    with cluster.cell():
        cluster.add("resources", "primitive", "Mine")
    undo.undo_experiments(cluster.lab)
    assert cluster.text == START and b"Mine" in cluster.saved[0]
    assert "put your configuration back" in capsys.readouterr().out


def test_the_repair_of_a_diagnosis_comes_after_the_restore(cluster):
    cluster.set_aside()
    seen = []
    Trouble("unfenced", Mock(), Mock(), lambda _: seen.append(cluster.text)).end(cluster.lab)
    assert seen == [START]


@pytest.mark.parametrize(("chapter", "back"), [("07-fencing", False), ("11-load-balancing", True)])
def test_a_further_chapter_finds_the_students_configuration(cluster, chapter, back):
    cluster.set_aside()
    exercises.this_kernel.chapter = chapter
    LabMagics()._begin_try(cluster.lab, Mock(exercise=None), Mock())
    assert (cluster.text == START) is back


CHANGES = {
    "an alert": lambda cluster: cluster.add("alerts", "alert", "mine"),
    "a node": lambda cluster: cluster.add("nodes", "node", "4"),
    "a delay": lambda cluster: cluster.cib.find(".//nvpair").set("name", "pcmk_delay_max"),
    "an order": lambda cluster: (group := cluster.cib.find(".//group")).append(group[0]),
}


@pytest.mark.parametrize("another_cell", [False, True])
@pytest.mark.parametrize("change", CHANGES)
def test_a_change_of_the_students_goes_into_a_named_file(cluster, capsys, change, another_cell):
    cluster.set_aside()
    CHANGES[change](cluster)
    if another_cell:
        with cluster.cell():
            cluster.add("resources", "primitive", "Liar")
    theirs = cluster.text
    undo.undo_experiments(cluster.lab)
    assert (cluster.text, cluster.saved) == (START, [theirs.encode()])
    assert "/root/new.xml on first" in capsys.readouterr().out


def test_a_retry_is_the_same_operation(cluster, monkeypatch):
    cluster.set_aside()
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(cib_edits, "write", Mock(side_effect=KeyboardInterrupt))
        undo.undo_experiments(cluster.lab)
    CHANGES["a delay"](cluster)
    undo.undo_experiments(cluster.lab)
    assert cluster.text == START and b"pcmk_delay_max" in cluster.saved[-1]


@pytest.mark.parametrize("restores", [False, True])
@pytest.mark.parametrize("error", [SLOW, KeyboardInterrupt()])
def test_work_after_an_undo_that_broke_off_stays(cluster, error, restores):
    """The student may even have made an object with the name of one of ours."""
    with cluster.cell(restores=restores):
        cluster.add("resources", "primitive", "Typo")
    recovery.wait_until_at_rest.side_effect = [error, None]
    with pytest.raises(type(error)):
        undo.end_experiments(cluster.lab)
    assert cluster.text == START
    cluster.add("resources", "primitive", "Typo")
    CHANGES["a delay"](cluster)
    theirs = cluster.text
    undo.end_experiments(cluster.lab)
    assert cluster.text == theirs


def test_the_configuration_is_back_before_an_exercise_and_its_answer_stays(cluster):
    cluster.set_aside()
    with second_try.begin_try(cluster.lab, exercises.find("agent"), Mock()):
        assert cluster.text == START
        cluster.add("resources", "primitive", "Answer")
    undo.end_experiments(cluster.lab)
    assert "Answer" in cluster.text


def test_without_pacemaker_it_says_so_and_keeps_the_configuration(cluster, monkeypatch, capsys):
    cluster.set_aside()
    monkeypatch.setattr(notes, "list_healthy", lambda _: [])
    undo.restore_saved_configuration(cluster.lab)
    assert "cannot put your configuration back yet" in capsys.readouterr().out
    assert notes.is_restore_due(cluster.lab)


# -- a change that is taken back -------------------------------------------------------------------


@pytest.mark.parametrize("edited", [False, True])
def test_it_names_a_change_that_has_to_stay(cluster, capsys, edited):
    with cluster.cell():
        cluster.cib.find(".//nvpair").set("value", "15s")
    if edited:
        cluster.add(".//instance_attributes", "nvpair", "mine")
    undo.undo_experiments(cluster.lab)
    assert ('"15s"' in cluster.text, "mine" in cluster.text) == (edited, edited)
    assert ("so they stay: delay (it was 3s)." in capsys.readouterr().out) == edited


# -- a cluster that 0.6.0 has left -----------------------------------------------------------------


def test_the_section_of_0_6_0_is_taken_back_and_later_work_stays(cluster, monkeypatch):
    """Its note has a field that is gone, and its later cells have left no note."""
    monkeypatch.setattr(migration, "until", Mock())
    etree.SubElement(cluster.cib, "fencing-topology")
    cluster.add("fencing-topology", "fencing-level", "fencing", devices="Fencing")
    theirs = cluster.text
    with cluster.cell():
        cluster.cib.remove(cluster.cib[-1])
    stored = cluster.nodes[0].run().stdout.replace('"restores":false', '"undo_tries":0')
    for node in cluster.nodes:
        node.put(stored.encode())
    cluster.add("resources", "primitive", "Liar")
    etree.SubElement(cluster.cib, "fencing-topology")
    cluster.add("fencing-topology", "fencing-level", "fencing", devices="Liar")
    CHANGES["an alert"](cluster)
    assert "removed Liar" in find_undo("07-fencing", "two levels")(cluster.lab)
    undo.undo_experiments(cluster.lab)
    assert cluster.text == theirs.replace("<alerts/>", '<alerts><alert id="mine"/></alerts>')


@pytest.fixture(autouse=True)
def free_lab(monkeypatch):
    """The labs of these tests have no folder for a lock."""
    for module in (undo, _watch):
        monkeypatch.setattr(module, "lock_lab", lambda lab, who: nullcontext())
