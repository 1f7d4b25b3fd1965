"""Tell whether the machine is so busy that a missed deadline says nothing about the cluster.

Checks, incidents and runs all use this one rule before they blame a student for a missed deadline.
"""

import os

#: Above this load average per processor, a healthy cluster may miss a deadline. One lab on its own
#: stays below half of it. The limit is low on purpose: an excused deadline earns no points and is
#: tried again, whereas a deadline that is wrongly blamed on the student becomes a wrong grade.
OVERLOAD = 3


def count_processors() -> int:
    """Return how many processors this process may use."""
    return len(os.sched_getaffinity(0))


def read_load_per_processor() -> float:
    """Return the load average of the last minute, divided by the processors that we may use."""
    return os.getloadavg()[0] / count_processors()


def is_overloaded() -> bool:
    """Tell whether the load per processor is above `OVERLOAD`."""
    return read_load_per_processor() > OVERLOAD
