"""What the audit finds. No text quotes a resource's parameter, which could be a secret."""

from dataclasses import dataclass, field

from halab.audit.repairs import Repair

#: Each kind of finding -> the chapter that teaches it. Repairs are safest in this order: a device
#: before fencing, and fencing before anything that lets the cluster move resources.
KINDS = {
    "unfenceable": "07",
    "fencing-off": "07",
    "fence-race": "14",
    "quorum-ignored": "06",
    "missing-parameter": "04",
    "unknown-parameter": "04",
    "not-promotable": "12",
    "role-without-roles": "12",
    "not-with-primary": "12",
    "runs-nowhere": "16",
    "stays-down": "16",
    "no-monitor": "04",
    "no-promoted-monitor": "12",
    "failure": "05",
    "forgotten-move": "05",
    "node-offline": "06",
    "standby": "06",
    "unmanaged": "10",
    "node-maintenance": "10",
    "maintenance-mode": "10",
}


@dataclass(frozen=True)
class Finding:
    """A fault, which fails the audit, or a remark, which does not.

    `object` names the resource, node, constraint or option. `consequence` also says what to do
    where no command can.
    """

    kind: str
    object: str
    problem: str
    consequence: str
    repair: Repair = field(default_factory=Repair)
    is_fault: bool = True

    @property
    def chapter(self) -> str:
        return KINDS[self.kind]


def sort_findings(findings: list[Finding]) -> list[Finding]:
    """Return each finding once: the faults first, in a safe order for their repairs."""
    kinds = list(KINDS)
    return sorted(
        dict.fromkeys(findings),
        key=lambda finding: (not finding.is_fault, kinds.index(finding.kind), finding.object),
    )
