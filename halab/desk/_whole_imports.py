"""An interrupt of a cell waits for a running import.

Python forgets a package whose import fails, but keeps its modules. yaml then fails at each
further import, until the kernel restarts.
"""

import signal
import sys
import threading
import time
import traceback
from types import FrameType
from typing import Any

#: Seconds after which a further interrupt acts at once. A student's own module may never end.
PATIENCE = 10
#: What must not end halfway. A second try of the extension would register its hooks twice.
LOADERS = {"importlib._bootstrap", "halab.desk._extension"}


class _Waiting:
    """An interrupt that waits for the end of a call (sys.setprofile). Raising removes it."""

    def __init__(self, call: FrameType) -> None:
        self.call = call
        self.deadline = time.monotonic() + PATIENCE

    def __call__(self, frame: FrameType, event: str, value: object) -> None:
        if frame is self.call and event == "return":
            raise KeyboardInterrupt


def _interrupt(number: int, frame: FrameType | None) -> None:
    calls = [f for f, _ in traceback.walk_stack(frame) if f.f_globals.get("__name__") in LOADERS]
    waiting = sys.getprofile()
    if calls and waiting is None:
        sys.setprofile(_Waiting(calls[-1]))
        return
    if isinstance(waiting, _Waiting):
        if time.monotonic() < waiting.deadline:
            return
        sys.setprofile(None)
    raise KeyboardInterrupt


def watch(shell: Any) -> None:
    """Protect the imports of this cell and of all later ones."""
    _install()
    shell.events.register("pre_run_cell", _install)  # ipykernel resets the handler for each cell


def _install(*_: object) -> None:
    in_main = threading.current_thread() is threading.main_thread()  # a subshell has its own thread
    if in_main and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, _interrupt)
