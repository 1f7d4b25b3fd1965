"""The chapter's `what_if`: the audit, with pacemaker's tools on a node of the student's lab."""

from pathlib import Path

from halab.audit import saved_cib, votes
from halab.audit.judge import audit, explain_refusal
from halab.audit.report import Report
from halab.audit.table import Table, tabulate_losses
from halab.cluster import pacemaker
from halab.core.errors import UsageError
from halab.lab.lab import get_current_lab

from .puzzle import SHADOW


def what_if(file: str | Path | None = None, *, shadow: str = "") -> Report | Table:
    """Audit a saved CIB, or the lab's own. For a shadow CIB, leave the judgement to the student.

    Raises UsageError for a file with which pacemaker cannot compute.
    """
    saved = None if file is None else saved_cib.read(Path(file).expanduser())
    lab = get_current_lab()
    node = next((node for node in lab if node.state == "running"), lab[1])
    if shadow:
        found = lab[1].run("cat %s", SHADOW.format(shadow))
        if not found.ok:
            fix = "check its name; `tools.hand_out(lab)` creates those of the chapter"
            raise UsageError(f'{lab[1].name} has no shadow CIB "{shadow}"', fix=fix)
        with explain_refusal():
            return tabulate_losses(node, pacemaker.parse(found.stdout, "cib"))
    if saved is not None:
        return audit(node, saved)
    conf = "/etc/corosync/corosync.conf"
    options = votes.parse_conf(node.check_output("cat %s", conf), conf)
    return audit(node, pacemaker.cib(node), corosync_options=options)
