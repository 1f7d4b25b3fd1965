"""Let a check say that the checks which need it can run, even if it goes on to fail.

A check is skipped only if it cannot run, or would do harm. Most checks first establish that
something works, and then look at how it is configured. A flaw of the second kind costs only the
points of the check that has found it.
"""

from threading import Event

#: Set once the running check has called `needs_met`. The checker clears it before each check.
met = Event()


def needs_met() -> None:
    """Let the checks that need the running one run, even if it fails after this call."""
    met.set()
