"""Would the cluster of a CIB survive? `halab audit` and the chapter's `what_if` both ask here."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from html import escape
from pathlib import Path

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError, UsageError
from halab.core.shell import Shell
from halab.lab.lab import get_current_lab

from . import saved_cib
from .flaws import Flaw, flaws
from .losses import Losses, losses
from .puzzle import SHADOW
from .simulation import Refused


@dataclass(frozen=True)
class Audit:
    """What the loss of each node would do, and the flaws of the configuration."""

    losses: Losses
    flaws: list[Flaw]

    @property
    def fatal(self) -> list[str]:
        """The nodes whose loss leaves something down. The scheduler takes any fencing on trust."""
        before = self.losses.before
        busy = {one.node for one in before.running if one.resource not in before.devices}
        stuck = {flaw.object for flaw in self.flaws if flaw.kind == "unfenceable"} & busy
        return [row.node for row in self.losses.rows if row.stays_down or row.node in stuck]

    @property
    def verdict(self) -> str:
        if self.fatal:
            return f"Not everything survives the loss of {' or '.join(self.fatal)}."
        before = self.losses.before
        if {one.resource for one in before.running} <= before.devices:
            return "No service runs in this cluster, so none can be lost."
        return "Everything that runs survives the loss of each node."

    @property
    def json(self) -> dict[str, object]:
        return {
            "survives": not self.fatal,
            "verdict": self.verdict,
            "losses": [row._asdict() for row in self.losses.rows],
            "findings": [asdict(flaw) for flaw in self.flaws],
            "notes": self.losses.notes,
        }

    @property
    def _findings(self) -> str:
        lines = ["Findings, worst first:" if self.flaws else "No findings."]
        for number, flaw in enumerate(self.flaws, 1):
            lines.append(f"{number}. {flaw.problem}. {flaw.consequence} (chapter {flaw.chapter})")
            lines += [f"     {flaw.crm}", f"     {flaw.pcs}"]
        return "\n".join(lines)

    def __repr__(self) -> str:
        notes = "\n".join(self.losses.notes)
        return "\n\n".join([self.verdict, self.losses.table, self._findings, notes])

    def _repr_html_(self) -> str:
        above, below = (f"<pre>{escape(text)}</pre>" for text in (self.verdict, self._findings))
        return above + self.losses._repr_html_() + below


def audit(shell: Shell, cib: Element, *, quorum_device: bool = False) -> Audit:
    """Raises UsageError for a CIB with which pacemaker cannot compute."""
    with _refusal():
        found = losses(shell, cib, quorum_device=quorum_device)
        seen = flaws(shell, found.before)
    # Only the side with the device's vote may fence.
    return Audit(found, [one for one in seen if not (quorum_device and one.kind == "fence-race")])


def what_if(file: str | Path | None = None, *, shadow: str = "") -> Audit | Losses:
    """Audit a saved CIB, or the lab's own. For a shadow CIB, leave the findings to the student.

    Raises UsageError for a file with which pacemaker cannot compute.
    """
    cib = None if file is None else saved_cib.read(Path(file).expanduser())
    lab = get_current_lab()
    node = next((node for node in lab if node.state == "running"), lab[1])
    if not shadow and cib is not None:
        return audit(node, cib)
    if not shadow:
        has_device = node.run("corosync-cmapctl -g quorum.device.model").stdout.startswith("quorum")
        return audit(node, pacemaker.cib(node), quorum_device=has_device)
    found = lab[1].run("cat %s", SHADOW.format(shadow))
    if not found.ok:
        fix = "check its name; `tools.hand_out(lab)` creates those of the chapter"
        raise UsageError(f'{lab[1].name} has no shadow CIB "{shadow}"', fix=fix)
    with _refusal():
        return losses(node, pacemaker.parse(found.stdout, "cib"))


@contextmanager
def _refusal() -> Iterator[None]:
    try:
        yield
    except StudentError as error:  # pacemaker's own words stay out, because they quote values
        why = error.expected if isinstance(error, Refused) else "pacemaker refuses its resources"
        fix = "run `crm_verify -V -x FILE` and `crm_simulate -S -x FILE` on its own cluster"
        raise UsageError(f"cannot simulate this CIB: {why}", fix=fix) from None
