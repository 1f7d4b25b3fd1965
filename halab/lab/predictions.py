"""The predictions that the lab's broker records, so that a check can rely on them.

A notebook registers a prediction before it breaks something. The broker itself records whether the
power of a node was cut afterwards. Only root can write this record, unlike the student's own list
of predictions (`LabPaths.ledger`).
"""

import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace

from halab.cluster import corosync
from halab.core.errors import HalabError, StudentError
from halab.core.records import read_record, write_record
lazy from halab.core.settings import Settings
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


@dataclass(frozen=True)
class RegisteredPrediction:
    """A prediction, and what the broker saw.

    Attributes:
        seconds: how long the page would be gone, at most; None if no time was predicted.
        detection: token + consensus in force at that time, s; None if corosync ran on no node.
        power_cut: when the power of a node was cut, before the next prediction (s since the
            epoch); None if it was not.
        questions: the names of all its answers, if the broker was told them.
    """

    seconds: float | None
    detection: float | None
    power_cut: float | None = None
    questions: tuple[str, ...] = ()

    @property
    def margin(self) -> float | None:
        """By how much the bound exceeds token + consensus, s; None if one of them is unknown."""
        if self.seconds is None or self.detection is None:
            return None
        return self.seconds - self.detection


def read_predictions(settings: Settings) -> list[RegisteredPrediction]:
    """Return the predictions of this lab, in their order. Raises LabError for a damaged record."""
    path = settings.paths.predictions
    return read_record(path, list[RegisteredPrediction], fix="halab down, then halab up") or []


def register(lab: Lab, seconds: float | None, questions: tuple[str, ...] = ()) -> None:
    """Add a prediction. Raises LabError."""
    detection = None
    if seconds is not None:
        with suppress(StudentError):
            detection = sum(read_effective_timeouts(lab))
    added = RegisteredPrediction(seconds, detection, questions=questions)
    write_record(lab.settings.paths.predictions, [*read_predictions(lab.settings), added])


def record_power_cut(settings: Settings) -> None:
    """Add to the newest prediction that the power of a node is cut now. Raises LabError."""
    rows = read_predictions(settings)
    if rows and rows[-1].power_cut is None:
        rows[-1] = replace(rows[-1], power_cut=time.time())
        write_record(settings.paths.predictions, rows)


def read_effective_timeouts(lab: Iterable[Node]) -> tuple[float, float]:
    """Return token and consensus (s) from the first node on which corosync answers.

    Source: corosync.conf(5). Raises StudentError if corosync runs on no node."""
    for node in lab:
        with suppress(HalabError):
            token, consensus = corosync.timeouts(corosync.cmap(node))
            return token / 1000, consensus / 1000
    raise StudentError("corosync runs on a node", "it runs on none", "systemctl start corosync")


def detection_time(lab: Lab) -> float:
    """Return token + consensus in force (s): how long the others take to give up a silent node.

    Raises StudentError if corosync runs on no node."""
    return sum(read_effective_timeouts(lab))
