"""A mutant proves its verdicts and its `shows=` words. Other wording is only recorded."""

import ast
from dataclasses import replace

import pytest

from halab.grading.report import Chapter, Check, Report
from tests.mutants import MUTANTS, deciding, messages
from tests.mutants import __main__ as trial

CHECK = "01-environment/forwarding"


@pytest.fixture
def tried(monkeypatch, tmp_path):
    """Try a mutant whose check gives this verdict. Returns what is wrong, and the golden file."""
    golden = tmp_path / "no-forwarding.txt"
    golden.write_text("older words")
    monkeypatch.setattr(messages, "GOLDEN", tmp_path)

    def report(verdict):
        check = Check.model_construct(
            id=CHECK, verdict=verdict, message="It is off on pacemaker02."
        )
        return Report.model_construct(chapters=[Chapter.model_construct(checks=[check])])

    def run(verdict="failed", shows="", record=True):
        reports = [report(verdict), report("passed")]
        monkeypatch.setattr(trial, "graded", lambda *_, **__: reports.pop(0))
        monkeypatch.setattr(Report, "__str__", lambda one: one.chapters[0].checks[0].message)
        one = replace(
            MUTANTS["no-forwarding"],
            fails=frozenset([CHECK]),
            skips=frozenset(),
            shows=shows,
            apply=lambda lab: iter([None]),
        )
        found, _ = trial.try_mutant(None, one, [CHECK], record)
        return found, golden.read_text()

    return run


def test_other_wording_fails_no_mutant_and_is_recorded_on_request(tried):
    assert tried(record=False) == ([], "older words")
    assert tried(shows="is off") == ([], f"{CHECK}\nIt is off on NODE.\n")


@pytest.mark.parametrize("wrong", [{"verdict": "warning"}, {"shows": "ip_forward"}])
def test_another_verdict_or_missing_words_fail_it_and_leave_the_golden_file(tried, wrong):
    found, golden = tried(**wrong)
    assert found and golden == "older words"


@pytest.mark.parametrize(
    ("call", "counts"),
    [
        ("require(ok, expected=%s)", False),
        ("expect.require_soon(ask, command=%s)", False),
        ("Finding('It is off.', command=%s)", False),
        ("require(ok, says=%s)", False),
        ("def check():\n def why(): return %s\n require(ok, says=why)", False),
        ("def check():\n def why(): return %s\n require(why(), says=why)", True),
        ("require(%s, expected='on')", True),
        ("require_soon(ask, within=%s)", True),
        ("require(node.run(command=%s))", True),
        ("UNIT.format(command=%s)", True),
    ],
)
def test_only_the_wording_of_a_finding_is_left_out_of_the_code(call, counts):
    one, other = (ast.dump(deciding.without_wording(call % text)) for text in ("'a'", "f'{b}'"))
    assert (one != other) == counts


def test_every_mutant_that_fails_a_check_has_its_recorded_message():
    failing = [name for name, one in MUTANTS.items() if "failed" in one.expected.values()]
    assert failing
    assert [name for name in failing if not (messages.GOLDEN / f"{name}.txt").exists()] == []
