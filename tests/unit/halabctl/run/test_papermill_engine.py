"""The executed notebook is kept while it is made, and at its end, but not twice a cell."""

from contextlib import ExitStack, suppress
from datetime import timedelta

import nbformat
import papermill
import pytest
from nbformat import v4
from papermill.iorw import write_ipynb

from halabctl.classroom.graders.failed_cells import find_failed_cells
from halabctl.run import chain, papermill_engine
from halabctl.run.papermill_engine import ExecutionManager


@pytest.fixture
def kept(tmp_path, monkeypatch):
    """(a record of three cells, the numbers of completed cells in each writing)"""
    path, written = tmp_path / "x.ipynb", []

    def write(nb, to):
        write_ipynb(nb, to)
        written.append(
            sum(c.metadata.papermill.status == "completed" for c in nbformat.read(to, 4).cells)
        )

    monkeypatch.setattr("papermill.engines.write_ipynb", write)
    nb = v4.new_notebook(cells=[v4.new_code_cell(f"{k}") for k in range(3)])
    nb.metadata.papermill = {}
    for cell in nb.cells:
        cell.metadata.papermill = {}
    return ExecutionManager(nb, str(path), progress_bar=False), written


def run(keeper, per_cell):
    """Every cell once, with a clock on which each takes `per_cell` seconds."""
    now = [keeper.now()]
    keeper.now = lambda: now[0]
    keeper.notebook_start()
    for index, cell in enumerate(keeper.nb.cells):
        keeper.cell_start(cell, index)
        now[0] += timedelta(seconds=per_cell)
        keeper.cell_complete(cell)
    keeper.notebook_complete()


def test_quick_cells_are_written_once_at_the_end(kept):
    keeper, written = kept
    run(keeper, 0.1)
    assert written == [3]


def test_slow_cells_are_written_as_they_end(kept):
    keeper, written = kept
    run(keeper, 1.5)
    assert written == [1, 2, 3, 3]


def test_halfway_is_called_once_before_the_middle_cell(kept):
    keeper, _ = kept
    statuses = []
    keeper.halfway = lambda: statuses.append(
        [cell.metadata.papermill.status for cell in keeper.nb.cells]
    )
    run(keeper, 0.1)
    assert statuses == [["completed", "pending", "pending"]]


def test_a_very_long_output_does_not_make_the_notebook_huge(kept):
    keeper, _ = kept
    cell = keeper.nb.cells[0]
    keeper.notebook_start()
    cell.outputs = [v4.new_output("stream", text="x" * 50_000_000)]
    keeper.cell_complete(cell)
    assert len(cell.outputs[0].text) < 101_000


def test_papermill_finds_the_engine_by_its_name():
    from papermill.engines import papermill_engines

    assert papermill_engines.get_engine(papermill_engine.NAME) is papermill_engine.PapermillEngine


def test_a_heading_names_the_section_but_a_comment_does_not(kept):
    keeper, titles = kept[0], []
    keeper.nb.cells[0] = v4.new_markdown_cell("## Use `crm`\n\nText\n\n### Detail")
    keeper.nb.cells[1].source = "## a comment"
    keeper.on_section = titles.append
    run(keeper, 0.1)
    assert titles == ["Use crm"]


@pytest.mark.parametrize("source", ["import time; time.sleep(60)", "!sleep 60"])
def test_the_feedback_says_that_a_cell_ran_out_of_time(tmp_path, source):
    tags = {"tags": ["raises-exception"]}
    cells = [v4.new_code_cell(text, metadata=tags) for text in (source, "print('in time')")]
    with ExitStack() as stack, suppress(papermill.PapermillExecutionError):
        papermill.execute_notebook(
            v4.new_notebook(cells=cells),
            tmp_path / "out.ipynb",
            km=chain.start_kernel(stack, imports="os"),
            kernel_name="python3",
            language="python",
            engine_name=papermill_engine.NAME,
            timeout_func=lambda cell: 3 if cell.source == source else 60,
            interrupt_on_timeout=True,
        )
    (cell,) = find_failed_cells((tmp_path / "out.ipynb").read_bytes())
    assert cell.error.endswith("this cell ran out of time, so halab interrupted it after 3 s")
