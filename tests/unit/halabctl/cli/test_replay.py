"""`halab submit` replays a hand-in: what gets a lab, what the student reads, and how it ends."""

import base64
import os
import socket
import subprocess
import sys
import threading
from contextlib import contextmanager
from pathlib import Path

import pytest

from halab.core import progress_events
from halab.core.errors import MachineLacks, UsageError
from halab.core.locks import lock_or_wait
from halab.core.settings import load
from halab.course import exercises
from halab.grading.report import Chapter, Check, Report
from halabctl.classroom.graders import pool, replay_queue
from halabctl.classroom.graders.failed_cells import FailedCell
from halabctl.classroom.job import Outcome, Part
from halabctl.cli import replay, replay_service
from halabctl.jupyter import last_replay
from halabctl.machine import doctor
from halabctl.root_side import replays
from halabctl.run import other_labs
from tests.downloads import ONE, TWO, answered, zipped
from tests.unit.halabctl.classroom.facts import FACTS
from tests.unit.halabctl.cli.invoke import halab

FOUR = "04-virtual-ip"
STICKY = exercises.find("stickiness").checks[0]


@pytest.fixture
def labs(monkeypatch, notebooks_are_read_once, small_class_page):
    """The jobs that got a lab. A notebook with the mark `good` earns its one point."""
    jobs = []

    def grade(job, began):
        jobs.append(job)
        graded = []
        for name, text in job.notebooks.items():
            began(job.student, name)
            graded.append(chapter(name, x="passed" if "mark good" in text else "failed"))
        report = Report(schema=1, lab=FACTS, chapters=graded)
        done = Outcome(student=job.student, digest=job.digest, report=report, seconds=1)
        return pool.Graded(done, b"")

    monkeypatch.setattr(pool, "grade", grade)
    monkeypatch.setattr(doctor, "require", lambda settings: None)
    monkeypatch.setattr(doctor, "require_memory", lambda settings: None)
    return jobs


@pytest.fixture
def points(tmp_path_factory):
    def replayed(marks):
        files = {f"{name}.ipynb": answered(mark, name) for name, mark in marks.items()}
        line = base64.b64encode(zipped(files)) + b"\n"
        outcome = replay_service.replay(line, tmp_path_factory.mktemp("replay"))
        return {one.name: one.points for one in outcome.chapters}

    return replayed


def chapter(name, **verdicts):
    checks = [
        Check(id=id, title=id, verdict=verdict, points=verdict == "passed", max_points=1)
        for id, verdict in verdicts.items()
    ]
    return Chapter(name=name, checks=checks)


def compared(own, new, part=None, error=""):
    report = Report(schema=1, lab=FACTS, chapters=[new])
    parts = {FOUR: part or Part()}
    outcome = Outcome(student="ada", digest="", report=report, parts=parts, error=error)
    return "\n".join(replay.compare_with_first_page(outcome, {FOUR: own}, [FOUR]))


def test_only_what_has_changed_gets_a_lab_again(labs, points):
    assert points({ONE: "good", TWO: "bad"}) == {ONE: 1, TWO: 0}
    assert points({ONE: "good", TWO: "good"}) == {ONE: 1, TWO: 1}
    assert points({ONE: "good", TWO: "good"}) == {ONE: 1, TWO: 1}
    assert [list(job.notebooks) for job in labs] == [[ONE, TWO], [TWO]]
    assert not any(job.checks for job in labs)


@pytest.mark.lengthy
def test_an_earlier_and_better_attempt_does_not_count(labs, points):
    assert [points({ONE: mark})[ONE] for mark in ("good", "bad", "good")] == [1, 0, 1]


@pytest.mark.lengthy
def test_a_chapter_is_repeated_once_the_hand_in_lacks_the_one_before(labs, points):
    points({ONE: "good", TWO: "good"})
    assert points({TWO: "good"}) == {TWO: 1}
    assert list(labs[1].notebooks) == [TWO] and not labs[1].passed


def test_other_settings_repeat_everything(labs, points, monkeypatch):
    points({ONE: "good"})
    monkeypatch.setenv("HALAB_RELEASE", "bookworm")
    points({ONE: "good"})
    assert len(labs) == 2


@pytest.mark.parametrize("notice", ["your earlier replay", "you are number 1 in the queue"])
def test_a_replay_that_must_wait_says_why(labs, points, settings, monkeypatch, notice):
    (folder := settings.cache / replays.FOLDER).mkdir(parents=True)
    monkeypatch.setattr(other_labs, "read_free_memory", lambda: 0)
    monkeypatch.setattr(replay_queue, "POLL_INTERVAL", 0.01)
    other_replay = (
        replay_queue.wait_for_turn(folder / "queue", print)
        if "queue" in notice
        else lock_or_wait(folder / f"{settings.name}.lock", lambda: None)
    )
    waits, student = threading.Event(), threading.Thread(target=points, args=({ONE: "good"},))
    with progress_events.listening(lambda step: notice in step.text and waits.set()):
        with other_replay:
            student.start()
            assert waits.wait(60) and not labs
        student.join()
    assert len(labs) == 1


def test_an_unchanged_hand_in_does_not_join_the_queue(labs, points, monkeypatch):
    points({ONE: "good"})
    monkeypatch.delattr(replay_queue, "wait_for_turn")
    assert points({ONE: "good"}) == {ONE: 1}


def test_a_whole_class_gets_no_labs(labs, tmp_path):
    files = {f"{n}_50{k}_assignsubmission_file/a.ipynb": answered(n) for k, n in enumerate("AB")}
    with pytest.raises(UsageError, match="one student"):
        replay_service.replay(base64.b64encode(zipped(files)), tmp_path)
    assert not labs


def test_a_replay_has_a_teachers_settings_and_none_of_a_chapters_lab():
    command = replays.build_command(load(engine="vm", nodes=2, uplink=True, timeout_scale=2))
    assert '"timeout_scale":2' in command[-1]
    assert not any(word in command[-1] for word in ("engine", "nodes", "uplink"))


def test_an_answer_that_only_the_cluster_has_is_named():
    own = chapter(FOUR, **{STICKY: "passed", "later": "passed", "both": "failed"})
    new = chapter(FOUR, **{STICKY: "failed", "later": "skipped", "both": "failed"})
    said = compared(own, new)
    assert f"{FOUR}  2 of 3        0 of 3" in said
    assert 'loses points in the exercise "stickiness". Your teacher gets only your cells' in said
    assert not any(word in said for word in ("later", "both", "complete"))


def test_an_optional_exercise_is_not_blamed_for_a_check_that_it_borrows():
    said = compared(None, chapter(FOUR, **{f"{FOUR}/resource": "failed"}))
    assert '"address"' in said and '"nowhere"' not in said


@pytest.mark.parametrize(
    ("own", "new", "words"),
    [
        ("passed", "passed", "is complete"),
        (None, "passed", "is complete"),
        (None, "failed", 'loses points in the exercise "stickiness"'),
        ("failed", "passed", 'only the replay passes the exercise "stickiness"'),
        ("failed", "failed", "the same points as your first page"),
    ],
)
def test_only_a_replay_that_passes_calls_a_hand_in_complete(own, new, words):
    said = compared(own and chapter(FOUR, **{STICKY: own}), chapter(FOUR, **{STICKY: new}))
    assert words in said and ("complete" in said) == (new == "passed")


def test_a_cell_that_never_ends_is_named_although_every_check_passes():
    good = chapter(FOUR, x="passed")
    cell = FailedCell(name="a cell", source="ping pacemaker02", error="too late", timed_out=True)
    said = compared(good, good, Part(failed_cells=[cell]))
    assert "| ping pacemaker02" in said and "never ends" in said and "complete" not in said


def test_the_points_of_an_earlier_replay_do_not_hide_a_failed_lab():
    good = chapter(FOUR, x="passed")
    said = compared(good, good, Part(error="no nodes"), "no nodes")
    assert "1 of 1        untested" in said and said.endswith("untested: no nodes")


@pytest.mark.parametrize(
    ("error", "why"),
    [(KeyboardInterrupt(), "you stopped"), (MachineLacks("too little memory"), "too little")],
)
def test_the_file_comes_first_and_stays_without_a_replay(tmp_path, monkeypatch, error, why):
    @contextmanager
    def connected():
        assert (tmp_path / "ada.zip").exists()
        raise error
        yield

    monkeypatch.setattr(replay, "_connect_to_service", connected)
    (tmp_path / f"{ONE}.ipynb").write_text(answered("x"))
    done = halab("submit", "--student", "ada")
    assert done.exit_code == 0 and f"written, but untested: {why}" in done.output
    done = halab("submit", "--student", "ada", "--no-replay")
    assert done.exit_code == 0 and done.output.endswith("ada.zip\n")


def test_the_first_page_gets_the_points_of_a_replay(tmp_path, monkeypatch):
    report = Report(schema=1, lab=FACTS, chapters=[chapter(ONE, x="passed", y="failed")])
    outcome = Outcome(student="ada", digest="", report=report, parts={ONE: Part()})
    ours, theirs = socket.socketpair()
    monkeypatch.setattr(replay, "_connect_to_service", lambda: ours)
    monkeypatch.setattr(replay, "read_answer", lambda *_: outcome.model_dump(by_alias=True))
    with theirs:
        replay.replay(b"zip", tmp_path, [ONE])
    assert last_replay.read(tmp_path) == {ONE: 1}


def test_sudo_is_never_allowed_to_ask(tmp_path, monkeypatch):
    (tmp_path / "sudo").write_text('#!/bin/sh\necho "$1" >> asked; exit 1\n')
    (tmp_path / "sudo").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    (tmp_path / f"{ONE}.ipynb").write_text(answered("x"))
    done = halab("submit", "--student", "ada")
    assert done.exit_code == 0 and "untested: a second lab needs root" in done.output
    assert Path("asked").read_text() == "--non-interactive\n"


@pytest.mark.lengthy
def test_the_real_program_refuses_too_many_bytes(tmp_path, root, capfd):
    replay.replay(bytes(2 * replay_service.MAX_HAND_IN_BYTES), tmp_path, [ONE])
    out, err = capfd.readouterr()
    assert "untested: a replay takes at most 9 MB" in out and not err


@pytest.mark.lengthy
def test_the_waiting_process_gives_a_connection_away_and_ends_with_its_lab(tmp_path):
    holder, lab = os.pipe()
    path, program = Path("replay.sock"), [sys.executable, "-m", replays.__name__, "replay.sock"]
    with subprocess.Popen([*program, str(holder), "cat"], pass_fds=[holder]) as waiting:
        try:
            while subprocess.run(program, input=b"", capture_output=True, check=False).returncode:
                assert waiting.poll() is None
            ours, theirs = socket.socketpair()
            with theirs, subprocess.Popen(program, stdin=theirs), ours:
                ours.sendall(b"a hand-in")
                assert ours.recv(100) == b"a hand-in"
            assert path.stat().st_mode & 0o777 == 0o600
        finally:
            os.close(lab)
    os.close(holder)
    assert waiting.returncode == 0
