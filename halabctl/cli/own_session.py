"""`python own_session.py PROGRAM…` runs a program without our terminal, and ends it when we end.

In a session of its own, a program gets no Ctrl-C. Nor can nsenter ask the kernel for a signal at
its parent's death: the request is lost when it enters the user namespace of the notebooks
(PR_SET_PDEATHSIG in prctl(2)). So one process stays with the terminal, and a second one waits for
its death. This file imports nothing of halab, so that it starts quickly.
"""

import ctypes
import os
import signal
import sys
from contextlib import suppress

PR_SET_PDEATHSIG = 1


def stay_behind() -> None:
    """Fork, and return in the child. The parent passes signals on, and ends as the child does."""
    child = os.fork()
    if child == 0:
        return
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


if __name__ == "__main__":
    stay_behind()
    # nsenter must outlast a program that cleans up after Ctrl-C. The halab inside handles it again.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    os.setsid()
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    stay_behind()
    os.execvp(sys.argv[1], sys.argv[1:])
