"""The result of an audit. Its first line, its JSON and its exit code all come from `survives`."""

from dataclasses import asdict, dataclass
from html import escape

from halab.audit.findings import Finding
from halab.audit.table import Table
from halab.audit.wording import escape_controls, join_names


@dataclass(frozen=True)
class Report:
    """What the loss of each node would do, and what the audit has found.

    `down_now` names the services that are down before any loss. Each entry of `not_judged` names
    something, and says why the audit cannot judge it.
    """

    table: Table
    findings: list[Finding]
    down_now: list[str]
    not_judged: list[str]

    @property
    def faults(self) -> list[Finding]:
        return [finding for finding in self.findings if finding.is_fault]

    @property
    def fatal_nodes(self) -> list[str]:
        """The nodes whose loss the cluster does not survive."""
        return [row.node for row in self.table.rows if row.reasons]

    @property
    def survives(self) -> bool:
        """True if every service runs, survives each loss, and nothing casts doubt on that."""
        return not (self.down_now or self.fatal_nodes or self.faults or self.not_judged)

    @property
    def verdict(self) -> str:
        """The first line."""
        if self.survives:
            return "Every service runs, and survives the loss of each node."
        sentences = []
        if self.down_now:
            sentences.append(f"Down now: {join_names(self.down_now)}.")
        if nodes := [row.node for row in self.table.rows if row.stays_down]:
            sentences.append(f"Not everything survives the loss of {join_names(nodes, 'or')}.")
        kinds = [finding.kind for finding in self.faults]
        if nodes := [finding.object for finding in self.faults if finding.kind == "unfenceable"]:
            sentences.append(f"No device can fence {join_names(nodes, 'or')}.")
        if "fencing-off" in kinds:
            sentences.append("Fencing is off, so no loss of a node is safe.")
        if not sentences and self.faults:
            count = f"{len(kinds)} faults. The first" if len(kinds) > 1 else "a fault"
            sentences.append(
                f"The failover is not proved, because of {count}: {self.faults[0].problem}."
            )
        if not sentences and self.fatal_nodes:
            sentences.append(f"The loss of {join_names(self.fatal_nodes, 'or')} is not safe.")
        if self.not_judged:
            sentences.append(f"Not judged: {'; '.join(self.not_judged)}.")
        return escape_controls(" ".join(sentences))

    @property
    def json(self) -> dict[str, object]:
        return {
            "survives": self.survives,
            "verdict": self.verdict,
            "down_now": self.down_now,
            "not_judged": self.not_judged,
            "losses": [asdict(row) | {"survives": not row.reasons} for row in self.table.rows],
            "findings": [
                {
                    "kind": finding.kind,
                    "level": "fault" if finding.is_fault else "remark",
                    "object": finding.object,
                    "problem": finding.problem,
                    "consequence": finding.consequence.strip(),
                    "crm": " && ".join(finding.repair.crm),
                    "pcs": " && ".join(finding.repair.pcs),
                    "chapter": finding.chapter,
                }
                for finding in self.findings
            ],
            "notes": self.table.notes,
        }

    def _format_findings(self) -> str:
        if not self.findings:
            return "No findings."
        lines = ["Findings, in a safe order for their repairs:"]
        for number, finding in enumerate(self.findings, 1):
            level = "Fault" if finding.is_fault else "Remark"
            sentences = f"{finding.problem}. {finding.consequence}".strip()
            lines.append(f"{number}. {level}: {sentences} (chapter {finding.chapter})")
            first = next(other for other in self.findings if other.repair == finding.repair)
            if finding.repair.crm and first is not finding:
                lines.append(
                    f"     (The repair of {self.findings.index(first) + 1} ends this, too.)"
                )
                continue
            for commands in dict.fromkeys([finding.repair.crm, finding.repair.pcs]):
                # The steps for one tool form one command line, which ends at the first error.
                lines += [f"     {command} &&" for command in commands[:-1]]
                lines += [f"     {command}" for command in commands[-1:]]
        return "\n".join(map(escape_controls, lines))

    def __repr__(self) -> str:
        parts = self.verdict, self.table.format_rows(), self._format_findings()
        return "\n\n".join([*parts, self.table.format_notes()])

    def _repr_html_(self) -> str:
        verdict, findings = (
            f'<pre style="white-space:pre-wrap">{escape(text)}</pre>'
            for text in (self.verdict, self._format_findings())
        )
        return verdict + self.table._repr_html_() + findings
