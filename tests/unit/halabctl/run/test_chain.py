"""One run of the chain: its order, its folder, and whose fault an early end is."""

import os
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import nbformat
import pytest
from nbclient import NotebookClient

from halab.core.settings import Settings
from halab.course import chapters
from halab.grading.report import Check
from halab.lab.lab import Lab
from halabctl.run import chain
from tests.lengthy import lengthy_except

NAMES = ["01-environment", "02-corosync", "03-pacemaker"]
KEEP_DISKS = chain.snapshots.take


@pytest.fixture(autouse=True)
def notebooks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A folder with three chapters, and two notebooks that are none, in place of `notebooks/`."""
    folder = tmp_path / "notebooks"
    folder.mkdir()
    for name in [*reversed(NAMES), "scratch", "10x-not-a-chapter"]:
        (folder / f"{name}.ipynb").write_text("{}")
    monkeypatch.setattr(chapters, "NOTEBOOKS", folder)
    monkeypatch.setattr(chain, "RUNS", tmp_path / "runs")


def test_papermill_does_not_format_the_braces_in_a_path() -> None:
    assert chain._escape_braces(Path("/a{b}")).format() == "/a{b}"


@pytest.fixture
def run(about: dict, settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A run whose chapters are graded as a test says: name -> verdict, and exit codes in order."""
    it = chain.Run(Lab(settings), NAMES)
    it.verdicts = {}  # type: ignore[attr-defined]

    def chapter(self: Any, name: str, kernel: Any, halfway: Any) -> int:
        halfway()
        report = self.report
        report.chapter(name).checks.append(
            Check(
                id="x", title="x", verdict=self.verdicts.get(name, "passed"), points=1, max_points=1
            )
        )
        report.save(self.path)
        return report.chapter(name).exit_code

    monkeypatch.setattr(chain.Run, "_run_chapter", chapter)
    monkeypatch.setattr(chain.snapshots, "take", lambda lab, done, line: None)
    monkeypatch.setattr(
        chain,
        "start_kernel",
        lambda end, **_: it.life.append("starts") or end.callback(it.life.append, "ends"),  # type: ignore[attr-defined]
    )
    it.life = []  # type: ignore[attr-defined]
    return it


@pytest.mark.parametrize(("first", "kept"), [(0, 3), (1, 0)])
def test_only_a_run_from_the_first_chapter_keeps_disks(run, monkeypatch, first, kept):
    """A later chapter may run on a student's cluster, or on that of a chapter after it."""
    seen = []
    monkeypatch.setattr(chain.snapshots, "take", lambda lab, done, line: seen.append(done))
    other = chain.Run(run.lab, NAMES[first:])
    other.verdicts = {}
    other.execute(lambda line: None)
    assert len(seen) == kept


def test_a_good_run_passes_every_chapter_and_is_the_latest(run: Any, monkeypatch) -> None:
    monkeypatch.setattr(chain.snapshots, "take", KEEP_DISKS)
    lines: list[str] = []
    assert run.execute(lines.append) == 0
    assert [line.split(":")[0] for line in lines if line.endswith("points")] == NAMES
    assert (chain.RUNS / "latest" / "report.json").samefile(run.path)


@pytest.mark.parametrize(("verdict", "code"), [("failed", 1), ("error", 3)])
def test_a_run_stops_at_the_first_chapter_that_falls_short(
    run: Any, verdict: str, code: int
) -> None:
    run.verdicts = {"02-corosync": verdict}
    assert run.execute(lambda line: None) == code
    assert [c.name for c in run.report.chapters if c.checks] == NAMES[:2]


@pytest.mark.parametrize("outer", [None, "outer/report.json"])
def test_only_the_kernels_of_a_run_write_to_its_report(run, monkeypatch, outer):
    """The next reset removes the folder of the last one, so later kernels must not use it."""
    monkeypatch.delenv("HALAB_REPORT", raising=False)
    if outer:
        monkeypatch.setenv("HALAB_REPORT", outer)
    seen = set()
    run.execute(lambda line: seen.add(os.environ["HALAB_REPORT"]))
    assert seen == {str(run.path)}
    assert os.environ.get("HALAB_REPORT") == outer


def test_a_newer_run_becomes_the_latest(run: Any) -> None:
    run.execute(lambda line: None)
    again = chain.Run(run.lab, NAMES[:1], folder=chain.RUNS / "newer")
    again.verdicts = {}  # type: ignore[attr-defined]
    again.execute(lambda line: None)
    assert (chain.RUNS / "latest").readlink() == Path("newer")


FAKE = """\
import halab
halab.check = lambda chapter: print('21 of 21 points')
halab.check('02-corosync')"""


@pytest.mark.lengthy
def test_a_notebook_that_puts_its_own_check_in_place_of_ours_falls_short(
    about: dict, settings: Settings
) -> None:
    spec = {"name": "python3", "language": "python", "display_name": "Python 3"}
    notebook = nbformat.v4.new_notebook(
        cells=[nbformat.v4.new_code_cell(FAKE)], metadata={"kernelspec": spec}
    )
    nbformat.write(notebook, chapters.path("02-corosync"))
    lines: list[str] = []
    it = chain.Run(Lab(settings), ["02-corosync"])
    assert it.execute(lines.append) == 1
    assert (
        lines[-1]
        == "02-corosync: falls short, 0 of 0 points (the chapter ended without being graded)"
    )


def test_runs_that_begin_in_the_same_second_have_folders_of_their_own(run: chain.Run) -> None:
    folders = [chain.Run(run.lab, NAMES).folder for _ in range(5)]
    assert len(set(folders)) == 5
    assert all(folder.parent == chain.RUNS and folder.is_dir() for folder in folders)


@pytest.mark.parametrize("safe_path", lengthy_except([True, False], True))
def test_a_kernel_imports_from_the_working_folder_only_if_told_and_ends_with_its_client(
    tmp_path, monkeypatch, safe_path
):
    """Only a student's notebooks run without `safe_path`."""
    monkeypatch.setattr(chain, "IN_CHECKOUT", False)
    (tmp_path / "planted.py").touch()
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell("import planted")])
    with ExitStack() as stack:
        kernel = chain.start_kernel(stack, safe_path=safe_path, imports="os")
        client = NotebookClient(notebook, km=kernel, allow_errors=True, timeout=60)
        client.execute()
        assert client.kc.channels_running
    assert not client.kc.channels_running
    errors = [output.get("ename") for output in notebook.cells[0].outputs]
    assert errors == ["ModuleNotFoundError"] * safe_path
