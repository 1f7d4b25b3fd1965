"""Run a program on a pseudo-terminal of its own, which is joined to our stdin and stdout.

    python terminal.py PROGRAM ARGUMENT…

`virsh console` needs this, because it only works on a terminal (virsh(1)). We also use it for a
program that must not be able to type into the user's terminal. When stdin ends, the pseudo-terminal
closes, and the program gets SIGHUP (pty(7)). This file imports nothing of halab, so that it starts
quickly.
"""

import os
import pty
import select
import signal
import sys
import termios
import tty


def attach(descriptor: int) -> None:
    """Join this process's stdin and stdout to a descriptor, until one of the two ends."""
    stdin = sys.stdin.fileno()
    saved_modes = termios.tcgetattr(stdin) if os.isatty(stdin) else None
    if saved_modes:
        tty.setraw(stdin)
    try:
        while True:
            ready, _, _ = select.select([stdin, descriptor], [], [])
            if descriptor in ready and not _copy(descriptor, sys.stdout.fileno()):
                return
            if stdin in ready and not _copy(stdin, descriptor):
                return
    finally:
        if saved_modes:
            termios.tcsetattr(stdin, termios.TCSAFLUSH, saved_modes)


def _copy(source: int, target: int) -> bool:
    """Copy the available bytes, and return False if the source or the target has ended."""
    try:
        data = os.read(source, 4096)
        unwritten = data
        while unwritten:
            unwritten = unwritten[os.write(target, unwritten) :]
    except OSError:  # a terminal whose program has ended (pty(7)), or a closed pipe
        return False
    return bool(data)


def run(program: list[str]) -> int:
    """Run a program on a terminal as large as ours. Returns its exit status."""
    size = _get_window_size()
    child, terminal = pty.fork()
    if child == 0:
        termios.tcsetwinsize(0, size)
        signal.signal(signal.SIGHUP, signal.SIG_DFL)  # nohup(1) would make it ignore the end
        os.execvp(program[0], program)

    def resize(*_: object) -> None:
        termios.tcsetwinsize(terminal, _get_window_size())

    signal.signal(signal.SIGWINCH, resize)
    # Exit through an exception, so that `attach` restores the modes of our terminal.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    attach(terminal)
    os.close(terminal)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return status if status >= 0 else 128 - status


def _get_window_size() -> tuple[int, int]:
    """Return our terminal's rows and columns, or zeros if stdin is not a terminal."""
    try:
        return termios.tcgetwinsize(0)
    except termios.error:
        return 0, 0


if __name__ == "__main__":
    sys.exit(run(sys.argv[1:]))
