import json
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from halab.cluster import journal
from halab.cluster.clock import ClockStepped
from halab.cluster.journal import Event, parse_journal
from halab.core.errors import StudentError, Unreachable

Read = Callable[[str], str]


def entry(program: str, message: object, at: int = 5_000_000) -> str:
    return json.dumps(
        {"SYSLOG_IDENTIFIER": program, "MESSAGE": message, "__REALTIME_TIMESTAMP": str(at)}
    )


def test_a_survivors_journal_shows_a_power_cut_in_order(captured: Read) -> None:
    found = parse_journal(captured("journal-power-cut.jsonl"), "pacemaker01")
    assert [str(event) for event in found] == [
        "token lost",
        "membership Members left: 2",
        "starting ClusterIP",
        "started ClusterIP",
        "starting WebSite",
        "started WebSite",
    ]
    assert found == sorted(found)
    token, consensus = found[0].at, found[1].at - found[0].at
    assert 1.9 < consensus < 2.2
    assert token > 1_700_000_000


def test_event_times_are_relative_to_the_offset(captured: Read) -> None:
    text = captured("journal-power-cut.jsonl")
    first = parse_journal(text, "a")[0].at
    assert parse_journal(text, "a", first)[0].at == 0


@pytest.mark.parametrize(
    ("program", "message", "event"),
    [
        (
            "corosync",
            "  [TOTEM ] A new membership (1.a) was formed. Members left: 3",
            "membership Members left: 3",
        ),
        ("corosync", "  [TOTEM ] A new membership (1.a) was formed. Members", "membership Members"),
        (
            "corosync",
            (
                "  [QUORUM] This node is within the non-primary component and will NOT "
                "provide any services."
            ),
            "quorum lost",
        ),
        (
            "pacemaker-schedulerd",
            " warning: Calculated transition 7 (with warnings), saving inputs in /x.bz2",
            "transition 7",
        ),
        (
            "pacemaker-controld",
            " notice: Result of stop operation for WebSite on pacemaker01: ok",
            "stopped WebSite",
        ),
        (
            "pacemaker-controld",
            " notice: Result of start operation for WebSite on pacemaker01: OK",
            "started WebSite",
        ),
        (
            "pacemaker-controld",
            " error: Result of start operation for WebSite on pacemaker01: Error",
            "failed WebSite",
        ),
    ],
)
def test_each_kind_of_event_is_known_by_its_text(program: str, message: str, event: str) -> None:
    assert [str(e) for e in parse_journal(entry(program, message), "n")] == [event]


def test_the_same_text_of_another_program_is_no_event() -> None:
    assert (
        parse_journal(
            entry("logger", "[TOTEM ] A processor failed, forming new configuration"), "n"
        )
        == []
    )


def test_a_message_that_is_no_text_is_passed_over() -> None:
    assert parse_journal(entry("corosync", [1, 2, 3]), "n") == []


@pytest.mark.parametrize(
    "text",
    [
        "-- No entries --",
        "{",
        "[1]",
        "{}",
        '{"__REALTIME_TIMESTAMP": "soon"}',
        '{"__REALTIME_TIMESTAMP": Infinity}',
        '{"__REALTIME_TIMESTAMP": 1e999}',
        '{"__REALTIME_TIMESTAMP": "-1"}',
        '{"__REALTIME_TIMESTAMP": "%s"}' % ("9" * 20),
        '{"__REALTIME_TIMESTAMP": %s}' % ("9" * 5000),
        '{"__REALTIME_TIMESTAMP": 1, "_SOURCE_REALTIME_TIMESTAMP": NaN}',
        "[" * 100_000,
        "\x00",
    ],
)
def test_any_other_output_is_an_error(text: str) -> None:
    with pytest.raises(StudentError):
        parse_journal(text, "n")


def test_a_line_separator_in_a_message_does_not_end_the_line() -> None:
    line = entry("pacemaker-schedulerd", "a\u2028b Calculated transition 7")
    text = line.encode().decode("unicode_escape")  # as journalctl writes it: unescaped
    assert "\u2028" in text
    assert [event.about for event in parse_journal(f"{text}\n{text}\n", "n")] == ["7", "7"]
    assert journal.measure_clock_step(text) == 0.0


def test_a_program_or_a_message_that_is_a_list_or_missing_is_no_event() -> None:
    assert parse_journal('{"__REALTIME_TIMESTAMP": "1"}', "n") == []
    text = json.loads(entry("corosync", "[TOTEM ] A processor failed, forming new configuration"))
    assert len(parse_journal(json.dumps(text), "n")) == 1
    assert parse_journal(json.dumps(text | {"SYSLOG_IDENTIFIER": ["corosync"]}), "n") == []


def test_a_node_that_does_not_answer_adds_no_events(captured: Read) -> None:
    text = captured("journal-power-cut.jsonl")
    first = parse_journal(text, "a")[0].at

    def silent(*_: object, **__: object) -> str:
        raise Unreachable("b answers", "silence")

    def told(command: str, *_: object, **__: object) -> str:
        return str(first + journal.time.monotonic()) if command.startswith("date") else text

    nodes = [
        SimpleNamespace(name="a", check_output=told),
        SimpleNamespace(name="b", check_output=silent),
    ]
    found = journal.read_events(nodes, 0.0, -1.0)
    assert {event.node for event in found} == {"a"}
    assert found[0].at == pytest.approx(0.0, abs=0.1)
    assert isinstance(found[0], Event)


@pytest.mark.parametrize("step", [0.0, 1.0, -27.0])
def test_a_step_of_a_nodes_clock_is_an_error(captured: Read, step: float) -> None:
    lines = captured("journal-power-cut.jsonl").splitlines()
    late = [json.loads(line) for line in lines[len(lines) // 2 :]]
    for entry in late:
        entry["__REALTIME_TIMESTAMP"] = str(int(entry["__REALTIME_TIMESTAMP"]) + int(step * 1e6))
    text = "\n".join([*lines[: len(lines) // 2], *map(json.dumps, late)])
    assert journal.measure_clock_step(text) == pytest.approx(abs(step), abs=0.01)

    def told(command: str, *_: object, **__: object) -> str:
        return "0" if command.startswith("date") else text

    node: Any = SimpleNamespace(name="a", check_output=told)
    if step:
        with pytest.raises(ClockStepped, match="the wall clock of a was set"):
            journal.read_events([node], 0.0)
    else:
        journal.read_events([node], 0.0)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "{",
        "[1]",
        "{}",
        '{"__REALTIME_TIMESTAMP": "x", "__MONOTONIC_TIMESTAMP": "1", "_BOOT_ID": "b"}',
        '{"__REALTIME_TIMESTAMP": "1", "__MONOTONIC_TIMESTAMP": Infinity, "_BOOT_ID": "b"}',
        '{"__REALTIME_TIMESTAMP": "1", "__MONOTONIC_TIMESTAMP": "1", "_BOOT_ID": ["b"]}',
        "[" * 100_000,
    ],
)
def test_a_journal_without_both_clocks_has_no_step(text: str) -> None:
    assert journal.measure_clock_step(text) == 0.0
