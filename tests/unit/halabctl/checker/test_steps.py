"""Steps on their way from a check to whoever waits for it."""

import io
import json
import random
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from halab.core import progress_events
from halab.core.progress_events import Step
from halab.host.broker import read_answer
from halabctl.checker import runner

Write = Callable[..., Path]

CHECKS = '''
from halab.core import progress_events

def test_crash():
    """A crash is survived"""
    progress_events.report_step("crashing {node}")

def test_quorum():
    """All have quorum"""
    assert False
'''
SERVICE = """
from halab.core import progress_events
from halabctl.checker import service

def work():
    progress_events.report_step("crashing pacemaker01")
    progress_events.publish(progress_events.Step("verdict", "failed: the cause", of_check=True))
    return "done"

service.serve(lambda: service.make_answer(work), {options})
"""


@pytest.fixture
def heard() -> Iterator[list[Step]]:
    steps: list[Step] = []
    with progress_events.listening(steps.append):
        yield steps


def test_steps_and_verdicts_come_in_order(write: Write, path: Path, heard: list[Step]) -> None:
    write(CHECKS.format(node="pacemaker01"))
    report = runner.run(["02-corosync"], path)
    assert heard == [
        Step("now", "checking: A crash is survived", True),
        Step("step", "crashing pacemaker01", True),
        Step("verdict", "✔ passed: A crash is survived", True),
        Step("now", "checking: All have quorum", True),
        Step("verdict", "✘ failed: All have quorum", True),
    ]
    assert [check.verdict for check in report.chapters[0].checks] == ["passed", "failed"]
    assert "crashing" not in path.read_text()


def test_held_back_check_tells_no_more_than_the_report(
    write: Write, path: Path, heard: list[Step], tmp_path: Path
) -> None:
    write("def test_it(): assert __name__\n")
    more = tmp_path / "held"
    more.mkdir()
    (more / "test_02_more.py").write_text(CHECKS.format(node="a secret"))
    runner.run(["02-corosync"], path, more=more)
    assert {step.kind for step in heard} == {"now", "verdict"}
    assert Step("verdict", "✘ failed: All have quorum", True) in heard


@pytest.mark.parametrize(
    ("options", "kinds"), [("", ["step"]), ("of_checks=True", ["step", "verdict"])]
)
def test_service_relays_steps_of_checks_only_if_asked(
    options: str, kinds: list[str], heard: list[Step]
) -> None:
    argv = [sys.executable, "-c", SERVICE.format(options=options)]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as service:
        assert service.stdout
        assert read_answer(service.stdout, "incident") == "done"
        service.wait()
    assert [step.kind for step in heard] == kinds


def test_any_text_arrives_and_half_a_line_is_dropped(heard: list[Step]) -> None:
    chance = random.Random(1)
    texts = ["".join(chance.choices('a"\\\n\u2028✔{}\udcff', k=9)) for _ in range(200)]
    lines = io.StringIO()
    for text in texts:
        progress_events.make_line_writer(lines)(Step("step", text))
    sent = lines.getvalue() + json.dumps({"result": 1}) + "\n"
    assert read_answer(io.BytesIO(sent.encode()), "check") == 1
    progress_events.publish_line(sent[:15])
    assert [step.text for step in heard] == texts
