"""The answers that earlier releases have recorded get the fields that today's checks read."""

import json

import pytest

from halab.core.answers import RecordedAnswer
from halab.core.error_data import ErrorData
from halab.core.errors import DeadlinePassed
from halabctl.migrations import recorded_answers


def migrate(*question, **fields):
    line = json.dumps({"check": "08-incidents/first", "question": question, **fields})
    return RecordedAnswer.model_validate_json(recorded_answers.migrate(line + "\n"))


def test_an_old_and_a_new_timeout_both_name_their_command():
    old = {"kind": "DeadlinePassed", "expected": "node01: `echo `date`` did not end within 1.5 s"}
    new = ErrorData.from_error(DeadlinePassed.for_command("node01", "echo `date`", 1.5))
    for problem in (old, new.model_dump()):
        assert migrate(problem=problem).problem.error.command == ("node01", "echo `date`", 1.5)


@pytest.mark.parametrize(
    ("stored", "fields"),
    [
        ("solved", ["solved", ""]),
        ("the last check of this incident could not judge the repair: busy", ["open", "busy"]),
        (["abandoned", "busy"], ["abandoned", "busy"]),
    ],
)
def test_an_incident_has_a_state_and_a_reason(stored, fields):
    assert migrate("incident", "ban", "1", result=stored).result == fields


def test_the_answer_of_the_earlier_boot_program_is_found():
    answer = migrate("node01", "python3 -", recorded_answers.OLD_BOOT_PROGRAM, "", result="{}")
    assert answer.question == ["node01", "python3 -", recorded_answers.NEW_BOOT_PROGRAM, ""]
