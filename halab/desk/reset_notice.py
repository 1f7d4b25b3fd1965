"""Print a notice in notebooks that were open while somebody reset the lab."""

from contextlib import suppress
from pathlib import Path
from typing import Any

from halab.core.errors import HalabError
from halab.lab.lab import get_current_lab

NOTICE = "[the lab was reset to the start of {chapter}: run that chapter from the top]"


class ResetNotice:
    """Compares the time of the last reset with the one that it saw before."""

    def __init__(self, record: Path) -> None:
        self._record = record
        self._known_reset_time = self._read_reset_time()

    def print_if_reset(self, *_: object) -> None:
        """Print the line once after a reset (IPython's event `pre_run_cell`)."""
        time = self._read_reset_time()
        if time != self._known_reset_time:
            self._known_reset_time = time
            if time:
                print(NOTICE.format(chapter=self._record.read_text()))

    def _read_reset_time(self) -> int:
        """Return when the lab's record of its last reset was written, in ns; 0 without one."""
        try:
            return self._record.stat().st_mtime_ns
        except OSError:
            return 0


def install(shell: Any) -> None:
    """Look for a reset before each cell of an IPython shell."""
    with suppress(HalabError):  # without a lab, the first cell says so
        notice = ResetNotice(get_current_lab().settings.paths.last_reset)
        shell.events.register("pre_run_cell", notice.print_if_reset)
