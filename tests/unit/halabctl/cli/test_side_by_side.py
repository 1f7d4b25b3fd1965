"""A run in several labs: one folder and one report, and no lab stays. A script stands for halab."""

import json
import os
import signal
import sys
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from halab.core.timeouts import eventually
from halab.grading.report import Chapter, Report
from halab.host.lab_host import Host
from halabctl import chapter_choice
from halabctl.cli import side_by_side
from halabctl.run import other_labs
from halabctl.run.branching import Schedule, split

#: `halab run` and `halab down`. The file `ends-NN` says how a branch ends, if it does not pass.
HALAB = """
import json, os, pathlib, shutil, signal, sys
name = os.environ.get("HALAB_NAME", "halab")
lab = pathlib.Path(os.environ["HALAB_STATE"], name)
if sys.argv[1] == "down":
    shutil.rmtree(lab, ignore_errors=True)
    sys.exit()
options = dict(zip(sys.argv[2::2], sys.argv[3::2]))
chapter, folder = options["--from"], pathlib.Path(options["--results"])
(lab / "records").mkdir(parents=True, exist_ok=True)
seen = json.loads(options["--part"]) | {"lab": name, "release": os.environ.get("HALAB_RELEASE")}
seen["bridge_type"] = os.environ.get("HALAB_BRIDGE_TYPE")
pathlib.Path(f"began-{chapter[:2]}").write_text(json.dumps(seen))
print(json.dumps({"chapter": chapter, "done": 1, "cells": 2}))
print("02-corosync: passed", flush=True)
how = pathlib.Path(f"ends-{chapter[:2]}")
code = how.read_text() if how.exists() else "0"
if code == "never":
    signal.pause()
if code == "killed":
    signal.raise_signal(signal.SIGKILL)
(folder / f"{chapter}.ipynb").write_text(name)
check = {"id": "x", "title": "x", "verdict": "passed" if code == "0" else "failed"}
for path in (folder / "report.json", lab / "records/report.json"):
    report = json.loads((path if path.exists() else pathlib.Path("empty.json")).read_text())
    report["chapters"].append({"name": chapter, "checks": [check]})
    if name != "halab":  # a reset has run this chapter again
        report["chapters"].append({"name": "02-corosync", "checks": [check]})
    path.write_text(json.dumps(report))
print(f"{chapter}: {check['verdict']}")
sys.exit(int(code))
"""
LATER = chapter_choice.select_range("08", "13")


@pytest.fixture
def prepare(settings, about, tmp_path, monkeypatch):
    for module in (side_by_side, other_labs):
        monkeypatch.setattr(
            module, "build_python_command", lambda _, *argv: [sys.executable, "-c", HALAB, *argv]
        )
    monkeypatch.setattr(side_by_side, "as_owner", nullcontext)
    (tmp_path / "run").mkdir()

    def prepare(names=LATER, **other):
        users = settings.model_copy(update=other)
        schedule = Schedule(split(names, users), 3)
        run = side_by_side.SideBySide(Host(users), schedule, tmp_path / "run", None)
        run.report.save(tmp_path / "empty.json")
        return run

    return prepare


def labs(settings):
    return [path.name for path in settings.state.iterdir()]


def began(tmp_path):
    return {path.name[-2:]: json.loads(path.read_text()) for path in tmp_path.glob("began-*")}


def test_there_is_one_folder_one_report_and_one_progress(prepare, settings, tmp_path):
    run, lines, cells = prepare(), [], []
    run.on_cell = lambda chapter, done, of: cells.append(chapter)
    assert run.execute(lines.append) == 0
    files = sorted(path.name for path in run.folder.iterdir())
    assert files == [*(f"{name}.ipynb" for name in LATER), "report.json"]
    assert [one.name for one in Report.load(run.folder / "report.json").chapters] == LATER
    assert sorted(one.name for one in Report.load(settings.paths.report).chapters) == LATER
    assert sorted(cells) == LATER
    assert {"09-exam: passed", "  09-exam: 02-corosync: passed"} <= set(lines)
    parts = began(tmp_path)
    assert parts["13"]["lab"] == "halab" != parts["08"]["lab"] != parts["09"]["lab"]
    assert len({part["command"] for part in parts.values()}) == 1
    assert all(part["reset"] for part in parts.values())
    assert labs(settings) == ["halab"]


def test_the_first_branch_keeps_the_cluster_and_another_gets_its_settings(prepare, tmp_path):
    assert prepare(chapter_choice.select_range("11", "12"), release="bookworm").execute(print) == 0
    parts = began(tmp_path)
    assert (parts["11"]["lab"], parts["11"]["reset"]) == ("halab", False)
    assert (parts["12"]["release"], parts["12"]["beside"]) == ("trixie", "halab")


def test_a_branch_has_the_users_bridge_unless_it_demands_another(prepare, tmp_path):
    prepare(LATER[:3], bridge_type="openvswitch").execute(print)
    parts = began(tmp_path)
    assert (parts["08"]["bridge_type"], parts["10"]["bridge_type"]) == ("openvswitch", "linux")


def test_verdicts_of_another_lab_in_the_folder_do_not_become_this_labs(prepare):
    run = prepare(LATER[:2])
    other = run.report.lab.model_copy(update={"instance": "other"})
    Report(schema=1, lab=other, chapters=[Chapter(name="07-fencing")]).save(
        run.folder / "report.json"
    )
    run.execute(print)
    assert [one.name for one in run.report.chapters] == LATER[:2]


@pytest.mark.parametrize(
    ("engine", "limit", "count"), [("lxc", "max", 4), ("vm", "max", 1), ("lxc", "3000000000", 2)]
)
def test_virtual_machines_and_a_containers_limit_leave_room_for_fewer_labs(
    settings, tmp_path, monkeypatch, engine, limit, count
):
    (tmp_path / "limit").write_text(f"{limit}\n")
    monkeypatch.setattr(other_labs, "LIMITS", [tmp_path / "limit"])
    monkeypatch.setattr("psutil.virtual_memory", lambda: SimpleNamespace(available=6 * 10**9))
    monkeypatch.setattr("os.sched_getaffinity", lambda pid: range(8))
    assert other_labs.count_possible_labs(settings.model_copy(update={"engine": engine})) == count


@pytest.mark.parametrize(("how", "code"), [("1", 1), ("3", 3), ("killed", 3)])
def test_after_a_failure_no_lab_and_no_older_verdict_stays(prepare, settings, tmp_path, how, code):
    for number, ends in (("08", how), ("09", "2"), ("10", "2")):
        (tmp_path / f"ends-{number}").write_text(ends)
    run = prepare()
    earlier = [Chapter(name="07-fencing"), Chapter(name="13-membership")]
    run.report.model_copy(update={"chapters": earlier}).save(run.folder / "report.json")
    assert run.execute(print) == code
    assert (sorted(began(tmp_path)), labs(settings)) == (["08", "09", "10"], ["halab"])
    graded = [one.name[:2] for one in Report.load(run.folder / "report.json").chapters]
    assert graded == ["07", *["08"] * (how != "killed"), "09", "10"]


def test_ctrl_c_leaves_no_lab_and_keeps_the_verdicts_so_far(prepare, settings, tmp_path):
    for number in ("08", "10", "11"):
        (tmp_path / f"ends-{number}").write_text("never")

    def interrupt(chapter, done, cells):
        if chapter.startswith("11"):
            eventually(lambda: len(run._running) == 3, within=30)
            os.kill(os.getpid(), signal.SIGINT)

    run = prepare()
    run.on_cell = interrupt
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            run.execute(print)
    finally:
        signal.signal(signal.SIGINT, before)
    assert labs(settings) == ["halab"]
    assert [one.name for one in Report.load(run.folder / "report.json").chapters] == ["09-exam"]
    assert all(part.process.returncode == -signal.SIGTERM for part in run._running)


def test_the_lab_of_a_run_that_was_killed_goes_with_the_next_run(prepare, settings):
    for name in ("branch-08-pid9999999", "branch-08"):
        (settings.state / name).mkdir()
    prepare(LATER[:2]).execute(print)
    assert sorted(labs(settings)) == ["branch-08", "halab"]
