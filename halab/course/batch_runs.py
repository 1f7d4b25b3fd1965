"""Protect a person's cluster from papermill, nbval and the like, where they use our kernel."""

import os
from contextlib import suppress
from typing import NoReturn

import psutil
lazy from IPython import get_ipython

from halab.core.errors import DeadlinePassed, HalabError, UsageError
from halab.core.timeouts import eventually
from halab.course import clusters
from halab.drills import lab_lock
from halab.host import saved_clusters
lazy from halab.course import questions
lazy from halab.lab.lab import Lab

#: Set in a kernel whose client is outside the lab host.
RELAYED = "HALAB_RELAYED"
#: Its value if that client is one of several workers of pytest-xdist.
PARALLEL = "parallel"
#: nbgrader sets this variable while it grades or validates a notebook.
NBGRADER = "NBGRADER_EXECUTION"
WOULD_UNDO = UsageError(
    "this run would undo work that you have done on this cluster",
    fix="first run `halab reset` with this chapter's number, which keeps your cluster",
)


def running() -> bool:
    """True if such a client runs this cell, and no person."""
    return RELAYED in os.environ and not questions.is_interactive()


def admit(lab: Lab) -> None:
    """Let a batch run count as a command, whose clusters never push out those of a person.

    Raises UsageError if another notebook is open on the cluster.
    """
    if not running():
        return
    if saved_clusters.in_a_run(lab.settings.paths):
        refuse(lab_lock.refusal(lab_lock.holder(lab.settings.paths) or "`halab run`"))
    try:  # the kernel of the chapter before may still be ending
        eventually(lambda: not _other_kernel() or clusters.is_empty(lab), within=3)
    except DeadlinePassed:
        problem = f"another notebook is open on the cluster of lab {lab.settings.name}"
        fix = "shut its kernel down, or put HALAB_NAME=another before this command"
        refuse(UsageError(problem, fix=fix))
    # A new id each time, so that even this kernel removes no cluster without a copy.
    os.environ[clusters.COMMAND] = clusters.new_command()


def on_own_cluster(lab: Lab) -> bool:
    """True if a batch run works on a cluster that a person has taken over."""
    return running() and not saved_clusters.maker(lab.settings.paths) and not clusters.is_empty(lab)


def refuse(error: HalabError) -> NoReturn:
    """Fail this cell, and in a batch run all later ones: nbval goes on after an error."""
    if os.environ.get(RELAYED) == PARALLEL:
        error.fix = "run pytest without -n, because cells and chapters must run in their order"
    code = ["from halab.core.errors import UsageError\n", f"raise UsageError({str(error)!r})\n"]
    if running() and (shell := get_ipython()):
        shell.input_transformers_cleanup.append(lambda lines: code)
    raise error from None


def _other_kernel() -> bool:
    """The lab host sees only its own processes."""
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            if process.pid != os.getpid() and "ipykernel_launcher" in process.cmdline():
                return True
    return False
