"""A verdict says each thing once, and in words: the rules, and all recorded messages under them."""

import re
from dataclasses import dataclass
from typing import NamedTuple

import pytest

from halab.cluster import pacemaker
from halab.core.error_data import ErrorData
from halab.core.errors import DeadlinePassed, StudentError
from halab.grading import verdict_prose
from halab.grading._repetitions import condense
from halab.grading.expect import Mismatch, describe, require
from halab.grading.verdict_parts import Evidence, Parts, Row
from halabctl.checker import verdict as check_verdict

PYTHON = re.compile(r"(?<![\w\]])(\(\)|\[\]|\{\}|[\[({]'|\w+\(\w+=|(None(?! of)|True|False)\b)")
ERROR = "Failed to access httpd status page"


@pytest.mark.parametrize(
    ("command", "only_looks"),
    [
        ("crm_mon -1", True),
        ("journalctl -u corosync", True),
        ("pkill -KILL corosync", False),
        ("fence_xvm -o off -H pacemaker01", False),
        ("systemctl stop pacemaker", False),
    ],
)
def test_only_commands_that_look_are_an_invitation(command, only_looks):
    verdict = verdict_prose.make_verdict(Parts(command=command))
    assert (verdict.command, verdict.label == "See for yourself") == (command, only_looks)


class Pair(NamedTuple):
    dc: str | None
    ready: tuple


@dataclass
class State:
    has_quorum: bool


@pytest.mark.parametrize("value", [(), [None], {"a": {"b": (True,)}}, Pair(None, ()), State(False)])
def test_no_error_and_no_check_shows_a_python_value(value):
    wait, error = DeadlinePassed("it runs within 3 s", value), StudentError("a", value)
    texts = str(wait), *wait._render_traceback_(), error.one_line, ErrorData.from_error(error).seen
    assert not PYTHON.search(" ".join([*texts, describe(value)]))


def test_a_wait_in_vain_is_one_sentence():
    (said,) = DeadlinePassed.for_wait("Web runs on every node", 30, ())._render_traceback_()
    assert said == "We waited 30 s in vain for this: Web runs on every node."


@pytest.mark.parametrize(
    ("value", "words"),
    [
        (False, "no"),
        (None, "nothing"),
        (["a", "b"], "a, b"),
        ({"a": [True]}, "a: yes"),
        ({("a", "b"): {}}, "a, b: nothing"),
        ({"a": None}.values(), "nothing"),
    ],
)
def test_require_puts_any_value_into_words(value, words):
    with pytest.raises(Mismatch) as raised:
        require(False, expected=True, observed=value, command="ls")
    message = verdict_prose.as_message(check_verdict.make_parts(raised.value, "failed", ""))
    assert message == str(raised.value) == f"expected: yes\nobserved: {words}\nshown by: ls"


@pytest.mark.parametrize("text", ["[::]:80 (98)", "set stonith-enabled to True", "['a']"])
def test_the_words_of_a_check_stay_as_they_are(text):
    assert condense(Parts(sentence=text, expected="a")).sentence == text


def test_an_error_is_quoted_once():
    parts = Parts(
        sentence=f"Web fails: `{ERROR}`.",
        expected="it runs",
        observed=[Row(of=f"node0{n}", text=f"node0{n} says: {ERROR}.") for n in (1, 2)],
        evidence=[
            Evidence(title="It has failed:", lines=[f"result: {ERROR}.", "curl: (7) refused"]),
            Evidence(title="It has logged:", lines=["curl: (7) refused"]),
        ],
    )
    message = verdict_prose.as_message(parts)
    assert (message.count(ERROR), message.count("curl"), message.count("evidence")) == (1, 1, 1)
    assert "observed: node01 and node02: the node says: as quoted above" in message


def test_a_failure_on_several_nodes_is_named_once():
    results = {"node01": "failed", "node02": "failed", "node03": "failed twice"}
    failures = [pacemaker.Failure("A", node, result) for node, result in results.items()]
    shown = describe(pacemaker.merge_failures(failures))
    assert shown == "A on node01 and node02: failed, A on node03: failed twice"


def test_apache_names_each_error_once():
    error = "(98)Address already in use: AH00072: could not bind to"
    parts = Parts(sentence=f'"{error} [::]:80 {error} 0.0.0.0:80 AH00015: no logs".', expected="a")
    assert condense(parts).sentence == f'"{error} [::]:80 AH00015: no logs".'
