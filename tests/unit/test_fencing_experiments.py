"""The goal of chapter 07's test fence, and what halab takes out after its experiments."""

import os
import re
import shlex
import subprocess
from copy import deepcopy
from pathlib import Path
from unittest.mock import Mock

import pytest
from lxml import etree

from halab._checks.ch07_fencing import experiments, outcomes, stand_ins, two_node
from halab._checks.common import partition
from halab.cluster import _configuration, fencing
from halab.core.errors import StudentError
from halab.core.paths import NOTEBOOKS
from halab.course import _leftovers
from halab.drills._experiment import Watch

CHAPTER = (NOTEBOOKS / "07-fencing.ipynb").read_text()
TOPOLOGY = '<fencing-topology><fencing-level id="fencing" devices="{}"/></fencing-topology>'
FENCING = '<primitive id="Fencing"/>'
CONFIGURATION = "<configuration><resources>{}</resources>{}</configuration>"


def test_the_experiments_undo_the_tables_that_their_cells_load():
    loaded = set(re.findall(r'"table (\w+ \w+) \{', CHAPTER))
    assert loaded == {partition.TABLE, experiments.NO_DEVICE}


def test_halab_knows_the_head_start_of_the_cell():
    assert f"pcmk_delay_base pacemaker01:{experiments.HEAD_START}s" in CHAPTER


@pytest.mark.parametrize(
    ("run", "status", "reached", "words"),
    [
        (2, "success", True, "really restarted"),
        (1, "success", False, "has run all the time"),
        (None, "success", False, "stays off"),
        (2, "failed", False, "not through the cluster"),
    ],
)
def test_a_test_fence_needs_the_machine_and_the_history(monkeypatch, run, status, reached, words):
    lab = Mock()
    lab.node.return_value.configure_mock(name="third", state="running" if run else "shut off")
    lab.hypervisor.pid.return_value = run
    monkeypatch.setattr(fencing, "history", lambda *_: [Mock(target="third", status=status)])
    verdict, sentence = outcomes.really_fenced(
        Watch(lab, prepared=outcomes.Before({"third": 1}, 0))
    )
    assert verdict is reached
    assert words in sentence


@pytest.mark.parametrize("saved", ["", TOPOLOGY.format("Fencing")])
@pytest.mark.parametrize("ours", stand_ins.OURS)
def test_only_the_students_device_and_topology_remain(ours, saved):
    left = CONFIGURATION.format(f'{FENCING}<primitive id="{ours}"/>', TOPOLOGY.format(ours))
    configuration = etree.fromstring(left)
    assert ours in stand_ins.restore(configuration, saved)
    assert etree.tostring(configuration).decode() == CONFIGURATION.format(FENCING, saved)


@pytest.mark.parametrize("left", ["", "_ALL", "_KEPT", "_DELAYS"])
def test_an_interrupted_return_to_all_nodes_is_finished(monkeypatch, tmp_path, left):
    def run(command, *paths):
        return Mock(ok=not subprocess.call(command % paths, shell=True))

    for name in ("_ALL", "_KEPT", "_DELAYS"):
        monkeypatch.setattr(two_node, name, tmp_path / name)
    (tmp_path / left).touch()
    assert two_node.must_join(Mock(nodes=[Mock(run=run)])) == bool(left)


@pytest.mark.parametrize("second", ["", '<primitive id="Second"/>'])
def test_only_a_device_of_the_students_has_its_delays_reset(monkeypatch, second):
    """After a first `join` has timed out, halab brings the student's `Fencing` back."""
    monkeypatch.setattr(experiments, "serving", Mock())
    monkeypatch.setattr(two_node, "part", Mock())
    lab, _, _ = cluster(monkeypatch, CONFIGURATION.format(FENCING + second, ""))
    experiments._make_a_pair(lab)
    written = [call.args for call in lab.node(1).put.call_args_list]
    assert (("", two_node._DELAYS) in written) == bool(second)


@pytest.mark.parametrize("ended", [True, False], ids=["ended", "the undo failed"])
@pytest.mark.parametrize("topology", ["", TOPOLOGY.format("Fencing,Second")])
def test_the_students_devices_come_back_although_the_stand_in_was_edited(
    monkeypatch, topology, ended
):
    theirs = '<primitive id="Fencing" type="fence_ipmilan"/><primitive id="Second"/>'
    before = CONFIGURATION.format(theirs, topology)
    lab, cib, notes = cluster(monkeypatch, before)
    stand_ins.begin(lab, "one of two")
    assert [one.attrib for one in cib.iter("primitive")] == [{"id": "Fencing"}]
    etree.SubElement(cib.find("resources/primitive"), "nvpair", name="pcmk_delay_base")
    if ended:
        stand_ins.restore(cib, topology)
    list(_leftovers._take_back(lab.node(1), notes))
    assert etree.tostring(cib).decode() == before


@pytest.mark.parametrize("busy", [None, StudentError("still busy")])
def test_a_failed_return_to_all_nodes_still_ends_what_stood_in(monkeypatch, tmp_path, busy):
    """Otherwise, a second try overwrites the student's topology."""
    topology = TOPOLOGY.format("Fencing")
    lab, cib, _ = cluster(monkeypatch, CONFIGURATION.format(FENCING, ""))
    leave_files(monkeypatch, lab, tmp_path, topology, "")
    saved_cib(monkeypatch, lab, tmp_path, "")
    monkeypatch.setattr(two_node, "must_join", lambda _: True)
    monkeypatch.setattr(two_node, "join", Mock(side_effect=StudentError("too slow")))
    monkeypatch.setattr(stand_ins.until, "idle", Mock(side_effect=busy))
    with pytest.raises(StudentError, match="too slow"):
        experiments._end_the_pair(lab)
    assert etree.tostring(cib).decode() == CONFIGURATION.format(FENCING, topology)
    assert not stand_ins.SAVED.exists()


@pytest.mark.parametrize(
    ("now", "kept"), [("Fencing", "Fencing"), ("", "Old"), ("Liar", "Old"), ("Fencing,Typo", "Old")]
)
def test_after_a_failed_undo_the_students_newest_topology_is_kept(monkeypatch, tmp_path, now, kept):
    present = now and TOPOLOGY.format(now)
    lab, _, notes = cluster(monkeypatch, CONFIGURATION.format(FENCING, present))
    leave_files(monkeypatch, lab, tmp_path, TOPOLOGY.format("Old"), "")
    stand_ins.begin(lab, "one of two")
    assert stand_ins.SAVED.read_text() == TOPOLOGY.format(kept)
    assert [note.label for note in notes] == ["one of two"]  # it brings the third node back


@pytest.mark.parametrize("had_delay", [False, True])
def test_after_a_failed_undo_the_pair_saves_the_delays_anew(monkeypatch, tmp_path, had_delay):
    monkeypatch.setattr(experiments, "serving", Mock())
    monkeypatch.setattr(two_node, "part", Mock())
    lab, _, _ = cluster(monkeypatch, CONFIGURATION.format(FENCING, ""))
    delay = tmp_path / "delay"
    leave_files(monkeypatch, lab, tmp_path, "", f"touch {delay}" if had_delay else "")
    saved_cib(monkeypatch, lab, tmp_path, "")
    experiments._make_a_pair(lab)
    assert delay.exists() == had_delay
    assert not two_node._DELAYS.exists()  # `part` trusts a file that is there


@pytest.mark.parametrize(
    ("tries", "now", "kept"),
    [
        (None, "7s", "7s"),
        (2, "7s", "7s"),
        (2, "first:6s", "first:6s"),
        (2, f"first:{experiments.HEAD_START}s", "3s"),
        (1, "second:20s", "3s"),  # the student has edited the experiment's cell
    ],
)
def test_the_students_newest_delay_is_kept(monkeypatch, tmp_path, tries, now, kept):
    lab, _, notes = cluster(monkeypatch, CONFIGURATION.format(FENCING, ""))
    if tries:
        notes.append(Mock(label="one of two", undo_tries=tries))
    command = "crm_resource -r Fencing -p pcmk_delay_base -v {}"
    leave_files(monkeypatch, lab, tmp_path, "", command.format("3s"))
    saved_cib(monkeypatch, lab, tmp_path, f'<nvpair name="pcmk_delay_base" value="{now}"/>')
    monkeypatch.setattr(two_node, "must_join", lambda _: True)
    monkeypatch.setattr(experiments, "_join", Mock())
    experiments._end_the_pair(lab)
    assert two_node._DELAYS.read_text().splitlines()[-1] == command.format(kept)


@pytest.mark.parametrize("error", [None, StudentError("no member"), KeyboardInterrupt()])
def test_a_topology_written_between_two_tries_stays(monkeypatch, tmp_path, error):
    lab, cib, _ = cluster(monkeypatch, CONFIGURATION.format(FENCING, TOPOLOGY.format("Old")))
    leave_files(monkeypatch, lab, tmp_path, "", "")
    stand_ins.begin(lab, "two levels")
    monkeypatch.setattr(_leftovers, "_running", lambda _: ())
    monkeypatch.setattr(_leftovers, "_healthy", lambda _: [])
    if error:
        monkeypatch.setattr(_leftovers, "_undo", Mock(side_effect=error))
        with pytest.raises(type(error)):
            _leftovers.undo(lab, any_chapter=True)
    cib.append(etree.fromstring(TOPOLOGY.format("New")))
    monkeypatch.setattr(_leftovers, "_undo", lambda *_: [stand_ins.end(lab)])
    _leftovers.undo(lab, any_chapter=True)
    assert cib.xpath("//@devices") == ["New" if error else "Old"]


def saved_cib(monkeypatch, lab, folder, parameters):
    """Give the first node a CIB on its disk, and a shell."""
    device = f'<primitive id="Fencing"><instance_attributes>{parameters}</instance_attributes>'
    monkeypatch.setattr(two_node.pacemaker, "SAVED", folder / "cib.xml")
    two_node.pacemaker.SAVED.write_text(f"<cib>{device}</primitive></cib>")
    lab.node(1).check_output.side_effect = lambda line, *words: subprocess.getoutput(line % words)


@pytest.mark.parametrize("label", stand_ins.LABELS)
def test_a_later_cell_of_the_experiment_keeps_the_saved_topology(monkeypatch, tmp_path, label):
    topology = TOPOLOGY.format("Fencing")
    lab, _, _ = cluster(monkeypatch, CONFIGURATION.format(FENCING, topology))
    leave_files(monkeypatch, lab, tmp_path, "", "")
    stand_ins.begin(lab, label)
    stand_ins.begin(lab, "two levels")
    assert stand_ins.SAVED.read_text() == topology


def leave_files(monkeypatch, lab, folder, topology, delays):
    """Put the two files of the pair into this folder, where the first node's commands find them."""
    monkeypatch.setattr(stand_ins, "SAVED", folder / "saved")
    monkeypatch.setattr(two_node, "_DELAYS", folder / "delays")
    stand_ins.SAVED.write_text(topology)
    two_node._DELAYS.write_text(delays)
    node = lab.node(1)
    on_cluster = node.run.side_effect

    def run(command, *paths):
        if not any(folder in Path(path).parents for path in paths):
            return on_cluster(command)
        done = subprocess.run(command % paths, shell=True, capture_output=True, text=True)
        return Mock(ok=not done.returncode, stdout=done.stdout)

    lab.__iter__ = lambda _: iter([node])
    lab.each.return_value = {}
    node.run.side_effect = run
    node.put.side_effect = lambda text, path: path.write_bytes(os.fsencode(text))


def cluster(monkeypatch, configuration):
    """Return a lab whose commands act on this configuration, and halab's notes about it."""
    cib, notes, lab = etree.fromstring(configuration), [], Mock()

    def replace(old, new):
        old[:] = list(new)

    def run(command, *_):
        if command == stand_ins.NO_TOPOLOGY:
            etree.strip_elements(cib, "fencing-topology")
        return Mock(ok=False)

    lab.settings.token = 1000
    node = lab.node(1)
    node.name = "first"
    node.run.side_effect = run
    node.check_output.side_effect = lambda *_: cib[0].append(etree.fromstring(FENCING))
    devices = [one.get("id") for one in cib.iter("primitive")]
    monkeypatch.setattr(stand_ins, "stonith", Mock(devices=lambda _: devices))
    monkeypatch.setattr(stand_ins, "until", Mock())
    monkeypatch.setattr(stand_ins, "host_map", Mock())
    monkeypatch.setattr(_configuration, "read", lambda _: deepcopy(cib))
    monkeypatch.setattr(_configuration, "write", lambda _, new: replace(cib, new))
    monkeypatch.setattr(_leftovers, "_read", lambda _: list(notes))
    monkeypatch.setattr(_leftovers, "_write", lambda _, new: replace(notes, new))
    monkeypatch.setattr(_leftovers, "_healthy", lambda _: [node])
    monkeypatch.setattr(_leftovers.pacemaker, "status", lambda _: Mock(ready=(), failures=()))
    return lab, cib, notes


def test_the_return_to_all_nodes_leaves_the_delays_of_devices_that_came_back(monkeypatch):
    """After a first `join` has timed out, halab restores the student's devices."""
    stand_in = Mock(params={})
    stand_in.name = "Fencing"
    monkeypatch.setattr(two_node.stonith, "devices", lambda _: {"Fencing": stand_in})
    node = Mock()
    node.run.return_value.ok = False
    two_node._set_delays_aside(node)
    *_, xpath = shlex.split(node.put.call_args.args[0])
    device = '<primitive id="{0}"><set><nvpair id="{0}" name="pcmk_delay_max"/></set></primitive>'
    cib = etree.fromstring(
        CONFIGURATION.format(device.format("Fencing") + device.format("Own"), "")
    )
    assert [pair.get("id") for pair in cib.xpath(xpath)] == ["Fencing"]
