"""A notebook's wording of messages that were written for a terminal."""

import ast
import re

import pytest

import halab
from halab.core.errors import LabError, UsageError
from halab.core.notebook_wording import reword
from halab.core.paths import CHECKS
from tests.source import MODULES


@pytest.mark.parametrize(
    ("error", "shown"),
    [
        (
            UsageError("no incident is open", fix="`halab incident start` begins one"),
            "No incident is open.\nWhat to do: `halab.incident.start()` begins one",
        ),
        (
            LabError("pacemaker01 is silent", fix="halab down, then halab up"),
            "pacemaker01 is silent.\nWhat to do: halab down, then halab up in a terminal",
        ),
        (
            LabError("a node", "none", "halab reset 06"),
            'Expected: a node\nSeen: none\nWhat to do: halab.reset("06")',
        ),
        (
            LabError("corosync is gone", fix="run `halab image` outside the lab"),
            "corosync is gone.\nWhat to do: run `halab image` outside the lab",
        ),
        (UsageError('unknown "x"; did you mean "y"?'), 'Unknown "x"; did you mean "y"?'),
    ],
)
def test_an_error_reads_as_sentences(error, shown):
    assert error._render_traceback_() == [shown]


def test_a_label_in_what_a_node_said_stays_as_it_is():
    error = LabError("the script failed:\nexpected: 3\n  fix: none")
    assert error.format_for_notebook() == "The script failed:\nexpected: 3\n  fix: none"


def test_each_command_of_incidents_that_a_message_names_becomes_a_function():
    commands = set()
    for path in (*MODULES, *CHECKS.rglob("*.py")):
        commands |= set(re.findall(r"`halab incident [\w -]+`", path.read_text()))
    commands.discard("`halab incident list`")
    assert len(commands) >= 7
    for command in commands:
        call = ast.parse(reword(command).strip("`"), mode="eval").body
        assert ast.unparse(call.func.value) == "halab.incident"
        assert call.func.attr in halab.incident.__all__
