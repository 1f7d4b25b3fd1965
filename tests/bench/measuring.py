"""How we measure: seconds, processor seconds and memory, of halab commands and of the machine.

A *figure* is a name and a value, such as `("down", 1.2)`. The sections of the benchmark and the
programs that they run in the lab host produce figures. `Figures` collects them by name.
"""

import os
import sys
import time
from collections.abc import Callable, Iterable
from datetime import date

import psutil

from halab.core.command import build_python_command, run_here
from halab.core.errors import LabError
from tools import inputs

#: Name of the figure -> the value of each run.
Figures = dict[str, list[float]]

#: The lab that is measured. Labs side by side add a number to the name.
LAB = os.environ.get("HALAB_NAME", "bench")
#: Seconds that one command may take.
DEADLINE = 600


def conditions() -> dict[str, object]:
    """Describe the code and the machine."""
    return {
        "commit": inputs.commit(),
        "date": str(date.today()),
        "cores": os.cpu_count(),
        "memory": round(psutil.virtual_memory().total / 1e9),
    }


def timed(work: Callable[[], object]) -> float:
    """Call `work` and return its duration in seconds."""
    start = time.monotonic()
    work()
    return time.monotonic() - start


def halab(*argv: str, lab: str = LAB, deadline: float = DEADLINE, **settings: object) -> str:
    """Run a halab command and return what it prints. Raises LabError when it fails.

    `settings` are those of `halab.core.settings`: `nodes=5`.
    """
    given = [f"HALAB_{key.upper()}={value}" for key, value in settings.items()]
    command = ["env", f"HALAB_NAME={lab}", *given, *build_python_command("halab", *argv)]
    done = run_here(*command, timeout=deadline)
    if not done.ok:
        said = (done.stderr.strip() or done.stdout.strip())[-300:]
        raise LabError(f"halab {argv[0]} ended with exit status {done.status}: {said}")
    return done.stdout


def inside(module: str, *argv: str) -> str:
    """Run a module of this package in the lab host, where notebooks run; return what it prints."""
    return halab("exec", "--", sys.executable, "-m", f"tests.bench.{module}", *argv)


def processor_seconds() -> float:
    """The seconds that all processors together have worked since this machine started."""
    times = psutil.cpu_times()
    return times.user + times.nice + times.system + times.softirq + times.irq


def memory(pids: Iterable[int]) -> float:
    """The MiB that these processes use. A page that several processes share counts once (PSS)."""
    total = 0
    for pid in pids:
        try:
            total += psutil.Process(pid).memory_full_info().pss
        except psutil.Error:  # it has just ended
            continue
    return total / 2**20
