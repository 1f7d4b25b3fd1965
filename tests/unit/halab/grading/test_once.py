"""A verdict says each thing once, and in words: the rules, and all recorded messages under them."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import pytest

from halab.core.errors import DeadlinePassed, StudentError
from halab.core.problem import Problem
from halab.grading import _prose
from halab.grading._once import QUOTE, condensed
from halab.grading._parts import Evidence, Parts, Row
from halab.grading.expect import describe

GOLDEN = Path(__file__).parents[3] / "mutants" / "golden"
PYTHON = re.compile(r"(?<![\w\]])(\(\)|\[\]|\{\}|[\[({]'|\w+\(\w+=|(None(?! of)|True|False)\b)")
ERROR = "Failed to access httpd status page"


def recorded():
    """Each recorded message. Its rows are about different nodes, whose names the file has lost."""
    for path in sorted(GOLDEN.glob("*.txt")):
        for message in path.read_text().split("\n\n"):
            numbers = iter(range(1, 100))
            text = message.partition("\n")[2].replace("NODE", "pacemaker00")
            start = r"(?m)(?:(?<=^observed: )|(?<=; ))pacemaker00(?=: )"
            text = re.sub(start, lambda _, own=numbers: f"pacemaker{next(own):02d}", text)
            yield path.stem, _prose.parse(text)


def test_no_recorded_verdict_repeats_a_row_or_shows_a_python_value():
    verdicts = list(recorded())
    assert len(verdicts) > 500
    for name, verdict in verdicts:
        rows = [row for mark, row in verdict.rows if mark != "✔"]
        answers = [found[2] for row in rows if (found := _prose.OF_NODE.fullmatch(row))]
        # A placeholder makes different answers look the same.
        answers = [one for one in answers if not re.search("pacemaker00|DIGEST", one)]
        assert len(set(answers)) == len(answers), name
        for text in (verdict.sentence, verdict.expected, *verdict.advice, *rows):
            assert not PYTHON.search(QUOTE.sub("x", text)), (name, text)


def test_only_commands_that_look_are_an_invitation():
    looks = {verdict.command: verdict.label == "See for yourself" for _, verdict in recorded()}
    breaking = {command.split()[0] for command, only_looks in looks.items() if not only_looks}
    assert {"pkill", "killall", "fuser", "halab", "fence_xvm", "systemctl"} <= breaking
    for command, only_looks in looks.items():
        if re.match("crm_|crm configure|cat |grep |ls |journalctl|corosync", command):
            assert only_looks, command


class Pair(NamedTuple):
    dc: str | None
    ready: tuple


@dataclass
class State:
    has_quorum: bool


@pytest.mark.parametrize("value", [(), [None], {"a": {"b": (True,)}}, Pair(None, ()), State(False)])
def test_no_error_and_no_check_shows_a_python_value(value):
    wait, error = DeadlinePassed("it runs within 3 s", value), StudentError("a", value)
    printed = condensed(Parts(sentence=f"It is {[None, ()]}.", expected="a")).sentence
    texts = str(wait), *wait._render_traceback_(), error.one_line, Problem.of(error).seen
    assert not PYTHON.search(" ".join([*texts, describe(value), printed]))


def test_a_wait_in_vain_is_one_sentence():
    (said,) = DeadlinePassed("Web runs on every node within 30 s", ())._render_traceback_()
    assert said == "We waited 30 s in vain for this: Web runs on every node."


@pytest.mark.parametrize("text", ["[::]:80 (98)", "`['a']`", "None of them", "a=True", '{"a": 1}'])
def test_what_only_resembles_python_stays(text):
    assert condensed(Parts(sentence=text, expected="a")).sentence == text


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
    message = _prose.as_message(parts)
    assert (message.count(ERROR), message.count("curl"), message.count("evidence")) == (1, 1, 1)
    assert "observed: node01 and node02: the node says: as quoted above" in message


def test_a_failure_on_several_nodes_is_named_once():
    row = Row(text="A on node01: failed, A on node02: failed, A on node03: failed twice")
    (shown,) = condensed(Parts(observed=[row])).observed
    assert shown.text == "A on node01 and node02: failed, A on node03: failed twice"


def test_apache_names_each_error_once():
    error = "(98)Address already in use: AH00072: could not bind to"
    parts = Parts(sentence=f'"{error} [::]:80 {error} 0.0.0.0:80 AH00015: no logs".', expected="a")
    assert condensed(parts).sentence == f'"{error} [::]:80 AH00015: no logs".'
