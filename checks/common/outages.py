"""How long a page can be gone at worst.

A drill meets one node at one moment, on a machine that may be busy. So an outage has two parts.
The configuration says how long the cluster waits, for every node and at the worst moment. The drill
says how long the cluster then works, and load stretches only that part.
"""

import os
from dataclasses import dataclass
from pathlib import Path

#: Seconds that we count at least for the cluster's decision and for the start of the site.
LEAST_WORK = 1.0


@dataclass(frozen=True)
class Outage:
    """After a fault on `victim`: the seconds without a page, and who served at the end.

    `ended`: the page came back. `load`: tasks for each processor meanwhile. `unnoticed`: seconds
    until a monitor found the fault, if the journal says so.
    """

    victim: str
    gap: float
    server: str | None
    ended: bool = True
    load: float = 1.0
    unnoticed: float | None = None

    def work(self, waited: float) -> float:
        """The seconds that an idle machine would have needed besides this wait."""
        return max(LEAST_WORK, (self.gap - waited) / max(1.0, self.load))


def load() -> float:
    """How many tasks want each of our processors now (proc_loadavg(5), the fourth field)."""
    runnable = Path("/proc/loadavg").read_text().split()[3].partition("/")[0]
    return int(runnable) / len(os.sched_getaffinity(0))


def load_average() -> float:
    """The machine's load for each of its processors, as the average of the last minute."""
    return os.getloadavg()[0] / (os.cpu_count() or 1)
