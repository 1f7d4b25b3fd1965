"""What `%load_ext halab` adds to a notebook's shell."""

from typing import Any

from halab.desk import cell_errors, cell_timer, magics, reset_notice


def load(shell: Any) -> None:
    """Add the cell magics, the timer of long cells, and plain messages for common errors."""
    magics.register(shell)
    cell_timer.watch(shell)
    cell_errors.explain(shell)
    reset_notice.watch(shell)
