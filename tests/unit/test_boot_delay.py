"""When a check may let a booting node start corosync early (checks/common/boot_delay.py)."""

import random
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from halab.cluster.pacemaker import Status
from halab.core import manifests
from halab.core.paths import CHECKS

boot_delay = manifests.import_course_module(CHECKS / "common/boot_delay.py")
CAPTURED = Path(__file__).parent / "captured" / "trixie"
JOBS, COMMANDS = ((CAPTURED / f"boot-{name}.txt").read_text() for name in ("jobs", "delay"))
FENCED = Status("two", True, ("three", "two"), (), (), {}, (), (), ())


def released(monkeypatch, jobs=JOBS, commands=COMMANDS, status=FENCED):
    """The commands that `release_and_await_boot` runs besides its questions."""
    answers, ran = {boot_delay.JOBS: jobs, boot_delay.COMMANDS: commands}, []

    def run(command, *arguments, timeout=None):
        if command not in answers:
            ran.append(command)
        return SimpleNamespace(stdout=answers.get(command, ""), ok=True)

    monkeypatch.setattr(boot_delay.pacemaker, "status", lambda peer: status)
    boot_delay.release_and_await_boot(SimpleNamespace(name="one", run=run), None)
    return ran


def test_a_fenced_node_is_released_and_its_boot_is_awaited(monkeypatch):
    assert boot_delay.parse_only_obstacle(JOBS) == "corosync-delay.service"
    assert boot_delay.parse_plain_sleep(COMMANDS) == 6
    assert released(monkeypatch) == [boot_delay.RELEASE, boot_delay.BOOTED]


@pytest.mark.parametrize(
    "change",
    [{"unclean": ("one",)}, {"online": ("one", "two")}, {"dc": None}, {"quorum": False}],
)
def test_the_delay_holds_until_the_cluster_knows_of_the_fencing(monkeypatch, change):
    assert not released(monkeypatch, status=replace(FENCED, **change))


@pytest.mark.parametrize(
    "jobs",
    [
        "",
        JOBS.replace("73 corosync.service ", "73 other.service "),
        JOBS + "80 networking.service start running\n",
        JOBS + "81 network-online.target start waiting\n",
        JOBS.replace("corosync-delay.service ", "", 1),
    ],
    ids=["booted", "not enabled", "more starts", "more to wait for", "no order"],
)
def test_only_a_queued_corosync_that_waits_for_nothing_else_is_released(monkeypatch, jobs):
    assert not released(monkeypatch, jobs=jobs)


@pytest.mark.parametrize(
    "command",
    ["/bin/sleep 31", "/bin/sleep 6m", "/bin/sleep 6 90", "/bin/sleep infinity", "/root/sleep 6"],
)
def test_only_a_short_and_plain_sleep_is_cut_short(monkeypatch, command):
    assert not released(monkeypatch, commands=COMMANDS.replace("/bin/sleep 6", command))


@pytest.mark.parametrize(
    ("jobs", "queued"), [(JOBS, True), (JOBS.replace("waiting", "running"), False), ("", False)]
)
def test_corosync_is_queued_until_it_starts(jobs, queued):
    node = SimpleNamespace(run=lambda command: SimpleNamespace(stdout=jobs))
    assert boot_delay.is_queued(node) is queued


def test_a_unit_with_a_second_command_takes_its_time(monkeypatch):
    second = COMMANDS.replace("ExecStart", "ExecStartPost").replace("/bin/sleep 6", "/bin/false")
    assert not released(monkeypatch, commands=COMMANDS + second)


def test_damaged_output_raises_nothing_and_names_no_other_unit():
    draw = random.Random(1)
    for _ in range(500):
        cut = draw.randrange(len(JOBS))
        jobs, commands = (t[:cut] + t[cut + draw.randrange(20) :] for t in (JOBS, COMMANDS))
        assert boot_delay.parse_only_obstacle(jobs) in (None, "corosync-delay.service")
        assert boot_delay.parse_plain_sleep(commands) in (None, 6)


@pytest.mark.parametrize(
    ("polls", "queued", "release"),
    [
        ([(6, None), (6, 6)], True, True),
        ([(6, 8)], True, False),
        ([(6, None)], False, False),
        ([(None, None)], False, False),
    ],
    ids=["equal", "a head start", "one is ahead", "no delay"],
)
def test_the_exam_releases_all_nodes_only_from_equal_sleeps(monkeypatch, polls, queued, release):
    drills = manifests.import_course_module(CHECKS / "ch09_exam/exam_drills.py")
    monkeypatch.setattr(drills.boot_delay, "is_queued", lambda node: queued)
    answers = iter(polls)
    lab = SimpleNamespace(each=lambda do, nodes: dict(zip(nodes, next(answers), strict=True)))
    assert drills.Site._await_equal_sleeps(SimpleNamespace(lab=lab), "one", "two") is release
