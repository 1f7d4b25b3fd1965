"""`python own_session.py PROGRAM…` runs a program without our terminal, and ends it when we end.

In a session of its own, a program gets no Ctrl-C. Nor can nsenter ask the kernel for a signal at
its parent's death: the request is lost when it enters the user namespace of the notebooks
(PR_SET_PDEATHSIG in prctl(2)). So one process stays with the terminal, and a second one waits for
its death. Nor does the program get a descriptor from which it could read our keyboard: a notebook
could keep that, and later read a password. This file imports nothing of halab, so that it starts
quickly.
"""

import ctypes
import os
import signal
import sys
import termios
import threading
import time
from collections.abc import Callable
from contextlib import suppress

PR_SET_PDEATHSIG = 1
CTRL_D = b"\x04"
#: The place of the local modes in the list that `termios.tcgetattr` returns.
LOCAL_MODES = 3


def hide_keyboard() -> None:
    """Open each stream that is a terminal anew, for writing only. Such a stdin becomes empty."""
    for stream in filter(os.isatty, range(3)):
        if stream == 0:
            new = os.open(os.devnull, os.O_RDONLY)
        else:
            new = os.open(f"/proc/self/fd/{stream}", os.O_WRONLY | os.O_NOCTTY)
        os.dup2(new, stream)
        os.close(new)


def pass_lines(terminal: int) -> None:
    """Copy what the user types to the program's own terminal, up to Ctrl-D."""
    while True:
        try:
            line = os.read(0, 4096)
        except OSError:  # we are a background job, and the shell has the keyboard
            time.sleep(0.2)
            continue
        os.write(terminal, line or CTRL_D)
        if not line:
            return


def stay_behind(meanwhile: Callable[[], None] | None = None) -> None:
    """Fork, and return in the child. The parent passes signals on, and ends as the child does."""
    child = os.fork()
    if child == 0:
        return
    if meanwhile:
        signal.signal(signal.SIGTTIN, signal.SIG_IGN)
        threading.Thread(target=meanwhile, daemon=True).start()
    received: list[int] = []

    def forward(number: int, frame: object) -> None:
        received.append(number)
        send = os.killpg if number == signal.SIGINT else os.kill  # as a terminal does
        with suppress(ProcessLookupError):  # it has just ended
            send(child, number)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup(1)
            signal.signal(number, forward)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if status and signal.SIGINT in received:
        status = -signal.SIGINT  # nsenter cannot end by a signal that it ignores
    if status < 0:
        if -status != signal.SIGKILL:
            signal.signal(-status, signal.SIG_DFL)
        signal.raise_signal(-status)
    os._exit(status)


def leave_terminal() -> None:
    """Go on in a child that has only the lines which we pass on."""
    if not os.isatty(0):
        stay_behind()
        hide_keyboard()
        return
    ours, theirs = os.openpty()
    modes = termios.tcgetattr(theirs)
    modes[LOCAL_MODES] &= ~termios.ECHO  # our terminal echoes already
    termios.tcsetattr(theirs, termios.TCSANOW, modes)
    stay_behind(lambda: pass_lines(ours))
    hide_keyboard()
    os.dup2(theirs, 0)


if __name__ == "__main__":
    leave_terminal()
    # nsenter must outlast a program that cleans up after Ctrl-C. The halab inside handles it again.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    os.setsid()
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    stay_behind()
    os.execvp(sys.argv[1], sys.argv[1:])
