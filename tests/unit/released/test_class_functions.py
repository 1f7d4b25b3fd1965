"""The functions with which a program could grade a class in 0.4."""

from halab.classes import _entries, _term, hand_ins, job
from halab.classes._class_record import ClassRecord
from halab.classes.results import Results
from halab.cli import _jobs, _preview
from tests.downloads import ONE, TWO
from tests.unit.halabctl.classroom.records import test_term_results

term = test_term_results.term


def test_a_program_plans_and_repeats_jobs(term, capsys):
    term.week("01", ada={ONE: 16})
    path = term.folder / term.download(ada={ONE: 16, TWO: 3})
    planned, kept = _entries.plan(hand_ins.find([path], None), None, [ONE, TWO]), Results(term.out)
    _preview.show(planned=planned, as_json=False)
    assert "hand-ins: 1" in capsys.readouterr().out
    (new,), failed = _jobs.plan(planned, kept, print, regrade=False, again=False)
    outcome, evidence = kept.known()["ada"], _term.unpacked(kept.evidence("ada"))
    assert ([*new.notebooks], failed) == ([TWO], 0) and not _term.is_graded(new, TWO, outcome)
    (again,) = _term.repeated(_term.stored_job(evidence), outcome, [ONE], job._empty({}))
    assert _term.is_graded(again, ONE, outcome)
    assert _term.upgraded(outcome.model_copy(update={"parts": {}}), None, evidence).parts[ONE].work


def test_the_record_says_why_an_attempt_does_not_count():
    record = ClassRecord()
    said = [record.refusal("ada", ONE, job._Attempt(work=work), graded=False) for work in "xyx"]
    assert said[:2] == ["", ""] and "is an earlier attempt" in said[2]
