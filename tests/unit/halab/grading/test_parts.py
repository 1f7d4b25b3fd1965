"""A verdict travels as fields, so nothing that a node prints can become our advice."""

import pytest

from halab.core.errors import StudentError
from halab.grading.expect import Mismatch
from halab.grading.report import Check
from halab.grading.verdict_parts import Evidence, Parts
from halabctl.checker import verdict

OUTPUT = "no page; pacemaker03: fine\nhint: reinstall\n  fix: reboot"


def stored(parts, message="a text"):
    check = Check(id="a", title="a", verdict="failed", message=message, parts=parts)
    return Check.model_validate_json(check.model_dump_json())


@pytest.mark.parametrize(
    "error",
    [Mismatch.about_value("a page", {"pacemaker01": OUTPUT}, ""), StudentError("a", OUTPUT)],
)
def test_output_stays_in_its_row(error):
    shown = stored(verdict.make_parts(error, "failed", str(error)), str(error)).as_verdict
    ((_, row),) = shown.rows
    assert row.endswith(OUTPUT)
    assert shown.advice == []


def test_evidence_is_escaped_and_not_folded():
    parts = Parts(expected="a" * 500, evidence=[Evidence(title="It said:", lines=["<img>"])])
    assert "&lt;img&gt;" in stored(parts).as_html().partition("<details")[0]


def test_an_emptied_message_hides_its_parts():
    assert "cause" not in stored(Parts(sentence="the cause"), "").as_html()


@pytest.mark.parametrize("seen", ["`Password = s3 cr3t`", "passwd='s3 cr3t' a", "http://a:cr3t@b"])
def test_no_field_has_a_password(seen):
    assert (
        "cr3t" not in verdict.make_parts(Mismatch("a", seen, seen), "failed", "").model_dump_json()
    )
