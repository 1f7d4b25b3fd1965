"""How long a page can be gone at worst.

A drill meets one node at one moment, on a machine that may be busy. So an outage has two parts.
The configuration says how long the cluster waits, for every node and at the worst moment. The drill
says how long the cluster then works, and load stretches only that part.
"""

from dataclasses import dataclass
from pathlib import Path

from halab.core import machine_load

#: Seconds that we count at least for the cluster's decision and for the start of the site.
LEAST_WORK = 1.0


@dataclass(frozen=True)
class Outage:
    """What a client saw after a fault on the node `victim`.

    Attributes:
        gap: the seconds without a page.
        server: the node that served at the end.
        ended: whether the page came back.
        load: the tasks for each processor meanwhile.
        unnoticed: the seconds until a monitor found the fault, if the journal says so.
    """

    victim: str
    gap: float
    server: str | None
    ended: bool = True
    load: float = 1.0
    unnoticed: float | None = None

    def work(self, waited: float) -> float:
        """Return the seconds that the cluster would have worked on an idle machine.

        `waited` are the seconds of the gap in which it only waited for timeouts and delays. The
        rest is divided by the load: a gap of 16 s with 10 s of waiting gives 2 s at a load of 3.
        """
        return max(LEAST_WORK, (self.gap - waited) / max(1.0, self.load))


def read_load() -> float:
    """Return how many tasks want each processor now (proc_loadavg(5), the fourth field)."""
    runnable = Path("/proc/loadavg").read_text().split()[3].partition("/")[0]
    return int(runnable) / machine_load.count_processors()
