"""What commit 3b76499 (0.4.0) stored opens whole. Its stopped lab is in tests/live."""

import json
import zipfile

import nbformat
import pytest

from halab.course import chapters
from halab.grading.report import Report
from halabctl.checker import runner
from halabctl.classroom.graders import pool
from halabctl.classroom.hand_ins import search
from halabctl.classroom.records.results import Results
from halabctl.cli import class_commands
from halabctl.editions import student_edition
from halabctl.jupyter.jupyterlab import fill_student_folder
from tests.jobs import job_of
from tests.released import unpack, without_our_lines
from tests.unit.halabctl.cli.invoke import halab
from tests.unit.released.test_stored_by_797b6cf import (
    BASE,
    answers,
    carried,
    notebooks,
    sources,
    table,
)


@pytest.mark.lengthy
def test_work_keeps_every_answer_and_note_in_an_update(settings, tmp_path):
    work = unpack("work-3b76499", tmp_path / "work")
    solved = {path: path.read_bytes() for path in work.glob("0[1-7]-*.ipynb")}
    assert sum(len(answers(json.loads(old))) for old in solved.values()) == 70
    fill_student_folder(settings, work, BASE, "student")
    after = notebooks(work)
    for path, old in solved.items():
        assert old in after.values(), path.name
        own, now = [*carried(old, path), "A note of my own."], "\n".join(sources(path))
        own = [without_our_lines(text) for text in own]
        assert [text for text in own if text not in now] == [], path.name
        blank = [c for c in nbformat.read(path, 4).cells if chapters.MISSING in c.source]
        assert [c.id for c in blank if c.metadata.halab.get("kind") != "practice"] == []
    for chapter in chapters.names():
        updated = nbformat.read(work / f"{chapter}.ipynb", 4)
        assert updated.metadata.halab.version == student_edition.SERIES
    fill_student_folder(settings, work, BASE, "student")
    assert notebooks(work) == after


def test_every_answer_in_a_zip_of_halab_submit_is_graded(tmp_path):
    path = tmp_path / "ada.zip"
    with zipfile.ZipFile(unpack("class-3b76499", tmp_path) / "week2.zip") as download:
        path.write_bytes(download.read("Ada North_21_assignsubmission_file/ada.zip"))
    (ada,) = search.find_hand_ins([path])
    names = ["01-environment", "02-corosync"]
    prepared = job_of(ada, names)
    assert prepared.student == "ada"
    with zipfile.ZipFile(path) as archive:
        for name in names:
            own = answers(json.loads(archive.read(f"{name}.ipynb")))
            graded = [cell.source for cell in nbformat.reads(prepared.notebooks[name], 4).cells]
            assert own and set(own) <= set(graded)


def test_results_keep_their_verdicts_their_table_and_their_override(tmp_path, monkeypatch):
    """`--regrade` reads every record and all evidence, and writes the tables again."""

    def same_verdicts(chapters, report, answers, more):
        assert answers.read_text()
        asked.extend(chapters)
        return Report.load(report)

    asked = []
    monkeypatch.setattr(runner, "regrade", same_verdicts)
    monkeypatch.setattr(class_commands, "become_root", lambda: None)
    monkeypatch.setattr(pool, "grade", None)  # no lab may start
    out = unpack("class-3b76499", tmp_path) / "results"
    before, overrides = table(out / "class.csv"), (out / "overrides.csv").read_bytes()
    verdicts = {name: one.report for name, one in Results(out).outcomes.items()}
    (out / "class.csv").unlink()
    done = halab("grade", "--regrade", "--out", "results")
    assert done.exit_code == 0, done.output
    assert sorted(asked) == ["01-environment"] * 2 + ["02-corosync"] * 2
    assert {name: one.report for name, one in Results(out).outcomes.items()} == verdicts
    now = table(out / "class.csv")
    assert [row["points"] for row in now.values()] == ["40", "36"]
    for name, row in before.items():
        assert row.items() <= now[name].items()
    assert (out / "overrides.csv").read_bytes() == overrides
