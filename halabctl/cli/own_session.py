"""`python own_session.py PROGRAM…` runs a program without our terminal, and ends it when we end.

halab enters a lab host through this program, so that notebooks never get the user's keyboard: a
notebook could keep its descriptor, and later read a password.

In a session of its own, a program gets no Ctrl-C. Nor can nsenter ask the kernel for a signal at
its parent's death, because that request is lost when it enters the user namespace of the notebooks
(PR_SET_PDEATHSIG in prctl(2)). So two of our processes stay behind: one with the terminal, and a
second one that waits for the death of the first. Both forward signals.

This file imports nothing of halab, so that it starts quickly.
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
    """Reopen stdout and stderr for writing only, and stdin as /dev/null, if they are terminals."""
    for stream in filter(os.isatty, range(3)):
        if stream == 0:
            descriptor = os.open(os.devnull, os.O_RDONLY)
        else:
            descriptor = os.open(f"/proc/self/fd/{stream}", os.O_WRONLY | os.O_NOCTTY)
        os.dup2(descriptor, stream)
        os.close(descriptor)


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


def fork_and_supervise(meanwhile: Callable[[], None] | None = None) -> None:
    """Fork, and return in the child. The parent forwards signals, and ends as the child does.

    The parent also runs `meanwhile` in a thread.
    """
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
    """Go on in a child that cannot read our terminal, and gets the typed lines through a pty."""
    if not os.isatty(0):
        fork_and_supervise()
        hide_keyboard()
        return
    master, slave = os.openpty()
    modes = termios.tcgetattr(slave)
    modes[LOCAL_MODES] &= ~termios.ECHO  # our terminal echoes already
    termios.tcsetattr(slave, termios.TCSANOW, modes)
    fork_and_supervise(lambda: pass_lines(master))
    hide_keyboard()
    os.dup2(slave, 0)


if __name__ == "__main__":
    leave_terminal()
    # nsenter must outlast a program that cleans up after Ctrl-C. The halab inside handles it again.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    os.setsid()
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    fork_and_supervise()
    os.execvp(sys.argv[1], sys.argv[1:])
