"""Labs that a command starts beside the user's own: how many fit, their processes, their end.

`halab grade` has one for each student, and `halab run` one for each branch. The name of such a lab
ends with the id of the process that is responsible for it.
"""

import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Thread
from typing import IO

import psutil

from halab.core.command import python
from halab.core.settings import load
from halab.core.timeouts import seconds

#: What one lab of three nodes needs: memory in bytes, and processor cores. Labs mostly wait.
MEMORY, CORES = 1_500_000_000, 0.5
#: Seconds in which an interrupted process must end its notebook and remove its lab.
CLEAN_UP = 120
#: Seconds that `halab down` may take.
DOWN = 600


def labs_here() -> int:
    """Return how many labs this machine holds side by side."""
    memory = psutil.virtual_memory().available // MEMORY
    cores = len(os.sched_getaffinity(0)) / CORES
    return int(max(1, min(memory, cores)))


@contextmanager
def running(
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
        reader = Thread(target=_read, args=(process.stdout, line), daemon=True)
        reader.start()
        try:
            yield process
        finally:
            process.terminate()
            try:
                process.wait(CLEAN_UP)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
            reader.join()


def _read(lines: IO[str], line: Callable[[str], None]) -> None:
    for one in lines:
        line(one.rstrip())


def remove(name: str) -> None:
    """Remove a lab, even if a signal ends this process meanwhile."""
    command = ["timeout", f"{seconds(DOWN):g}", *python("halab", "down")]
    env = os.environ | {"HALAB_NAME": name}
    subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL).wait()


def remove_orphans(pattern: re.Pattern[str]) -> list[str]:
    """Remove each lab with such a name whose process has ended. Returns their names.

    The pattern's first group is the id of that process.
    """
    found = []
    for folder in sorted(load().state.glob("*")):
        ours = pattern.fullmatch(folder.name)
        if ours and not is_halab(int(ours[1])):
            remove(folder.name)
            found.append(folder.name)
    return found


def is_halab(pid: int) -> bool:
    """True if a process of halab has this id. The kernel may reuse an id."""
    try:
        return "halab" in " ".join(psutil.Process(pid).cmdline())
    except psutil.Error:
        return False
