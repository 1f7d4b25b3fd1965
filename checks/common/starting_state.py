"""Bring the cluster to where a chapter or a drill begins.

Its cell may have run before, or may have been interrupted.
"""

from halab.core.errors import HalabError, StudentError
from halab.course import asking, batch_runs, bookmarks, exercises
from halab.drills import faults, until
from halab.drills.node_repair import require_healthy_status
from halab.lab.lab import Lab
from halab.lab.node import Node
lazy from halab.course import questions

#: Kills pacemaker, because without a DC it would wait for one before it stops. Then removes any
#: core file of that kill, which would cost the student a point in later chapters.
END_PACEMAKER = """systemctl is-active --quiet pacemaker || exit 0
systemctl stop --no-block pacemaker; systemctl kill --signal=KILL pacemaker
systemctl stop pacemaker; systemctl reset-failed pacemaker; rm -f /var/lib/pacemaker/cores/core*"""
#: Succeeds if the CIB on a node's disk has the text that follows, also while pacemaker is stopped.
IN_CIB = "cat /var/lib/pacemaker/cib/cib.xml | grep -q "


def confirm_start_over(lab: Lab, has_work: str) -> None:
    """Ask a person before a chapter starts over, if the command `has_work` succeeds on a node.

    Many students run all cells again after a restart of the kernel. Raises UsageError to keep the
    work.
    """
    if not questions.is_interactive() and not batch_runs.is_on_students_cluster(lab):
        return
    running = tuple(node for node in lab if node.answers)
    # The bookmark is halab's record of how far the student has come in the course.
    has_moved_on = bookmarks.read(lab.settings.paths).has_left(exercises.this_kernel.chapter)
    may_have_work = questions.is_interactive() and (has_moved_on or not running)
    # Ask the nodes only if the bookmark does not answer the question already.
    if may_have_work or any(lab.each(lambda node: node.run(has_work).ok, running).values()):
        if batch_runs.is_running():
            batch_runs.refuse(batch_runs.WOULD_UNDO)
        loss = "This cell undoes work that you have done in this chapter and after it."
        if not asking.confirm(f"{loss} To go on where you stopped, answer no.", "Start over?"):
            raise asking.Declined("your work is kept", fix="go on with the cell where you stopped")


def require_measured(drills: dict, what: str) -> None:
    """Raise StudentError if a picture has nothing to draw, as in a new kernel."""
    if not drills:
        fix = "skip this picture, or repeat the drill in the cell above"
        raise StudentError(f"this kernel lacks the measurement of {what}", fix=fix)


def prepare_and_find_holder(lab: Lab) -> Node:
    """Repair the cluster if necessary, wait until it is idle, and return the address's holder."""
    # Healing takes seconds even if nothing is broken, so a first run must not pay for it.
    if not is_cluster_whole(lab):
        faults.heal(lab, settings=False)  # a constraint may be an exercise's to remove
    until.idle(lab.nodes[0])
    return lab.node(until.held(lab))


def move_address(home: Node) -> None:
    """Move the address to this node. We ban the others: a stickiness of INFINITY resists a move."""
    try:
        for node in home.lab:
            if node.name != home.name:
                home.check_output("crm_resource --resource ClusterIP --ban --node %s", node.name)
        until.held(home.lab, by=home)
    finally:
        home.run("crm_resource --resource ClusterIP --clear")


def is_cluster_whole(lab: Lab) -> bool:
    """Tell whether one node holds the address, and each sees all nodes ready and no failure."""
    if any(node.state != "running" for node in lab) or not lab.holder():
        return False
    try:
        views = lab.each(require_healthy_status).values()
    except HalabError:
        return False
    names = tuple(node.name for node in lab)
    return all(view.ready == names and not view.failures for view in views)
