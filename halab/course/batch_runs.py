"""Protect a person's cluster from batch runs: papermill, nbval and the like on halab's kernel."""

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


def is_running() -> bool:
    """Tell whether a program outside the lab host runs this cell, rather than a person."""
    return RELAYED in os.environ and not questions.is_interactive()


def admit(lab: Lab) -> None:
    """Register a batch run as a command, so that its clusters never push out those of a person.

    Does nothing outside a batch run. Raises UsageError if a command or another notebook is using
    the cluster.
    """
    if not is_running():
        return
    if saved_clusters.is_run_in_progress(lab.settings.paths):
        refuse(lab_lock.make_refusal(lab_lock.read_holder(lab.settings.paths) or "`halab run`"))
    try:  # the kernel of the chapter before may still be ending
        eventually(lambda: not _has_other_kernel() or clusters.is_empty(lab), within=3)
    except DeadlinePassed:
        problem = f"another notebook is open on the cluster of lab {lab.settings.name}"
        fix = "shut its kernel down, or put HALAB_NAME=another before this command"
        refuse(UsageError(problem, fix=fix))
    # A new id each time, so that even this kernel removes no cluster without a copy.
    os.environ[clusters.COMMAND_VARIABLE] = clusters.make_command_id()


def is_on_students_cluster(lab: Lab) -> bool:
    """Tell whether a batch run is working on a cluster that a person has taken over."""
    return (
        is_running()
        and not saved_clusters.read_maker(lab.settings.paths)
        and not clusters.is_empty(lab)
    )


def refuse(error: HalabError) -> NoReturn:
    """Raise the error. In a batch run, fail all later cells too, because nbval would go on."""
    if os.environ.get(RELAYED) == PARALLEL:
        error.fix = "run pytest without -n, because cells and chapters must run in their order"
    # The transformer below replaces the text of every later cell by these lines.
    fields = (error.expected, error.seen_in_words if error.seen != "" else "", error.fix)
    code = ["from halab.core.errors import UsageError\n", f"raise UsageError{fields!r}\n"]
    if is_running() and (shell := get_ipython()):
        shell.input_transformers_cleanup.append(lambda lines: code)
    raise error from None


def _has_other_kernel() -> bool:
    """Tell whether another kernel runs in this lab host, which sees only its own processes."""
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            if process.pid != os.getpid() and "ipykernel_launcher" in process.cmdline():
                return True
    return False
