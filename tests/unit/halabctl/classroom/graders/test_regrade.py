"""A class is graded again from its evidence."""

import io
import tarfile
from pathlib import Path

import nbformat
import pytest

from halab.core.errors import LabError
from halab.grading.report import Chapter, Check, Report
from halabctl.checker import runner
from halabctl.classroom.graders import credit, regrade
from halabctl.classroom.graders.required_exercises import find_required
from halabctl.classroom.job import Job, Outcome, Part
from tests.live.hand_ins import solved
from tests.unit.halabctl.classroom.facts import FACTS

ONE = "01-environment"


def report(verdict: str) -> Report:
    check = Check(id=f"{ONE}/bridge", title="x", verdict=verdict, points=verdict == "passed")
    return Report(schema=1, lab=FACTS, chapters=[Chapter(name=ONE, checks=[check])])


@pytest.fixture
def evidence(tmp_path: Path) -> Path:
    """What was kept of alice, who passed."""
    job = Job(student="alice", notebooks={ONE: "{}"})
    outcome = Outcome(student="alice", digest="old", report=report("passed"))
    files = {
        "job.json": job.model_dump_json(),
        "outcome.json": outcome.model_dump_json(by_alias=True),
        f"{ONE}.answers": "answers\n",
    }
    with tarfile.open(tmp_path / "evidence.tar.xz", "w:xz") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(f"./{name}")
            member.size = len(text)
            archive.addfile(member, io.BytesIO(text.encode()))
    return tmp_path / "evidence.tar.xz"


@pytest.fixture
def alice() -> Outcome:
    return Outcome(student="alice", digest="old", report=report("passed"))


def test_the_new_verdicts_replace_the_old_ones(
    evidence: Path, alice: Outcome, monkeypatch: pytest.MonkeyPatch
) -> None:
    def again(names: list[str], path: Path, kept: Path, *, more: Path | None) -> Report:
        assert (names, kept.read_text()) == ([ONE], "answers\n")
        assert more and (more / "test_01_more.py").read_text() == "x = 1"
        return report("failed")

    monkeypatch.setattr(runner, "regrade", again)
    job, new = regrade.regrade(alice, evidence, {"test_01_more.py": "x = 1"})
    assert new and new.digest == job.digest != "old"
    lines = regrade.describe_changed_verdicts({"alice": alice}, {"alice": new})
    assert lines == [f"alice: {ONE}/bridge: passed 1/0 -> failed 0/0"]


def test_a_check_that_needs_a_cluster_gives_no_outcome(
    evidence: Path, alice: Outcome, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runner, "regrade", lambda *_, **__: report("error"))
    job, new = regrade.regrade(alice, evidence, {})
    assert new is None and job.notebooks == {ONE: "{}"}


def test_damaged_evidence_is_named(evidence: Path, alice: Outcome) -> None:
    evidence.write_bytes(evidence.read_bytes()[:100])
    with pytest.raises(LabError, match="the evidence of alice cannot be read"):
        regrade.regrade(alice, evidence, {})


@pytest.mark.parametrize(("is_changed", "verdict"), [(0, "failed"), (1, "failed"), (1, "passed")])
def test_a_credit_holds_only_while_the_checks_stay_the_same(is_changed, verdict):
    def graded(verdict):
        points = 16 * (verdict == "passed")
        check = Check(id=f"{ONE}/names", title="x", verdict=verdict, points=points, max_points=16)
        return Report(schema=1, lab=FACTS, chapters=[Chapter(name=ONE, checks=[check])])

    job = Job(student="alice", notebooks={ONE: nbformat.writes(solved(ONE))})
    before, after = Outcome(student="alice", digest="", report=graded("failed")), graded(verdict)
    credit.judge_by_own_cluster(before.chapters[0], find_required(solved(ONE), ONE, job.variant))
    credit.add_credit(before.chapters[0], 16)
    before.parts = {ONE: Part(checks="other") if is_changed else job.make_part(ONE)}
    needs_no_lab = regrade._carry_over_credit(before, after, job)
    assert needs_no_lab == (not is_changed or verdict == "passed")
    assert before.chapters[0].credit > 0
    assert after.chapters[0].credit == (0 if is_changed else before.chapters[0].credit)
