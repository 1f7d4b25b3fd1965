"""The benchmark, without a lab: its arguments, medians, ratios, floor, tables and page."""

import json
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import MagicMock, create_autospec

import nbformat
import pytest

from halab._experiments.experiment import find
from halab.core.errors import LabError
from halab.core.shell import ThisMachine
from halab.desk import _watch
from tests.bench import __main__ as bench
from tests.bench import chain, class_table, floor, page, profiles, sections, table
from tests.bench.sections import SECTIONS

FIGURES = {"up 1 x 3": [3.0, 2.0, 9.0], "idle memory": [14.0]}
ABOUT = {"commit": "abc", "date": "2026-01-01", "cores": 2, "memory": 8, "rounds": 3, "minutes": 9}


# -- the command line ------------------------------------------------------------------------------


def test_all_sections_are_measured_by_default() -> None:
    assert bench.arguments([]).sections == [*SECTIONS]


def test_sixteen_nodes_start_only_on_request(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sections, "up_and_down", lambda nodes: [nodes])
    assert (list(sections.nodes()), list(sections.sixteen())) == ([5, 9], [16])
    assert "sixteen" not in bench.arguments([]).sections
    assert bench.arguments(["sixteen"]).sections == ["sixteen"]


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
        yield "up 1 x 3", 2.0

    monkeypatch.setattr(bench, "conditions", ABOUT.copy)
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr(bench, "end_lab", lambda: None)
    monkeypatch.setattr(bench, "SECTIONS", {"labs": fails, "up": works})
    monkeypatch.setattr("os.sync", lambda: None)
    for name in ("RESULT", "PAGE", "DETAILS"):
        monkeypatch.setattr(page, name, tmp_path / name)
    monkeypatch.setattr("sys.argv", ["bench", "--repeat", "2", "--record"])
    assert bench.main() == 3
    result = json.loads((tmp_path / "RESULT").read_text())
    assert result["failures"] == {"labs": ["LabError: no node answers"] * 2}
    assert result["figures"]["up 1 x 3"] == [2.0, 2.0]
    assert "| `halab up`, 3 nodes | 2.0 s |" in capsys.readouterr().out
    assert "The baseline has not been measured" in page.DETAILS.read_text()


# -- the sections, without a lab -------------------------------------------------------------------


def test_the_sections_measure_every_line_of_the_table(monkeypatch: pytest.MonkeyPatch) -> None:
    numbers = ("01", "02", "03", "04", "05")
    printed = {
        "floor": ["floor all"],
        "grading right": [f"checks {number}" for number in numbers],
        "grading wrong": ["red verdict"],
    }
    commands = []
    monkeypatch.setattr(sections, "halab", lambda *argv, **settings: commands.append(argv))
    answers = {name: json.dumps(dict.fromkeys(names, 1)) for name, names in printed.items()}
    monkeypatch.setattr(sections, "inside", lambda *argv: answers[" ".join(argv)])
    monkeypatch.setattr(sections, "memory", lambda pids: 1)
    monkeypatch.setattr(chain, "figures", lambda run, names: {})
    for name in ("idle_machine", "plain_image"):
        monkeypatch.setattr(sections, name, lambda *given: 1)
    figures: dict[str, list[float]] = {}
    for section in (*SECTIONS.values(), sections.sixteen, sections.image):
        for name, _ in section():
            figures[name] = [1.0]
    assert {*table.LINES, "floor all"} <= set(figures)
    assert {argv[0] for argv in commands} == {
        *("up", "down", "stop", "run", "check", "reset", "drill", "image")
    }


# -- the times in the notebooks of a run -----------------------------------------------------------


def test_checks_are_counted_apart_from_the_rest_of_a_chapter(tmp_path: Path) -> None:
    cells = [
        nbformat.v4.new_code_cell(source, metadata={"papermill": {"duration": 4}})
        for source in ("lab", 'halab.check("02")')
    ]
    notebook = nbformat.v4.new_notebook(cells=cells, metadata={"papermill": {"duration": 9}})
    nbformat.write(notebook, tmp_path / "02-corosync.ipynb")
    found = chain.figures(tmp_path, ["02-corosync"])
    assert found == {"notebook 02": 5, "final check 02": 4, "notebook all": 5, "final check all": 4}


# -- the floor -------------------------------------------------------------------------------------


def lab_of(run) -> MagicMock:
    """A lab whose host, node and console all pass their commands to `run`."""
    lab = MagicMock()
    lab.settings.names = {"NODES": "a b"}
    node = lab.node()
    lab.host.run = node.run = node.console().__enter__().run = run
    lab.each = lambda do, nodes: {"a": do(node)}
    return lab


@pytest.mark.parametrize("chapter", chain.FIVE)
def test_the_floor_understands_every_cell(chapter: str, monkeypatch: pytest.MonkeyPatch) -> None:
    run, watched = MagicMock(), create_autospec(_watch.watched, return_value=MagicMock())
    run.return_value.stdout = ""
    monkeypatch.setattr(_watch, "watched", watched)
    lab = lab_of(run)
    for source in floor.cells(chapter):
        assert "halab.check" not in source and "figures" not in source
        if not source.startswith("%%"):
            compile(source, chapter, "exec")
            continue
        run.reset_mock()
        run.return_value.ok = "--fails" not in source
        watched.reset_mock()
        floor.send(source, {"lab": lab})
        run.assert_called_once()
        assert watched.called == ("--watch" in source)
        if watched.called:
            assert find(chapter, watched.call_args.args[1])


def test_a_cell_of_the_floor_has_its_variables_and_stops_at_an_error(tmp_path: Path) -> None:
    names = {"lab": lab_of(lambda script, **options: ThisMachine().run(script))}
    floor.send(f"%%console a --file {tmp_path}/file\nit's 100%", names)
    assert (tmp_path / "file").read_text() == "it's 100%\n"
    with pytest.raises(LabError, match=r"exit status 1 .*: a b"):
        floor.send("%%nodes\nprintf '%s ' $NODES\nfalse\ntrue", names)
    with pytest.raises(LabError, match="exit status 0"):
        floor.send("%%host --fails\ntrue", names)


def test_the_floor_runs_only_in_a_lab_host(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(floor, "current", lambda: MagicMock(host=MagicMock(inside=False)))
    monkeypatch.setattr(floor, "FIVE", [])
    with pytest.raises(SystemExit, match="not a lab host"):
        floor.main()


def test_a_run_that_ends_early_leaves_its_figures_and_names_its_section(monkeypatch, tmp_path):
    def never_ends():
        raise KeyboardInterrupt

    for name in ("RESULT", "PAGE", "DETAILS"):
        monkeypatch.setattr(page, name, tmp_path / name)
    times = {"notebook all": 30, "floor all": 20, "final check all": 4}
    monkeypatch.setattr(bench, "SECTIONS", {"chain": times.items, "drill": never_ends})
    monkeypatch.setattr(bench, "conditions", ABOUT.copy)
    monkeypatch.setattr(bench, "end_lab", lambda: None)
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("os.sync", lambda: None)
    monkeypatch.setattr("sys.argv", ["bench", "--record"])
    assert bench.main() == 130
    assert list(json.loads(page.RESULT.read_text())["failures"]) == ["drill"]
    assert "| all | 30 s | 20 s | 1.50 | 4.0 s |" in page.DETAILS.read_text()


# -- the table -------------------------------------------------------------------------------------


def test_the_table_has_a_line_for_each_figure() -> None:
    assert table.markdown(FIGURES).splitlines()[2:] == [
        "| `halab up`, 3 nodes | 3.0 s | 2.0 to 9.0 |",
        "| idle lab, memory | 14 MiB | one run |",
    ]


@pytest.mark.parametrize(
    "value, text", [(0.034, "0.034"), (0.5, "0.5"), (1.94, "1.9"), (14.2, "14"), (320.4, "320")]
)
def test_numbers_are_short(value: float, text: str) -> None:
    assert table.number(value) == text


# -- the page --------------------------------------------------------------------------------------


def test_the_page_has_the_table_and_what_failed() -> None:
    failures = {"labs": ["LabError: no node answers"]}
    text = page.text({"about": ABOUT, "failures": failures, "figures": FIGURES})
    assert table.markdown(FIGURES) in text
    assert "\n\nFailures of the section `labs`: 1. RESULT.json says why.\n" in text


def test_a_run_without_figures_has_a_page_too() -> None:
    text = page.text({"about": ABOUT, "failures": {}, "figures": {}})
    assert "No figures were recorded." in text


def test_the_committed_page_shows_the_committed_result() -> None:
    assert page.PAGE.read_text() == page.text(json.loads(page.RESULT.read_text()))
    assert page.DETAILS.read_text() == page.details()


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
    assert "| share of the CPU limit | 40 % | 80 % |" in shown
