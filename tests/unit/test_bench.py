"""The benchmark, without a lab: its arguments, medians, ratios, table, plot and page."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import nbformat
import pytest

from halab.core.errors import LabError
from tests.bench import __main__ as bench
from tests.bench import chain, class_table, floors, page, plot, profiles, sections, table
from tests.bench.sections import SECTIONS
from tests.drawings import faults, words

#: Three runs of two lines, and the floor of a third one that was not measured.
FIGURES = {
    "up 1 x 3": [3.0, 2.0, 9.0],
    "plain up 1 x 3": [1.0, 2.0, 1.5],
    "reset 03": [14.0],
    "typed membership": [5.5],
    "plain down 1 x 3": [0.1],
}
ABOUT = {"commit": "abc", "date": "2026-01-01", "cores": 2, "memory": 8, "rounds": 3, "minutes": 9}


# -- the command line ------------------------------------------------------------------------------


def test_all_sections_are_measured_by_default() -> None:
    assert bench.arguments([]).sections == [*SECTIONS]


def test_sections_can_be_chosen() -> None:
    chosen = bench.arguments(["up", "chain", "--repeat", "1"])
    assert (chosen.sections, chosen.repeat) == (["up", "chain"], 1)


def test_an_unknown_section_is_refused(capsys: pytest.CaptureFixture) -> None:
    with pytest.raises(SystemExit) as ended:
        bench.arguments(["upp"])
    assert ended.value.code == 2
    assert 'unknown section "upp"; choose from up, ' in capsys.readouterr().err


@pytest.mark.parametrize(
    "rounds, seconds, begins", [(0, 0, True), (2, 800, True), (2, 801, False), (1, 700, False)]
)
def test_no_round_begins_that_would_end_too_late(rounds: int, seconds: float, begins: bool) -> None:
    assert bench.in_time(rounds, seconds, minutes=20) is begins


# -- a section that fails --------------------------------------------------------------------------


def test_a_section_that_fails_keeps_its_figures_and_ends_the_lab(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    ended = []
    monkeypatch.setattr(bench, "end_lab", lambda: ended.append(True))

    def section() -> Iterator[tuple[str, float]]:
        yield "down", 1.5
        raise LabError("no node answers")

    figures = {"down": [1.0]}
    assert bench.measure(section, figures) == "LabError: no node answers"
    assert (figures, ended) == ({"down": [1.0, 1.5]}, [True])


def test_the_other_sections_go_on_and_the_result_names_the_failure(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture
) -> None:
    def fails() -> Iterator[tuple[str, float]]:
        yield "down", 1.0
        raise LabError("no node answers")

    def works() -> Iterator[tuple[str, float]]:
        yield from (("plain up 1 x 3", 1.0), ("up 1 x 3", 2.0))

    monkeypatch.setattr(bench, "conditions", ABOUT.copy)
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr(bench, "end_lab", lambda: None)
    monkeypatch.setattr(bench, "SECTIONS", {"labs": fails, "up": works})
    for name in ("RESULT", "PAGE", "PICTURE"):
        monkeypatch.setattr(page, name, tmp_path / name)
    monkeypatch.setattr("sys.argv", ["bench", "--repeat", "2", "--record"])
    assert bench.main() == 3
    result = json.loads((tmp_path / "RESULT").read_text())
    assert result["failures"] == {"labs": ["LabError: no node answers"] * 2}
    assert result["figures"]["up 1 x 3"] == [2.0, 2.0]
    assert "| `halab up`, 3 nodes | 2.0 s |" in capsys.readouterr().out
    assert "<svg" in (tmp_path / "PICTURE").read_text()


# -- the sections, without a lab -------------------------------------------------------------------


@contextmanager
def no_nodes(count: int) -> Iterator[None]:
    yield


def test_the_sections_measure_every_line_of_the_table(monkeypatch: pytest.MonkeyPatch) -> None:
    numbers = ("01", "02", "03", "04", "05")
    parts = ["waits", "membership", "first DC", *(f"work {number}" for number in numbers)]
    printed = {
        "journey": [*parts, "failover", "chain", "chain work"],
        "grading right": [f"checks {number}" for number in numbers],
        "grading wrong": ["red verdict"],
    }
    commands = []
    monkeypatch.setattr(sections, "halab", lambda *argv, **settings: commands.append(argv))
    answers = {name: json.dumps(dict.fromkeys(names, 1)) for name, names in printed.items()}
    monkeypatch.setattr(sections, "inside", lambda *argv: answers[" ".join(argv)])
    monkeypatch.setattr(sections, "memory", lambda pids: 1)
    times = dict.fromkeys([*parts, "cells"], 1)
    monkeypatch.setattr(chain, "figures", lambda run, names: times.copy())
    monkeypatch.setattr(floors, "plain_nodes", no_nodes)
    monkeypatch.setattr(floors, "descendants", lambda process: [])
    for name in ("idle_machine", "empty_notebook", "empty_test", "plain_image"):
        monkeypatch.setattr(floors, name, lambda *given: 1)
    figures: dict[str, list[float]] = {}
    for section in (*SECTIONS.values(), sections.image):
        for name, _ in section():
            figures[name] = [1.0]
    assert [row.line for row in table.rows(figures)] == table.LINES
    assert {argv[0] for argv in commands} == {
        *("up", "down", "stop", "run", "check", "reset", "drill", "image")
    }


# -- the times in the notebooks of a run -----------------------------------------------------------


def cell(duration: float, exercise: str = "", waits: bool = False) -> nbformat.NotebookNode:
    metadata: dict = {"papermill": {"duration": duration}, "tags": ["waits"] if waits else []}
    if exercise:
        metadata["halab"] = {"exercise": exercise}
    return nbformat.v4.new_code_cell(metadata=metadata)


def test_waits_are_counted_apart_from_the_work_of_a_chapter(tmp_path: Path) -> None:
    cells = [
        nbformat.v4.new_markdown_cell("text"),
        cell(1),
        cell(2, waits=True),
        cell(4, exercise="members"),
        cell(8),
        cell(16, waits=True),
        cell(32, waits=True),
    ]
    notebook = nbformat.v4.new_notebook(cells=cells, metadata={"papermill": {"duration": 65}})
    nbformat.write(notebook, tmp_path / "02-corosync.ipynb")
    assert chain.figures(tmp_path, ["02-corosync"]) == {
        "work 02": 15,
        "waits": 50,
        "cells": 63,
        "membership": 28,
        "first DC": 0,
    }


# -- the table -------------------------------------------------------------------------------------


def test_a_ratio_is_that_of_the_medians_and_a_floor_may_have_parts() -> None:
    up, reset = table.rows(FIGURES)
    assert (up.median, up.low, up.high, up.floor, up.ratio) == (3.0, 2.0, 9.0, 1.5, 2.0)
    assert (reset.floor, reset.ratio) == (7.0, 2.0)


def test_the_table_has_a_line_for_each_ratio() -> None:
    lines = table.markdown(table.rows(FIGURES)).splitlines()
    assert len(lines) == 4
    assert lines[2] == (
        "| `halab up`, 3 nodes | 3.0 s | 2.0 to 9.0 | as many plain nodes | 1.5 s | 2.0 |"
    )


@pytest.mark.parametrize(
    "value, text", [(0.034, "0.034"), (0.5, "0.5"), (1.94, "1.9"), (14.2, "14"), (320.4, "320")]
)
def test_numbers_are_short(value: float, text: str) -> None:
    assert table.number(value) == text


# -- the plot and the page -------------------------------------------------------------------------


def test_the_plot_names_every_line_and_no_text_covers_another() -> None:
    figures = {}
    for number, line in enumerate(table.LINES):
        for name in line.floor.split(" + "):
            figures[name] = [1.0]
        figures[line.figure] = [1.2**number, 1.3**number]
    rows = table.rows(figures)
    assert len(rows) == len(table.LINES)
    drawn = plot.draw(rows)
    assert {line.what.replace("`", "") for line in table.LINES} <= words(drawn)
    assert faults(drawn) == []


def test_the_plot_in_words_names_the_lowest_and_the_highest_ratio() -> None:
    figures = FIGURES | {"down 1 x 3": [1.0]}
    assert plot.sentence(table.rows(figures)) == (
        "The ratios of the table as 3 bars, from 2.0 (halab up, 3 nodes) to 10 (halab down)."
    )


def test_the_page_has_the_table_and_what_failed() -> None:
    failures = {"labs": ["LabError: no node answers"]}
    text = page.text({"about": ABOUT, "failures": failures, "figures": FIGURES})
    assert table.markdown(table.rows(FIGURES)) in text
    assert "\n\nFailures of the section `labs`: 1. RESULT.json says why.\n" in text


def test_a_run_without_figures_has_a_page_too() -> None:
    text = page.text({"about": ABOUT, "failures": {}, "figures": {}})
    assert "No figures were recorded." in text
    assert "![" not in text


def test_the_committed_page_shows_the_committed_result() -> None:
    assert page.PAGE.read_text() == page.text(json.loads(page.RESULT.read_text()))


def test_a_profile_knows_python_by_its_command_line_and_ignores_idle_cores() -> None:
    second = " swapper 0\n python -7\n Thread 2 -8\n crm -9\n crm_mon -10\n" * profiles.FREQUENCY
    pythons = {-7: "python -m ipykernel_launcher halab", -8: "python -P -m halab run"}
    found = profiles.seconds_by_group(second, pythons)
    assert {title: seconds for title, seconds in found.items() if seconds} == {
        "processor time": 4,
        "kernels of notebooks": 1,
        "halab's commands and daemons": 1,
        "`crm`": 1,
        "corosync, pacemaker and their tools": 1,
    }


def test_the_first_class_gives_the_ceiling_and_the_speed_up() -> None:
    facts = {"about": ABOUT, "students": 2, "seconds": 200, "work": 160}
    alone = class_table.load()[0].model_copy(update=facts)
    shown = class_table.markdown([alone, alone.model_copy(update={"seconds": 100, "work": 190})])
    assert "| speed-up | 1.0 | 2.0 |" in shown
    assert "| share of the ceiling | 40 % | 80 % |" in shown
