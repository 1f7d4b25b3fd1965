"""The table of losses, as text and as HTML."""

from dataclasses import dataclass, field

from halab.audit.losses import Loss, simulate_losses
from halab.audit.starting_point import settle
from halab.audit.votes import assume_votes
from halab.audit.wording import escape_controls
from halab.cluster.pacemaker import Element
from halab.core.shell import Shell
from halab.core.template import render

HEADINGS = ("fenced", "moves", "restarts", "stays down", "not survived, because")
#: What holds for every simulation.
GENERAL_NOTES = [
    "We assumed that every fencing, start and stop succeeds, and that agents change no attributes, "
    "such as promotion scores. A CIB does not tell whether that is so.",
    "This is the answer of the lab's pacemaker, and another version may decide differently.",
]


@dataclass
class Row:
    """What the loss of one node does. `title` is its name, with what else the loss means.

    `reasons` say why the loss is not survived.
    """

    node: str
    title: str
    fenced: list[str]
    moves: list[str]
    restarts: list[str]
    stays_down: list[str]
    reasons: list[str] = field(default_factory=list)

    @property
    def columns(self) -> dict[str, list[str]]:
        """Heading -> the entries under it, safe for a terminal."""
        columns = self.fenced, self.moves, self.restarts, self.stays_down, self.reasons
        return {
            heading: list(map(escape_controls, texts))
            for heading, texts in zip(HEADINGS, columns, strict=True)
        }


@dataclass(frozen=True)
class Table:
    """A row for each node, and notes on what we assumed."""

    rows: list[Row]
    notes: list[str]

    def format_rows(self) -> str:
        """Return the rows as text, without the notes."""
        lines = []
        for row in self.rows:
            lines.append(f"If we lose {escape_controls(row.title)}:")
            *effects, (because, reasons) = row.columns.items()
            for heading, texts in effects:
                lines.append(f"  {heading}: {'; '.join(texts) or 'nothing'}")
            lines += [f"  {because} {reason}" for reason in reasons]
        return "\n".join(lines)

    def format_notes(self) -> str:
        """Return the notes as text."""
        return "\n".join(map(escape_controls, self.notes))

    def __repr__(self) -> str:
        return f"{self.format_rows()}\n{self.format_notes()}"

    def _repr_html_(self) -> str:
        table = [["if we lose", *HEADINGS]]
        for row in self.rows:
            *effects, reasons = ("\n".join(texts) for texts in row.columns.values())
            table.append([row.title, *(text or "nothing" for text in effects), reasons])
        if not any(row.reasons for row in self.rows):
            table = [line[:-1] for line in table]
        return render("table.html.j2", table=table, notes=self.notes)


def make_row(loss: Loss) -> Row:
    """Return the row for a loss, as the scheduler plans it."""
    title = loss.node
    if not loss.transitions:
        title += ", the last node"
    elif not loss.keeps_quorum:
        title += ", and with it the quorum"
    if loss.stays_unclean:
        title += " (it stays unclean, because the cluster does not fence it)"
    effects = loss.describe()
    return Row(loss.node, title, loss.fenced, effects.moves, effects.restarts, effects.stays_down)


def tabulate_losses(shell: Shell, cib: Element) -> Table:
    """Return what the scheduler plans for each loss, without a judgement. Raises StudentError."""
    cluster = settle(shell, cib)
    votes = assume_votes(cluster)
    losses = simulate_losses(shell, cluster, votes, report_progress=lambda step: None)
    not_judged = [f"Not judged: {text}." for text in cluster.not_judged]
    notes = [*cluster.notes, *not_judged, votes.note, *GENERAL_NOTES]
    return Table([make_row(loss) for loss in losses], notes)
