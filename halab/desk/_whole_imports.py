"""An interrupt of a cell waits for a running import.

Python forgets a package whose import fails, but keeps its modules. yaml and numpy then fail at each
further import, until the kernel restarts.
"""

import signal
import threading
import time
import traceback
from types import FrameType
from typing import Any

#: Seconds that an interrupt waits at most. A student's own module may never end.
PATIENCE = 20
#: What must not end halfway. A second try of the extension would register its hooks twice.
LOADERS = {"importlib._bootstrap", "halab.desk._extension"}


class _Handler:
    def __init__(self) -> None:
        self.deadline = 0.0

    def __call__(self, number: int, frame: FrameType | None) -> None:
        self.deadline = self.deadline or time.monotonic() + PATIENCE
        running = {one.f_globals.get("__name__") for one, _ in traceback.walk_stack(frame)}
        if running & LOADERS and time.monotonic() < self.deadline:
            threading.Timer(0.02, signal.pthread_kill, (threading.get_ident(), number)).start()
        else:
            self.deadline = 0.0
            raise KeyboardInterrupt


def watch(shell: Any) -> None:
    """Protect the imports of this cell and of all later ones."""
    _install()
    shell.events.register("pre_run_cell", _install)  # ipykernel resets the handler for each cell


def _install(*_: object) -> None:
    in_main = threading.current_thread() is threading.main_thread()  # a subshell has its own thread
    if in_main and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, _Handler())
