"""The record of a lab's incidents. Only root writes it, so that a check can believe it."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Literal

from pydantic import BaseModel

from halab.access.http import ask
from halab.core.errors import HalabError
from halab.core.locks import lock_or_wait
from halab.core.paths import LabPaths
from halab.core.records import read_record, write_record
from halab.core.settings import Settings
from halab.host import saved_clusters
from halab.lab.incident_results import Criterion, Debriefing

#: The limit for the entries in `Attempt.served`, because a service may flap for weeks.
MOST_CHANGES = 500


class Result(BaseModel):
    """The verdicts of a check that failed, and the state of the cluster for which they hold."""

    verdicts: str
    state: str
    #: What the chapters' checks say, which may name the cause. None if they have not run yet.
    details: str | None = None
    #: `verdicts` as fields. The records of halab 0.8 and earlier lack them.
    criteria: list[Criterion] = []


class Attempt(BaseModel):
    """The last attempt at one incident. Times are in seconds since 1970."""

    name: str
    seed: int
    state: Literal["open", "solved", "given up", "abandoned"] = "open"
    started: float
    hints: int = 0
    #: When the student saw the details of a check, which may name the cause.
    explained: list[float] = []
    #: When each check began. The last one of a solved incident ends the time to repair.
    checks: list[float] = []
    #: (time, node) for each change of the node that serves the page. The node is None in an outage.
    served: list[tuple[float, str | None]] = []
    #: True while a check runs. It crashes nodes, so outages are not recorded meanwhile.
    checking: bool = False
    #: False on the cluster of an optional chapter, where one node's page is not the service.
    watched: bool = True
    #: Lines of the nodes' logs, read before the first check could add its own.
    logged: list[str] = []
    debriefing: str = ""
    #: `debriefing` as fields. The records of halab 0.8 and earlier lack them.
    debriefing_parts: Debriefing | None = None
    #: A digest of the setup as the fault left it.
    broken: str = ""
    #: What the last check said, unless it ended without a verdict.
    result: Result | None = None
    #: Why the last check ended without a verdict; empty if it had one.
    no_verdict: str = ""


def read_attempts(paths: LabPaths) -> list[Attempt]:
    """Return all attempts, the newest last. Raises LabError for a damaged record."""
    path = paths.records / "incidents.json"
    return read_record(path, list[Attempt], fix=f"as root, remove {path}") or []


def find_open_attempt(paths: LabPaths) -> Attempt | None:
    """Return the attempt that is open, or None."""
    return next((attempt for attempt in read_attempts(paths) if attempt.state == "open"), None)


def work_lock(paths: LabPaths) -> Path:
    """Return the lock file of a start or a check, which holds it until it has cleaned up."""
    return paths.records / "incident-work.lock"


@contextmanager
def edit_attempts(paths: LabPaths) -> Iterator[list[Attempt]]:
    """Yield the list of attempts for editing, and save it after the block. Needs root."""
    with lock_or_wait(paths.records / "incidents.lock", lambda: None):
        all_attempts = read_attempts(paths)
        yield all_attempts
        write_record(paths.records / "incidents.json", all_attempts)


def abandon(paths: LabPaths) -> None:
    """End the open attempt, because other disks take the place of the broken cluster."""
    with suppress(HalabError):  # a damaged record must not keep a student from a reset
        if find_open_attempt(paths):
            with edit_attempts(paths) as all_attempts:
                all_attempts[-1].state = "abandoned"


def watch(settings: Settings, ended: threading.Event) -> None:
    """While an incident is open, request the page every second, and record each change."""
    while not ended.wait(1):
        with suppress(HalabError, OSError):
            attempt = find_open_attempt(settings.paths)
            if not attempt or not attempt.watched or attempt.checking:
                continue
            if saved_clusters.stopped_mark(settings.paths).exists():
                continue
            node = ask(f"http://{settings.virtual_ip}/", 2)
            if not attempt.served or attempt.served[-1][1] != node:
                with edit_attempts(settings.paths) as all_attempts:
                    del all_attempts[-1].served[MOST_CHANGES:]
                    all_attempts[-1].served.append((time.time(), node))
