"""Count, run and remove the labs that a command starts beside the user's own.

`halab grade` has one for each student, and `halab run` one for each branch. The name of such a lab
ends with the id of the process that is responsible for it.
"""

import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Thread
from typing import IO

import psutil

from halab.core.command import build_python_command
from halab.core.settings import Settings, load
from halab.core.timeouts import seconds
from halabctl.root_side import inotify

#: What one lab of three nodes needs: memory in bytes, and processor cores. Labs mostly wait.
MEMORY, CORES = 1_500_000_000, 0.5
#: The cores that we leave to a lab in which a student works, and which is idle most of the time.
STUDENT_CORES = 0.1
#: The memory limit of a container, with cgroups v2 and v1. psutil sees the whole machine.
LIMITS = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")
#: Seconds in which an interrupted process must end its notebook and remove its lab.
CLEAN_UP_SECONDS = 120
#: Seconds that `halab down` may take.
DOWN_SECONDS = 600


def read_free_memory() -> int:
    """Return the bytes of memory that new programs can get."""
    free = psutil.virtual_memory().available
    for limit in LIMITS:
        with suppress(OSError, ValueError):  # "max" is no limit
            free = min(free, int(Path(limit).read_text()))
    return free


def count_possible_labs(settings: Settings | None = None, *, student_labs: int = 0) -> int:
    """Return how many labs this machine holds side by side, by default of three containers.

    `student_labs` run beside them. They have their memory already, so it is no longer free.
    """
    memory_per_lab = MEMORY
    if settings and settings.capabilities.boots_kernel:
        memory_per_lab += settings.nodes * settings.memory * 2**20  # the setting is in MiB
    limit_by_memory = read_free_memory() // memory_per_lab
    limit_by_cores = (len(os.sched_getaffinity(0)) - student_labs * STUDENT_CORES) / CORES
    limit_by_inotify = inotify.count_fitting_labs(settings.nodes if settings else 3) - student_labs
    return int(max(1, min(limit_by_memory, limit_by_cores, limit_by_inotify)))


@contextmanager
def run_in_background(
    command: list[str],
    line: Callable[[str], None],
    *,
    errors: IO[str] | int = subprocess.STDOUT,
    env: dict[str, str] | None = None,
) -> Iterator[subprocess.Popen[str]]:
    """Run a command in a session of its own, and end it with the block.

    Another thread calls `line` with each line that it prints. If the thread that started it is
    killed, the kernel sends SIGTERM to the command, which then removes its lab.
    """
    with subprocess.Popen(
        ["setpriv", "--pdeathsig", "TERM", *command],
        env=os.environ | (env or {}),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=errors,
        text=True,
        errors="replace",
        start_new_session=True,
    ) as process:
        reader = Thread(target=_forward_lines, args=(process.stdout, line), daemon=True)
        reader.start()
        try:
            yield process
        finally:
            process.terminate()
            try:
                process.wait(CLEAN_UP_SECONDS)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
            reader.join()


def _forward_lines(lines: IO[str], line: Callable[[str], None]) -> None:
    for text in lines:
        line(text.rstrip())


def remove(name: str) -> None:
    """Remove a lab, even if a signal ends this process meanwhile."""
    command = [
        "timeout",
        f"{seconds(DOWN_SECONDS):g}",
        *build_python_command("halab", "down", "--yes"),
    ]
    env = os.environ | {"HALAB_NAME": name}
    subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL).wait()


def remove_orphans(pattern: re.Pattern[str]) -> list[str]:
    """Remove each lab with such a name whose process has ended. Returns their names.

    The pattern's first group is the id of that process.
    """
    removed = []
    for folder in sorted(load().state.glob("*")):
        match = pattern.fullmatch(folder.name)
        if match and not is_halab(int(match[1])):
            remove(folder.name)
            removed.append(folder.name)
    return removed


def is_halab(pid: int) -> bool:
    """Tell whether a process of halab has this id. The kernel may have reused the id."""
    try:
        return "halab" in " ".join(psutil.Process(pid).cmdline())
    except psutil.Error:
        return False
