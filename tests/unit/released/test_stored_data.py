"""What 0.1 and 0.2 stored opens whole. tests/live/test_released.py has what needs a lab."""

import json

import nbformat
import pytest

from halab.core.settings import load
from halab.course import chapters
from halab.course.variant import Variant
from halab.grading.report import Report
from halabctl.classroom.hand_ins import copies, search
from halabctl.classroom.hand_ins.copies import make_copy
from halabctl.classroom.records import term_results
from halabctl.classroom.records.results import Results
from halabctl.editions import student_edition, work_copies
from halabctl.jupyter.jupyterlab import WELCOME, fill_student_folder
from tests.jobs import job_of
from tests.released import DATA, unpack, without_our_lines

BASE = "http://127.0.0.1:8888"


def cells(path):
    return nbformat.v4.reads(path.read_text()).cells


@pytest.mark.parametrize("release", ["0.1", "0.2", "797b6cf", "3b76499"])
def test_the_first_chapter_keeps_every_answer_in_an_update(release, tmp_path):
    path = unpack(f"work-{release}", tmp_path) / "01-environment.ipynb"
    answers = [c.source for c in cells(path) if c.metadata.get("nbgrader", {}).get("solution")]
    work_copies.provide(tmp_path, path.stem, "pacemaker", "student")
    assert nbformat.read(path, 4).metadata.halab.version == student_edition.SERIES
    now = "\n".join(cell.source for cell in cells(path))
    assert answers and "A note of my own." in now
    assert all(without_our_lines(text) in now for text in answers)


@pytest.mark.lengthy
@pytest.mark.parametrize("release", ["0.1", "0.2"])
def test_work_keeps_every_answer_and_gets_the_present_text(release, settings, tmp_path):
    work, before = (unpack(f"work-{release}", tmp_path / name) for name in ("work", "before"))
    fill_student_folder(settings, work, BASE, "student")
    # Answers in Python stay in their chapter, beside the new one.
    copies_before = {path.name: path.read_bytes() for path in sorted(before.glob("0*.ipynb"))}
    stayed = [name[:2] for name, old in copies_before.items() if (work / name).read_bytes() == old]
    offered = sorted(path.name[:2] for path in work.glob("*-new.ipynb"))
    assert stayed == offered == ["02", "06", "07"]
    for old in sorted(before.glob("*.ipynb")):
        now = "\n".join(cell.source for cell in cells(work / old.name))
        answers = [c.source for c in cells(old) if c.metadata.get("nbgrader", {}).get("solution")]
        assert answers and all(text in now for text in [*answers, "A note of my own."])
        newest = work / f"{old.stem}-new.ipynb"
        texts = {cell.source for cell in cells(newest if newest.exists() else work / old.name)}
        for cell in student_edition.make_student_chapter(
            student_edition.read(old.stem), old.stem
        ).cells:
            assert cell.source in texts or chapters.MISSING in cell.source
    welcome = (work / WELCOME).read_text()
    for kept in work.glob(f"{release}/*.ipynb"):
        assert kept.read_bytes() == (before / kept.name).read_bytes()
        assert f"`{release}/{kept.name}`" in welcome
    updated = {path: path.read_bytes() for path in work.rglob("*.ipynb")}
    fill_student_folder(settings, work, BASE, "student")
    assert {path: path.read_bytes() for path in work.rglob("*.ipynb")} == updated


@pytest.mark.parametrize("release", ["0.1", "0.2"])
def test_an_old_hand_in_runs_its_answers_or_gets_no_grade(tmp_path, release):
    for path in unpack(f"work-{release}", tmp_path).glob("0*.ipynb"):
        copy = make_copy(path.read_bytes())
        assert copy.chapter == path.stem
        assert copy.withheld.endswith("halab 0.7.0 can grade it") == (
            path.name[:2] in ("02", "06", "07")
        )
        answers = [c.source for c in cells(path) if c.metadata.get("nbgrader", {}).get("solution")]
        assert all(without_our_lines(text) in "\n".join(copy.code_texts) for text in answers)


def settings_in(name, tmp_path):
    (tmp_path / "halab.toml").write_bytes((DATA / name).read_bytes())
    (tmp_path / "halab.toml").chmod(0o600)
    return load()


def test_the_settings_of_0_1(tmp_path):
    found = settings_in("halab-0.1.toml", tmp_path)
    assert [str(node.address) for node in found.identities] == [f"10.1.2.1{k}" for k in (1, 2, 3)]
    assert found.machines[2].power.startswith("fence_ipmilan --ip 10.1.3.13")


def test_the_settings_of_an_edition_are_still_those_of_its_student(tmp_path):
    found = settings_in("halab-0.2.toml", tmp_path)
    assert (found.node_name, found.token_timeout) == ("hadar", 1100)
    assert (DATA / "halab-0.2.toml").read_text() == Variant.for_student("ada").toml


def test_a_report_of_0_1_keeps_every_field():
    before = json.loads((DATA / "report-0.1.json").read_text())
    now = Report.load(DATA / "report-0.1.json").model_dump(mode="json", by_alias=True)
    assert now["lab"] == before["lab"]
    for old, new in zip(before["chapters"][0]["checks"], now["chapters"][0]["checks"], strict=True):
        assert old.items() <= new.items()


def test_a_hand_in_and_its_results_of_0_2(tmp_path):
    unpack("class-0.2", tmp_path)
    (ada,) = search.find_hand_ins([tmp_path / "hand-ins"])
    prepared = job_of(ada, ["01-environment"])
    assert prepared.variant == Variant.for_student("ada")
    assert "masquerade" in prepared.notebooks["01-environment"]
    assert chapters.MISSING not in prepared.notebooks["01-environment"]
    assert Results(tmp_path / "results").outcomes["ada"].points == 16


def test_a_notebook_that_only_results_of_0_2_have_can_be_graded_again(tmp_path):
    evidence = unpack("class-0.2", tmp_path) / "results/students/ada/evidence.tar.xz"
    job = term_results.read_stored_job(term_results.unpack_evidence(evidence))
    copy = copies.make_copy_from_results(
        job.notebooks["01-environment"], "01-environment", job.variant
    )
    assert not copy.withheld
    assert any("nft delete table ip halab 2>" in text for text in copy.code_texts)
