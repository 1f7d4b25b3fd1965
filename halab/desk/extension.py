"""What `%load_ext halab` adds to a notebook's shell."""

from functools import wraps
from typing import Any

from halab.course import hand_in_note
lazy from halab.desk import (
    _guide,
    _variables,
    cell_errors,
    cell_timer,
    magics,
    narration,
    reset_notice,
)


def load(shell: Any) -> None:
    """Add the cell magics, the steps and the timer of long cells, and plain messages for errors."""
    magics.register(shell)
    for name in ("lab_name", "engine", "nodes"):  # their cell is folded, and easy to overlook
        shell.user_ns.setdefault(name, None)
    shell.user_ns.setdefault("outages", _variables.Outages())
    _guide.install(shell)
    narration.install(shell)
    cell_timer.install(shell)
    cell_errors.install(shell)
    reset_notice.install(shell)
    shell.events.register("pre_run_cell", hand_in_note.record_cell_run)
    # A chapter's first cell may run again. IPython would then advise to reload the extension.
    load_ext = shell.find_line_magic("load_ext")
    load_ext_quietly = wraps(load_ext)(
        lambda name: None if name.strip() == "halab" else load_ext(name)
    )
    shell.register_magic_function(load_ext_quietly, "line", "load_ext")
