"""Our sentence below a tool's refusal of a repeat."""

from unittest.mock import Mock

import pytest

from halab.core.command import Result
from halab.core.errors import CommandFailed
from halab.desk import _cell_output, _repeats

ACTIVE = "error: Domain is already active"


def fail(output):
    results = {"host": Result("host", "", 1, output, "")}
    _cell_output.show_all(Mock(nodes=()), results, False, "", named=False)


@pytest.mark.parametrize(
    ("output", "explained"),
    [
        (ACTIVE, True),
        ("error: Requested operation is not valid: domain is not running", True),
        ("ERROR: object likes does not exist", True),
        ("crm_resource: Error performing operation: No such object", True),
        ("crm_shadow: Could not access shadow instance 'plan': No such file or directory", True),
        ("bash: line 2: crm: command not found", False),
        ("cat: /etc/x: No such file or directory", False),
    ],
)
def test_the_tools_own_error_stays(capsys, output, explained):
    with pytest.raises(CommandFailed) as raised:
        fail(output)
    assert (_repeats.REPEAT_ADVICE in str(raised.value)) == explained
    assert output in capsys.readouterr().out


def test_an_answer_gets_the_sentence_only_after_it_has_worked(monkeypatch):
    def fix():
        with (
            pytest.raises(CommandFailed) as raised,
            _repeats.explain_only_real_repeat("virsh start one"),
        ):
            fail(ACTIVE)
        return raised.value.fix

    monkeypatch.setattr(_repeats, "_successful_answers", set())
    assert [fix(), fix()] == ["", ""]
    with _repeats.explain_only_real_repeat("virsh start one"):
        pass
    assert [fix(), fix()] == [_repeats.REPEAT_ADVICE] * 2
