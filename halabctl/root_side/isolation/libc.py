"""System calls that Python has no function for. All raise OSError."""

import ctypes
import os
import signal
from pathlib import Path

_MNT_DETACH = 2  # umount(2)
_PR_SET_PDEATHSIG = 1  # prctl(2)

_libc = ctypes.CDLL(None, use_errno=True)


def syscall(number: int, *args: object) -> int:
    """Make the system call of this number, and return its result (syscall(2))."""
    return _check_result(_libc.syscall(number, *args))


def mount_tmpfs(folder: Path, options: str) -> None:
    """Mount a new tmpfs with these options (mount(2), tmpfs(5))."""
    flags = ctypes.c_ulong(0)
    _check_result(_libc.mount(b"halab", bytes(folder), b"tmpfs", flags, options.encode()))


def unmount(folder: Path) -> None:
    """Remove the topmost mount of a folder, even if it is in use (umount(2))."""
    _check_result(_libc.umount2(bytes(folder), _MNT_DETACH))


def end_with_parent() -> None:
    """Let the kernel send SIGTERM to this process when its parent ends (prctl(2))."""
    _check_result(_libc.prctl(_PR_SET_PDEATHSIG, signal.SIGTERM))


def _check_result(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return int(result)
