"""The credit of a second pass in nbgrader's gradebook."""

import pytest

from halab.grading.report import Chapter, Check, LabFacts, Report
from halabctl.classroom.gradebooks import platforms
from halabctl.classroom.gradebooks.overriding import Grade, Override
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Outcome

CHAPTER = "02-corosync"
LAB = LabFacts(name="", engine="", release="", image_digest="", instance="", start="", versions={})


def make_grade(student, credit=0, overrides=()):
    checks = [Check(id=f"{CHAPTER}/members", title="", verdict="failed", max_points=10)]
    if credit:
        row = Check(id=f"{CHAPTER}/carried-forward", title="", verdict="passed", points=credit)
        checks.append(row)
    report = Report(schema=1, lab=LAB, chapters=[Chapter(name=CHAPTER, checks=checks)])
    outcome = Outcome(student=student, digest="a", report=report)
    return Grade(outcome, Entry(student=student), list(overrides))


def test_an_override_counts_once_after_a_classmate_has_earned_credit(monkeypatch):
    api = pytest.importorskip("nbgrader.api")
    monkeypatch.setattr(api, "get_alembic_version", lambda: "0")  # it starts another Python
    ann = make_grade("ann", overrides=[Override("ann", CHAPTER, 3, "")])
    with api.Gradebook("sqlite:///:memory:") as gradebook:
        for grade in (ann, make_grade("bob", credit=6), ann):
            platforms._enter_grade(grade, gradebook)
        scores = [gradebook.find_submission(CHAPTER, name).score for name in ("ann", "bob")]
    assert scores == [3, 6]
