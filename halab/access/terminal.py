"""Terminals of a program's own, joined to whoever types.

    python terminal.py PROGRAM ARGUMENT…

runs a program on a terminal of its own, and joins that terminal to stdin and stdout. `virsh
console` works on a terminal only (virsh(1)). A program that must not type on ours gets one, too.
When stdin ends, the terminal is gone, and its program gets SIGHUP (pty(7)). This file imports
nothing of halab, so that it starts quickly.
"""

import os
import pty
import select
import signal
import sys
import termios
import tty


def attach(other: int) -> None:
    """Join this process's stdin and stdout to a descriptor, until one of the two ends."""
    person = sys.stdin.fileno()
    before = termios.tcgetattr(person) if os.isatty(person) else None
    if before:
        tty.setraw(person)
    try:
        while True:
            ready, _, _ = select.select([person, other], [], [])
            if other in ready and not _copy(other, sys.stdout.fileno()):
                return
            if person in ready and not _copy(person, other):
                return
    finally:
        if before:
            termios.tcsetattr(person, termios.TCSAFLUSH, before)


def _copy(source: int, target: int) -> bool:
    """Copy what is there. False when the source has ended, or the target."""
    try:
        data = os.read(source, 4096)
        left = data
        while left:
            left = left[os.write(target, left) :]
    except OSError:  # a terminal whose program has ended (pty(7)), or a closed pipe
        return False
    return bool(data)


def run(program: list[str]) -> int:
    """Run a program on a terminal as large as ours. Returns its exit status."""
    size = _size()
    child, terminal = pty.fork()
    if child == 0:
        termios.tcsetwinsize(0, size)
        signal.signal(signal.SIGHUP, signal.SIG_DFL)  # nohup(1) would make it ignore the end
        os.execvp(program[0], program)

    def resize(*_: object) -> None:
        termios.tcsetwinsize(terminal, _size())

    signal.signal(signal.SIGWINCH, resize)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))  # ours is repaired
    attach(terminal)
    os.close(terminal)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return status if status >= 0 else 128 - status


def _size() -> tuple[int, int]:
    """Our terminal's rows and columns; zeros, which mean unknown, when stdin is none."""
    try:
        return termios.tcgetwinsize(0)
    except termios.error:
        return 0, 0


if __name__ == "__main__":
    sys.exit(run(sys.argv[1:]))
