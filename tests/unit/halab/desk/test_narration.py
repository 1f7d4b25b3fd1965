"""How steps and timelines look in a terminal, and when they are left out."""

import pytest
from pydantic import TypeAdapter

from halab.core import progress_events
from halab.desk.narration import format_timeline, narrate
from halab.drills.history import History, Sample


def failover(gap: int) -> History:
    nodes = ["pacemaker01"] * 5 + [None] * gap + ["pacemaker02"] * 5
    samples = [Sample(at, at + 0.1, node) for at, node in enumerate(nodes)]
    return History(samples, marks=[(4.5, "crashing pacemaker01"), (len(nodes) - 1, "power on")])


@pytest.fixture(autouse=True)
def terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("JPY_PARENT_PID", "HALAB_DESK", "HALAB_REPORT"):
        monkeypatch.delenv(name, raising=False)


def test_steps_go_to_stderr_and_end_with_the_worst_outage(capsys: pytest.CaptureFixture) -> None:
    with narrate():
        progress_events.report_step("crashing pacemaker01")
        assert capsys.readouterr() == ("", "   0 s  crashing pacemaker01\n")
        for gap in (2, 6, 3):
            text = TypeAdapter(History).dump_json(failover(gap)).decode()
            progress_events.publish(progress_events.Step("timeline", text))
    out, err = capsys.readouterr()
    assert not out
    assert err.endswith("The longest time without a page was 7.0 s.\n")
    assert not progress_events.listeners


@pytest.mark.parametrize(
    ("variables", "shown"),
    [([], False), (["HALAB_DESK"], True), (["HALAB_DESK", "HALAB_REPORT"], False)],
)
def test_command_of_a_kernel_shows_steps_only_to_a_person(
    variables: list[str],
    shown: bool,
    capsys: pytest.CaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for name in ["JPY_PARENT_PID", *variables]:
        monkeypatch.setenv(name, "1")
    with narrate():
        progress_events.report_step("booting the nodes")
    assert ("booting" in capsys.readouterr().err) is shown


@pytest.mark.parametrize("width", [50, 80, 200])
def test_timeline_fits_the_terminal(width: int) -> None:
    lines = format_timeline(failover(6), width).splitlines()
    assert max(map(len, lines)) < width
    first, second, gone = lines[:3]
    assert first.rindex("█") == gone.index("x") < gone.rindex("x") == second.index("█")
