"""The chapters print what is committed, and nbval finds an output that differs.

The tests share one lab and run in this order.
"""

import json
import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import nbformat
import pytest

from halab.core.command import Result
from halab.course import chapters, exercises
from halab.desk import _cell_scripts
from halab.drills import until
from halab.lab.lab import Lab
from halabctl import chapter_choice
from tests.live.livelab import Live, labs
from tests.mutants import at_stage
from tests.sampling import sample

CHECKED = re.compile(r"^FAILED .*::Cell (\d+)", re.M)


@pytest.fixture(scope="module")
def live() -> Iterator[Live]:
    """A lab host without nodes. The notebooks find it, whatever its name is."""
    with labs() as make:
        yield make().up("--empty")


def compared(live: Live, *notebooks: Path) -> Result:
    """Run tests.nbval in the lab host."""
    command = [sys.executable, "-m", "tests.nbval", *map(str, notebooks)]
    return live.halab("exec", "--", *command, timeout=1800)


def code_cells(path: Path) -> list[nbformat.NotebookNode]:
    """Return the code cells of a notebook."""
    return [c for c in nbformat.read(path, as_version=4).cells if c.cell_type == "code"]


@pytest.mark.quick
def test_chapter_01_prints_what_is_committed(live):
    prints_what_is_committed(live, "01-environment")


def test_chapters_01_to_05_print_what_is_committed(live: Live) -> None:
    prints_what_is_committed(live, *chapter_choice.select_range(None, "05"))


def prints_what_is_committed(live: Live, *names: str) -> None:
    """Run chapters, and compare the outputs of all their cells."""
    notebooks = [chapters.path(name) for name in names]
    done = compared(live, *notebooks)
    assert done.ok, done.stdout + done.stderr
    assert f" {sum(len(code_cells(path)) for path in notebooks)} passed" in done.stdout


def test_one_later_chapter_prints_what_is_committed_and_its_checks_notice_a_mutant(
    live: Live,
) -> None:
    """The commit decides between the chapters 06 and 07: each takes minutes. `make nbval` runs
    both.
    """
    (stage,) = sample(["06", "07"], 1)
    if stage == "07":
        live.within(lambda: as_after_chapter_06(live.lab))
    prints_what_is_committed(live, *chapter_choice.select_range(stage, stage))
    command = [sys.executable, "-m", "tests.mutants", *sample(at_stage(stage), 1)]
    done = live.halab("exec", "--root", "--", *command, timeout=900)
    assert done.ok, done.stdout + done.stderr


def as_after_chapter_06(lab: Lab) -> None:
    """Set what the exercises of chapter 06 set, and let the node serve on which its drills end.

    The place of the fence device follows from that, and chapter 07 prints a plan that shows it.
    """
    for name in ("watch", "threshold", "token"):
        _, _, commands = exercises.find(name).solution.partition("\n")  # after `%%node pacemaker01`
        lab.nodes[0].check_output(_cell_scripts.make_host_script(lab, commands))
    first = lab.nodes[0]
    serving = first.check_output("crm_resource --locate --quiet --resource WebSite").strip()
    if serving != first.name:
        first.check_output("crm_resource --move --resource WebSite --node %s", first.name)
        until.held(lab, by=first)
        until.idle(first)
        first.check_output("crm_resource --clear --resource WebSite")
    until.idle(first)


def test_nbval_names_the_cells_with_falsified_outputs(live: Live, tmp_path: Path) -> None:
    """One cell has another address, one another verdict, one no output, one too much output."""
    notebook = nbformat.read(chapters.path("01-environment"), as_version=4)
    code = [c for c in notebook.cells if c.cell_type == "code"]
    falsified = {
        "address": falsify(code, "hello 203.0.113.1", "hello 203.0.113.2"),
        "verdict": falsify(code, "✔ passed</td>", "✘ failed</td>"),
        "missing": next(number for number, cell in enumerate(code) if cell.outputs),
        "too many": next(
            number
            for number, cell in enumerate(code)
            if not cell.outputs and cell.source.startswith("%%node")
        ),
    }
    code[falsified["missing"]].outputs = []
    code[falsified["too many"]].outputs = [nbformat.v4.new_output("stream", text="something\n")]
    copy = tmp_path / "01-environment.ipynb"
    nbformat.write(notebook, copy)
    live.up("--empty", "--work", str(tmp_path))  # now notebooks see this folder, too
    done = compared(live, copy)
    assert done.status == 1, done.stdout + done.stderr
    assert sorted(map(int, CHECKED.findall(done.stdout))) == sorted(falsified.values())
    assert "hello 203.0.113.2" in done.stdout


def falsify(code: list[nbformat.NotebookNode], true: str, false: str) -> int:
    """Replace a text in the outputs of the first cell that printed it. Returns its number."""
    for number, cell in enumerate(code):
        if true in str(cell.outputs):
            text = json.dumps(cell.outputs, ensure_ascii=False)
            cell.outputs = nbformat.from_dict(json.loads(text.replace(true, false, 1)))
            return number
    raise AssertionError(f"no cell printed {true}")


def test_nbval_refuses_a_lab_whose_settings_change_the_outputs(
    new_lab: Callable[..., Live],
) -> None:
    done = compared(new_lab(timeout_scale=3).up("--empty"))
    assert done.status == 2
    assert "token=1000" in done.stderr
