"""Identify a process reliably, so that another program can find it or kill it later.

Pids are reused, so we also record the start in clock ticks since boot, and the boot's id. The wall
clock would not do: it changes with NTP, and when a laptop wakes up.
"""

import ctypes
import os
import signal
import time
from dataclasses import dataclass
from pathlib import Path

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_PIDFD_SEND_SIGNAL = 424  # asm/unistd.h, on amd64 and arm64
_PIDFD_OPEN = 434


@dataclass(frozen=True)
class Process:
    """A pid, the process's start in clock ticks since boot, and the boot's id."""

    pid: int
    ticks: int
    boot: str

    @classmethod
    def from_pid(cls, pid: int) -> Process:
        """Return the process that has this pid now. Raises ProcessLookupError."""
        _, ticks = _read_stat(pid)
        return cls(pid, ticks, BOOT_ID.read_text().strip())

    @property
    def alive(self) -> bool:
        """True if this process is still running. A zombie counts as ended."""
        try:
            state, ticks = _read_stat(self.pid)
        except ProcessLookupError:
            return False
        is_same_process = ticks == self.ticks and self.boot == BOOT_ID.read_text().strip()
        return is_same_process and state not in "ZX"

    @property
    def age(self) -> float:
        """How long ago it started, in seconds; the time that the machine slept counts."""
        started = self.ticks / os.sysconf("SC_CLK_TCK")
        return time.clock_gettime(time.CLOCK_BOOTTIME) - started

    def kill(self) -> None:
        """Kill it with SIGKILL, if it has not ended.

        A later process with the same pid is safe: an open /proc/PID stands for one process only
        (pidfd_send_signal(2)).
        """
        try:
            handle = os.open(f"/proc/{self.pid}", os.O_RDONLY | os.O_DIRECTORY)
        except FileNotFoundError, ProcessLookupError:
            return
        try:
            if self.alive:
                _send_sigkill(handle)
        except ProcessLookupError:
            pass
        finally:
            os.close(handle)

    @property
    def children(self) -> list[int]:
        """The pids of its children, oldest first; empty when it has ended."""
        try:
            text = Path(f"/proc/{self.pid}/task/{self.pid}/children").read_text()
        except FileNotFoundError, ProcessLookupError:
            return []
        return [int(pid) for pid in text.split()]


def _send_sigkill(handle: int) -> None:
    """Send SIGKILL through a pidfd, for which conda's Python has no function. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.syscall(_PIDFD_SEND_SIGNAL, handle, signal.SIGKILL, None, 0) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def pidfd_open(pid: int) -> int:
    """Return a pidfd, as `os.pidfd_open` does; conda's Python lacks that. Raises OSError."""
    handle: int = ctypes.CDLL(None, use_errno=True).syscall(_PIDFD_OPEN, pid, 0)
    if handle < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return handle


def _read_stat(pid: int) -> tuple[str, int]:
    """Return a process's state letter and its start in ticks. Raises ProcessLookupError."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text(errors="replace")
    except FileNotFoundError, ProcessLookupError:
        raise ProcessLookupError(f"no process {pid}") from None
    # The name, in parentheses, may contain any character. Fields 3 and 22 are state and starttime.
    fields = text.rpartition(")")[2].split()
    return fields[0], int(fields[19])
