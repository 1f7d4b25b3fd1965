"""The ledger of chapter 06: what a student predicted for each fault, and what happened.

The file lies in the owner's folder of the lab, and is deleted with the lab. Its owner can write
anything into it, so no check takes points away for it (`halab.lab.predictions`).
"""

from dataclasses import dataclass, replace

from jinja2 import Template

from halab.core.errors import LabError
from halab.core.records import read_record, write_record
from halab.core.settings import Settings
from halab.drills.history import History
from halab.drills.prediction_rules import is_bound_kept, is_close_estimate
from halab.drills.probe import Probe
from halab.lab.predictions import read_effective_timeouts
lazy from halab.drills.prediction import Prediction
lazy from halab.lab.lab import Lab

TABLE = Template(
    "<table><tr>{% for word in head %}<th>{{ word }}</th>{% endfor %}</tr>"
    "{% for row in rows %}<tr>{% for cell in row %}<td>{{ cell }}</td>{% endfor %}</tr>{% endfor %}"
    "</table>",
    autoescape=True,
)


@dataclass(frozen=True)
class Row:
    """One fault of the ledger; times in seconds.

    Attributes:
        fault: the name that the chapter gives it.
        said: the gap that was predicted; None if no time was predicted.
        gap: the gap that was measured.
        double: for how long two nodes held the address.
        detection: token + consensus in force.
        estimate: `said` is an estimate, and not an upper bound.
    """

    fault: str
    said: float | None
    gap: float
    double: float
    detection: float
    estimate: bool = False

    @property
    def is_right(self) -> bool | None:
        """Whether the gap was within the bound, or near the estimate; None without either."""
        if self.said is None:
            return None
        if self.estimate:
            return is_close_estimate(self.said, self.gap)
        return is_bound_kept(self.said, self.gap)

    @property
    def mark(self) -> str:
        """✔ for a right prediction, ✘ for a broken bound, ≠ for a far estimate; else a space."""
        if self.is_right is None:
            return " "
        if self.is_right:
            return "✔"
        return "≠" if self.estimate else "✘"

    def __str__(self) -> str:
        if self.estimate:
            bound = "no time" if self.said is None else f"about {self.said:g} s"
        else:
            bound = "no bound" if self.said is None else f"within {self.said:g} s"
        return (
            f"{self.mark} {self.fault}: predicted {bound}, "
            f"the gap was {self.gap:.1f} s, two holders for {self.double:.1f} s"
        )

    @property
    def cells(self) -> tuple[str, str, str, str]:
        """The row as it appears in a table."""
        sign = "about" if self.estimate else "≤"
        bound = "–" if self.said is None else f"{sign} {self.said:g} s {self.mark}"
        return self.fault, bound, f"{self.gap:.1f} s", f"{self.double:.1f} s"


class Ledger:
    """The rows of this lab, in the order in which the faults were first tried.

    Another try of a fault replaces its row."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.path = lab.settings.paths.ledger

    @property
    def rows(self) -> list[Row]:
        """All rows that were stored."""
        return read_rows(self.lab.settings)

    def note(self, fault: str, guess: Prediction, probe: Probe) -> Row:
        """Store what was predicted for this fault, and what the probe measured.

        Raises StudentError if corosync runs on no node."""
        return self._store(self._make_row(fault, guess, probe.history))

    def enter(self, fault: str, guess: Prediction, history: History, *, goes_on: bool) -> Row:
        """Store the prediction and the measurement of an experiment, and return the row.

        The predicted time is an estimate, except for the graded power cut, where it is a bound.
        With `goes_on`, the history is the second part of a drill, and the row keeps the longer
        times.
        """
        row = replace(self._make_row(fault, guess, history), estimate=fault != "power cut")
        for earlier in self.rows:
            if goes_on and earlier.fault == fault:
                row = replace(
                    earlier, gap=max(earlier.gap, row.gap), double=max(earlier.double, row.double)
                )
        return self._store(row)

    def _make_row(self, fault: str, guess: Prediction, history: History) -> Row:
        predicted = guess.said.get("seconds")
        return Row(
            fault,
            said=float(predicted) if isinstance(predicted, (int, float)) else None,
            gap=history.longest,
            double=history.double_seconds,
            detection=sum(
                read_effective_timeouts(node for node in self.lab if node.state == "running")
            ),
        )

    def _store(self, row: Row) -> Row:
        rows = {old.fault: old for old in self.rows}
        rows[row.fault] = row
        write_record(self.path, list(rows.values()))
        return row

    def __repr__(self) -> str:
        return "\n".join(map(str, self.rows)) or "nothing was measured yet"

    def _repr_html_(self) -> str:
        head = ("fault", "predicted", "measured gap", "two holders for")
        return TABLE.render(head=head, rows=[row.cells for row in self.rows])


def read_rows(settings: Settings) -> list[Row]:
    """Return the rows that are stored with this lab; none if the file is missing or damaged."""
    try:
        path = settings.paths.ledger
        return read_record(path, list[Row], fix="run the cells of the chapter again") or []
    except LabError:
        return []
