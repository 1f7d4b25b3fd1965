"""What the live picture shows of an open incident: its name, its clock and its ticket.

The incident's file and its record also hold the cause. So the picture opens no such file, and
passes on only the name and the times of the record. The machine's side gives the ticket.
"""

import time
from contextlib import suppress

from halab.core.errors import LabError
from halab.core.paths import LabPaths
from halab.host.broker import Client, read_answer
from halab.lab import incident_record


def read_clock(paths: LabPaths) -> dict | None:
    """Return the open incident's name, its start and its age in seconds; None without one.

    The age is computed here, because a browser's clock may differ from ours.
    """
    with suppress(LabError):  # a damaged record must not hide the cluster
        if attempt := incident_record.find_open_attempt(paths):
            return {
                "name": attempt.name,
                "started": attempt.started,
                "seconds": time.time() - attempt.started,
            }
    return None


def fetch_ticket(paths: LabPaths) -> str:
    """Return the open incident's ticket. This starts a program, so ask once. Raises HalabError."""
    talk = Client(paths.broker).talk("incident", action="ticket", name="", seed=0)
    with talk as link, link.makefile("rb") as answers:
        return read_answer(answers, "incident")
