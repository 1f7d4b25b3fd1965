"""Read the events of corosync and pacemaker from the nodes' journals, for a drill's timeline.

The texts come from the sources: corosync 3.1 (exec/totemsrp.c, exec/vsf_quorum.c), pacemaker 2.1
and 3.0 (daemons/controld, daemons/fenced, daemons/schedulerd). Pacemaker's own test lab reads the
same ones (python/pacemaker/_cts/patterns.py). They may change with a release: an event that is not
found is missing, never guessed.
"""

import re
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Annotated, Any

from pydantic import BaseModel, Field, ValidationError

from halab.cluster.clock import ClockStepped, refuse_step
from halab.cluster.fencing import read_clock
from halab.core.errors import HalabError, StudentError
from halab.core.shell import Shell

#: Kind of event -> the program that logs it, and a pattern for its message. The pattern's group, if
#: it has one, becomes `Event.about`, such as the name of a node or of a resource.
PATTERNS = {
    "token lost": ("corosync", r"\[TOTEM \] A processor failed, forming new configuration"),
    "membership": ("corosync", r"\[TOTEM \] A new membership \(\S+\) was formed\. ?(Members.*)?"),
    "quorum lost": ("corosync", r"\[QUORUM\] This node is within the non-primary component"),
    "transition": ("pacemaker-schedulerd", r"Calculated transition (\d+)"),
    "fencing": (
        "pacemaker-controld",
        r"Requesting fencing \(\w+\) (?:targeting|of) node (\S+)",
    ),
    "fenced": (
        "pacemaker-fenced",
        r"Operation '(?:reboot|off)' targeting (\S+) by \S+ for \S+: (?:OK|complete)",
    ),
    "starting": (
        "pacemaker-controld",
        r"Requesting local execution of start operation for (\S+) on \S+",
    ),
    "started": (
        "pacemaker-controld",
        r"Result of start operation for (\S+) on \S+: (?i:ok)",
    ),
    "stopped": (
        "pacemaker-controld",
        r"Result of stop operation for (\S+) on \S+: (?i:ok)",
    ),
    "failed": (
        "pacemaker-controld",
        r"Result of (?:start|stop) operation for (\S+) on \S+: (?i:(?!ok))",
    ),
}
PROGRAMS = sorted({program for program, _ in PATTERNS.values()})

#: A time stamp of the journal, in µs, as a 64-bit number.
Stamp = Annotated[int, Field(ge=0, lt=2**63)]


class Entry(BaseModel):
    """One line of `journalctl --output=json` (journalctl(1), systemd.journal-fields(7))."""

    arrived: Stamp = Field(alias="__REALTIME_TIMESTAMP")
    sent: Stamp | None = Field(None, alias="_SOURCE_REALTIME_TIMESTAMP")
    monotonic: Stamp | None = Field(None, alias="__MONOTONIC_TIMESTAMP")
    boot: str | None = Field(None, alias="_BOOT_ID")
    program: Any = Field(None, alias="SYSLOG_IDENTIFIER")
    message: Any = Field(None, alias="MESSAGE")  # a list of bytes where it is no text


@dataclass(frozen=True, order=True)
class Event:
    """When (s), on which node, what kind of event (a key of `PATTERNS`), and what it is about."""

    at: float
    node: str
    kind: str
    about: str = ""

    def __str__(self) -> str:
        return f"{self.kind} {self.about}".strip()


def parse_journal(text: str, node: str, offset: float = 0.0) -> list[Event]:
    """Return the events in `journalctl --output=json`, with `offset` seconds subtracted.

    An event's time is the sender's where the journal has it, else that of its arrival. Raises
    StudentError for output of any other form.
    """
    parsed = []
    for line in _split_lines(text):
        try:
            entry = Entry.model_validate_json(line)
        except ValidationError:
            raise StudentError(
                f"the journal of {node} as JSON, one entry a line", line[:100]
            ) from None
        if not isinstance(entry.message, str):
            continue
        at = (entry.sent or entry.arrived) / 1e6 - offset
        for kind, (program, pattern) in PATTERNS.items():
            match = re.search(pattern, entry.message) if entry.program == program else None
            if match:
                about = match[1] if match.groups() else ""
                parsed.append(Event(at, node, kind, about or ""))
    return parsed


def measure_clock_step(text: str) -> float:
    """Return the largest step of the wall clock between entries of one boot, in seconds.

    Each entry has both clocks (systemd.journal-fields(7), "Address Fields"); one without them is
    passed over.
    """
    offsets: dict[str, list[float]] = {}
    for line in _split_lines(text):
        try:
            entry = Entry.model_validate_json(line)
        except ValidationError:
            continue
        if entry.boot is not None and entry.monotonic is not None:
            offset = (entry.arrived - entry.monotonic) / 1e6
            offsets.setdefault(entry.boot, []).append(offset)
    return max(
        (max(boot_offsets) - min(boot_offsets) for boot_offsets in offsets.values()), default=0.0
    )


def _split_lines(text: str) -> list[str]:
    """Return the non-empty lines. str.splitlines would also split a message at U+2028."""
    lines = text.split("\n")
    return [line for line in lines if line]


def measure_clock_offset(node: Shell) -> float:
    """Return how many seconds the node's wall clock is ahead of our monotonic clock.

    Exact to half the time that the question takes, which is some ms. Containers share the machine's
    clock, virtual machines do not.
    """
    readings = []
    for _ in range(3):
        sent = time.monotonic()
        node_time = read_clock(node)
        received = time.monotonic()
        # (how long the question took, the offset): `min` then picks the quickest reading.
        readings.append((received - sent, node_time - (sent + received) / 2))
    return min(readings)[1]


def read_events(nodes: Iterable[Shell], zero: float, since: float = 0.0) -> list[Event]:
    """Return the events in the nodes' journals, sorted by time.

    `zero` is a value of time.monotonic(). The events' times and `since` count seconds from it, and
    events before `since` are left out. A node that does not answer adds nothing, and one that was
    powered off may have lost its last entries. Raises ClockStepped if a node's wall clock was set
    in between.
    """
    filters = " ".join(f"--identifier={name}" for name in PROGRAMS)
    command = f"journalctl --output=json --quiet --no-pager {filters} --since=@%s"
    all_events: list[Event] = []
    for node in nodes:
        try:
            offset = measure_clock_offset(node) + zero
            text = node.check_output(command, round(offset + since, 3))
            refuse_step(node.name, measure_clock_step(text))
            parsed = parse_journal(text, node.name, offset)
        except ClockStepped:
            raise
        except HalabError:
            continue
        all_events += [event for event in parsed if event.at >= since]
    return sorted(all_events)
