"""A papermill engine that writes the executed notebook at most once a second.

Writing a chapter takes 5 ms, most of it validation. papermill's own engine writes before and after
each cell, also of prose, which takes 2 s of a complete run. If a run is killed, at most one second
of outputs is lost.

Halfway through the cells the engine calls `halfway`, which prepares the next chapter. Before each
cell it calls `on_cell`, with the number of the cells that are done and of all cells. At each
heading it calls `on_section`.
"""

import re
import time
from typing import Any
lazy from collections.abc import Callable

from nbformat.v4 import new_output
from papermill.engines import NBClientEngine, NotebookExecutionManager, papermill_engines
lazy from nbformat import NotebookNode

from halab.core.long_texts import shorten
from halabctl.run.outcomes import OUT_OF_TIME

#: The name under which papermill knows this engine.
NAME = "halab"
#: Least seconds between two writes.
SAVE_INTERVAL = 1.0
HEADING = re.compile(r"(?m)^## +(.+)")


class ExecutionManager(NotebookExecutionManager):
    """papermill's record of an execution, saved at most every `SAVE_INTERVAL` and at the end."""

    halfway: Callable[[], object] = staticmethod(lambda: None)
    on_cell: Callable[[int, int], object] = staticmethod(lambda done, cells: None)
    on_section: Callable[[str], object] = staticmethod(lambda title: None)
    #: Gives the seconds after which nbclient interrupts a cell.
    deadline: Callable[[NotebookNode], int] | None = None
    _began = 0.0

    def cell_start(self, cell: NotebookNode, cell_index: int | None = None, **kwargs: Any) -> None:
        """Note the start of a cell; at the middle one, call `halfway` first."""
        if cell_index == len(self.nb.cells) // 2:
            self.halfway()
        if cell.cell_type == "markdown" and (titles := HEADING.findall(cell.source)):
            self.on_section(titles[-1].replace("`", ""))
        self.on_cell(cell_index or 0, len(self.nb.cells))
        self._began = time.monotonic()
        super().cell_start(cell, cell_index, **kwargs)

    def cell_complete(
        self, cell: NotebookNode, cell_index: int | None = None, **kwargs: Any
    ) -> None:
        """Note the end of a cell, shorten a very long output, and say if it ran out of time."""
        for output in cell.get("outputs", []):
            if output.output_type == "stream":
                output.text = shorten(output.text, "run the cell in JupyterLab to see them")
        limit = self.deadline(cell) if self.deadline and cell.cell_type == "code" else 0
        if limit and time.monotonic() - self._began >= limit:  # `!sleep 999` then shows no error
            text = f"\n{OUT_OF_TIME} after {limit} s\n"
            cell.outputs.append(new_output("stream", name="stderr", text=text))
        super().cell_complete(cell, cell_index, **kwargs)

    def save(self, **kwargs: Any) -> None:
        """Write the notebook if it has ended, or if the last write is `SAVE_INTERVAL` ago."""
        age = (self.now() - self.last_save_time).total_seconds()
        if self.end_time or age >= SAVE_INTERVAL:
            super().save(**kwargs)


class PapermillEngine(NBClientEngine):
    """papermill's engine for nbclient, with the record above."""

    @classmethod
    def execute_notebook(
        cls,
        nb: NotebookNode,
        kernel_name: str,
        output_path: str | None = None,
        progress_bar: bool = False,
        log_output: bool = False,
        autosave_cell_every: int = 30,
        halfway: Callable[[], object] = ExecutionManager.halfway,
        on_cell: Callable[[int, int], object] = ExecutionManager.on_cell,
        on_section: Callable[[str], object] = ExecutionManager.on_section,
        **kwargs: Any,
    ) -> NotebookNode:
        """Execute a notebook and return it (papermill.engines.Engine).

        Raises what papermill's engine raises.
        """
        manager = ExecutionManager(nb, output_path, log_output, progress_bar, autosave_cell_every)
        manager.halfway, manager.on_cell, manager.on_section = halfway, on_cell, on_section
        manager.deadline = kwargs.get("timeout_func")
        manager.notebook_start()
        try:
            cls.execute_managed_notebook(manager, kernel_name, log_output=log_output, **kwargs)
        finally:
            manager.notebook_complete()
        return manager.nb


papermill_engines.register(NAME, PapermillEngine)
