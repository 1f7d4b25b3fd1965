"""Replays get their labs in the order of their arrival, as many at a time as the machine allows."""

import os
import signal
import threading
import time
from types import SimpleNamespace

import pytest

from halab.core.process import Process
from halab.core.records import write_record
from halab.core.timeouts import eventually
from halabctl.classroom.graders import replay_queue
from halabctl.root_side import inotify
from halabctl.run import other_labs


class Student(threading.Thread):
    """Joins the queue, and keeps the lab until `leave`."""

    def __init__(self, folder, count_allowed):
        super().__init__(daemon=True)
        self.folder, self.count_allowed = folder, count_allowed
        self.places, self.has_lab, self.is_done = [], threading.Event(), threading.Event()
        self.start()
        eventually(lambda: self.places or self.has_lab.is_set(), within=10, every=0.005)

    def run(self):
        with replay_queue.wait_for_turn(self.folder, self.places.append, self.count_allowed):
            self.has_lab.set()
            self.is_done.wait()

    def leave(self):
        assert self.has_lab.wait(10)
        self.is_done.set()
        self.join()


@pytest.fixture(autouse=True)
def quick_polls(monkeypatch):
    monkeypatch.setattr(replay_queue, "POLL_INTERVAL", 0.005)


def test_two_run_side_by_side_and_the_others_follow_in_their_order(tmp_path):
    first, second, third, fourth = (Student(tmp_path, lambda: 2) for _ in range(4))
    assert [first.places, second.places, third.places, fourth.places] == [[], [], [1], [2]]
    second.leave()
    eventually(lambda: fourth.places == [2, 1], within=10, every=0.005)
    assert third.has_lab.wait(10) and not fourth.has_lab.is_set()
    latecomer = Student(tmp_path, lambda: 2)
    assert latecomer.places == [2]
    for student in (first, third, fourth, latecomer):
        student.leave()


def test_a_newcomer_does_not_overtake_although_a_lab_has_just_become_free(tmp_path):
    running, waiting = Student(tmp_path, lambda: 1), Student(tmp_path, lambda: 1)
    newcomer = Student(tmp_path, lambda: 9)
    assert newcomer.places == [2] and not newcomer.has_lab.is_set()
    for student in (running, waiting, newcomer):
        student.leave()


def test_the_next_one_starts_when_the_machine_has_room_again(tmp_path):
    allowed = [1]
    running, waiting = (Student(tmp_path, lambda: allowed[0]) for _ in range(2))
    assert waiting.places == [1]
    allowed[0] = 2
    waiting.leave()
    running.leave()


def fork_student(folder, ticket):
    """Let another process join the queue. Returns its id once it has this ticket."""
    pid = os.fork()
    if not pid:
        try:
            with replay_queue.wait_for_turn(folder, lambda place: None, lambda: 1):
                time.sleep(60)
        finally:
            os._exit(0)
    eventually((folder / ticket).exists, within=10, every=0.005)
    return pid


def kill(pid):
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_neither_a_killed_waiter_nor_a_killed_holder_blocks_the_queue(tmp_path):
    holder, waiter = fork_student(tmp_path, "1.running"), fork_student(tmp_path, "2.waiting")
    student = Student(tmp_path, lambda: 1)
    kill(waiter)
    eventually(lambda: student.places == [2, 1], within=10, every=0.005)
    assert not student.has_lab.is_set()
    kill(holder)
    student.leave()


@pytest.fixture
def machine(monkeypatch):
    def describe(cores, gigabytes, inotify_labs=99):
        memory = SimpleNamespace(available=gigabytes * 10**9)
        monkeypatch.setattr(other_labs.psutil, "virtual_memory", lambda: memory)
        monkeypatch.setattr(other_labs, "LIMITS", ())
        monkeypatch.setattr(os, "sched_getaffinity", lambda pid: range(cores))
        monkeypatch.setattr(inotify, "count_fitting_labs", lambda nodes: inotify_labs)

    return describe


@pytest.mark.parametrize(
    ("cores", "gigabytes", "inotify_labs", "student_labs", "allowed"),
    [
        (2, 20, 99, 2, 3),
        (2, 20, 99, 10, 2),
        (2, 20, 99, 60, 1),
        (16, 50, 99, 60, 20),  # the class in docs/jupyterhub.md
        (16, 4, 99, 2, 2),
        (16, 0, 99, 2, 1),
        (16, 50, 6, 4, 2),
    ],
)
def test_the_students_labs_leave_less_room_but_always_one_lab(
    machine, cores, gigabytes, inotify_labs, student_labs, allowed
):
    machine(cores, gigabytes, inotify_labs)
    assert other_labs.count_possible_labs(student_labs=student_labs) == allowed


def test_only_running_labs_of_students_count(machine, settings):
    machine(16, 50, inotify_labs=6)
    for name in ("hub-1001", "hub-1002", "grade-abcdef-7", "stopped"):
        paths = settings.model_copy(update={"name": name}).paths
        paths.process_record.parent.mkdir(parents=True)
        if name != "stopped":
            write_record(paths.process_record, Process.from_pid(os.getpid()))
    assert replay_queue.count_allowed_replays() == 4
