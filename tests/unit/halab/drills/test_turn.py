"""One command at a time, and the note of a drill. A real cluster is in tests/live."""

import os
import pty
import signal
import subprocess
import sys
import threading

import pytest

from halab.core.command import quote
from halab.core.errors import LabError, UsageError
from halab.core.locks import lock_or_refuse
from halab.core.records import write_record
from halab.drills import drill_notes, drill_undo, lab_lock, node_repair
from halab.drills.drill_notes import DrillNote, undone_by
from halab.drills.lab_lock import lock_lab
from halab.host import packet_filter, saved_clusters
from halab.lab import incident_record
from halab.lab.lab import Lab
from halab.lab.node import Node


@pytest.fixture
def lab(settings):
    for folder in (settings.paths.locks, settings.paths.progress, settings.paths.records):
        folder.mkdir(parents=True)
    return Lab(settings)


@pytest.fixture
def done(lab, monkeypatch):
    """What halab does to a lab in which no node runs pacemaker."""
    found = []
    monkeypatch.setattr(Node, "run", lambda node, *words: found.append(quote(*words)))
    monkeypatch.setattr(node_repair, "list_reachable", lambda lab: ())
    monkeypatch.setattr(node_repair, "list_healthy", lambda *_: [])
    monkeypatch.setattr(node_repair, "repair", lambda node: found.append(f"repair {node.name}"))
    monkeypatch.setattr(packet_filter, "list_tables", lambda host: ["halab_fault_partition"])
    monkeypatch.setattr(lab.host, "run", lambda *words: found.append(quote(*words)))
    return found


def as_another_command():
    del os.environ[lab_lock.HOLDS_LAB]


def killed_drill(lab):
    if not (child := os.fork()):
        try:
            with lock_lab(lab, "a drill"), drill_undo.record_drill(lab, "a drill"):
                with undone_by(lab[1], "over already"):
                    pass
                with node_repair.repair_after(lab[2]), undone_by(lab[1], "unban %s", "a b"):
                    os.kill(os.getpid(), signal.SIGKILL)
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == -signal.SIGKILL


def test_a_second_command_names_the_first(lab):
    with lock_lab(lab, "`halab drill`"):
        as_another_command()
        with pytest.raises(UsageError, match="`halab drill` is already"), lock_lab(lab, "a reset"):
            pass
    with lock_lab(lab, "a reset"):
        assert lab_lock.read_holder(lab.settings.paths) == "a reset"


def test_a_run_may_contain_a_check_but_no_run(lab):
    with lock_lab(lab, "a run", reentrant=False):
        with lock_lab(lab, "a check"):
            pass
        with pytest.raises(UsageError, match="a run is"), lock_lab(lab, "another", reentrant=False):
            pass


def test_checks_that_only_look_admit_each_other_but_no_drill(lab):
    with lock_lab(lab, "a check", shared=True):
        as_another_command()
        with pytest.raises(UsageError, match="a check is"), lock_lab(lab, "a drill"):
            pass
        with lock_lab(lab, "another check", shared=True):
            pass


def test_a_command_waits_for_one_that_was_told_to_end(lab, capsys):
    first = lock_or_refuse(lab.settings.paths.run_lock, "")  # as after `ending`, it has no name
    first.__enter__()
    threading.Timer(1.5, first.__exit__, (None, None, None)).start()
    with lock_lab(lab, "a check"):
        assert "waiting until" in capsys.readouterr().err


def test_the_next_command_takes_back_only_what_a_killed_drill_owes(lab, done, monkeypatch, capsys):
    killed_drill(lab)
    assert lab_lock.find_killed_drill(lab.settings.paths) == "a drill"
    tables = ["halab_fault_partition", "halab_fault_1234"]
    monkeypatch.setattr(packet_filter, "list_tables", lambda host: tables)
    lab_lock.undo_killed_drill(lab)
    assert done == ["nft delete table netdev halab_fault_1234", "repair pacemaker02", "unban 'a b'"]
    assert "a drill did not end in order" in capsys.readouterr().err
    assert not lab_lock.find_killed_drill(lab.settings.paths)


def test_a_drill_in_progress_keeps_its_fault(lab, done):
    with (
        lock_lab(lab, "a drill"),
        drill_undo.record_drill(lab, "a drill"),
        undone_by(lab[1], "unban"),
    ):
        lab_lock.undo_killed_drill(lab)
        as_another_command()
        lab_lock.undo_killed_drill(lab)
        assert not done
    assert done == ["unban"] and not drill_notes.read(lab.settings.paths)


def test_a_stopped_cluster_keeps_its_note(lab, done):
    killed_drill(lab)
    saved_clusters.stopped_mark(lab.settings.paths).touch()
    lab_lock.undo_killed_drill(lab)
    assert not done and lab_lock.find_killed_drill(lab.settings.paths)


def test_a_cluster_that_does_not_recover_blocks_no_command(lab, monkeypatch, capsys):
    def fail(lab):
        raise LabError("a node stays off")

    write_record(saved_clusters.drill_note_file(lab.settings.paths), DrillNote(by="a check"))
    monkeypatch.setattr(lab_lock, "undo_drill", fail)
    with lock_lab(lab, "a reset"):
        assert "has not recovered: a node stays off" in capsys.readouterr().err
    assert not lab_lock.find_killed_drill(lab.settings.paths)


def test_a_repair_may_print_after_its_terminal_has_closed(tmp_path):
    program = """
import pathlib, signal, time
from halabctl.cli.lab_host_entry import handle_signals
signal.signal(signal.SIGHUP, signal.SIG_DFL)
handle_signals()
try:
    print("broken", flush=True)
    time.sleep(60)
finally:
    print("repairing", flush=True)
    pathlib.Path("repaired").touch()
"""
    ours, theirs = pty.openpty()
    command = ["setsid", "--ctty", sys.executable, "-c", program]
    with subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs):
        os.close(theirs)
        assert os.read(ours, 100).startswith(b"broken")
        os.close(ours)
    assert (tmp_path / "repaired").exists()


def test_root_acts_only_on_the_names_of_nodes_in_a_note(lab, done):
    owed = [("eth0", drill_notes.REPAIR), ("pacemaker02", drill_notes.REPAIR)]
    write_record(
        saved_clusters.drill_note_file(lab.settings.paths), DrillNote(by="a check", owed=owed)
    )
    lab_lock.undo_killed_drill(lab)
    assert [one for one in done if "tc " in one] == ["tc qdisc del dev pacemaker02 root netem"]


def test_a_command_waits_for_an_incidents_check_and_keeps_stdout_clean(lab, capsys):
    check = lock_or_refuse(incident_record.work_lock(lab.settings.paths), "")
    check.__enter__()
    threading.Timer(0.5, check.__exit__, (None, None, None)).start()
    with lock_lab(lab, "`halab drill`"):
        said = capsys.readouterr()
        assert not said.out and "waiting until" in said.err
