"""Bring the student's own cluster back after an incident, once a command needs it.

An incident that has ended only leaves a mark (`saved_clusters.return_mark`), and the cluster stays
among the kept ones, where neither a stop nor a kill can harm it. The next incident removes the
mark. Any other command first brings the cluster back, and removes the mark when it has booted.
"""

import os
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress

import click

from halab.core.errors import HalabError
from halab.core.locks import lock_or_wait
from halab.course import clusters
from halab.desk.narration import narrate
from halab.host import saved_clusters, student_side
from halab.host.lab_host import INSIDE_VARIABLE
from halab.lab.lab import Lab, get_current_lab
from halabctl.cli.lab_host_entry import hold_lab
from halabctl.run import exchange
lazy from halabctl.run import booting

WAITING_NOTICE = "waiting until your own cluster is back"


def bring_back_if_due() -> bool:
    """Wait until the student's cluster is back, if an incident has ended. Return whether it has.

    Does nothing outside the lab host. Its lines go to stderr, because stdout may be JSON.
    """
    if INSIDE_VARIABLE not in os.environ:
        return False
    try:
        lab = get_current_lab()
    except HalabError:  # the command itself reports this
        return False
    paths = lab.settings.paths
    if not saved_clusters.is_own_cluster_due(paths):
        return False
    # A notebook can write the mark, so root must not act on it.
    if lab.host.record.has_two_sides and not student_side.is_here():
        return False
    _print_to_stderr(WAITING_NOTICE)
    with lock_return(lab):
        if saved_clusters.is_own_cluster_due(paths):  # else another command has done the work
            bring_back(lab, _print_to_stderr)
    return True


def lock_return(lab: Lab) -> AbstractContextManager[object]:
    """Wait for a command that is bringing the cluster back, and let others wait for the block."""
    return lock_or_wait(lab.settings.paths.locks / "return.lock", lambda: None)


def bring_back(lab: Lab, print_line: Callable[[str], None]) -> None:
    """Exchange an incident's cluster for the student's own. Call it inside `lock_return`.

    After an interrupt or a kill, the next command finishes this. Raises UsageError, LabError.
    """
    mark = saved_clusters.return_mark(lab.settings.paths)
    with hold_lab(lab, "`halab incident`", reentrant=True), clusters.act_as_command(), narrate():
        was_due = mark.exists()
        with suppress(OSError):  # a full disk must not keep the cluster away
            mark.touch()
        try:
            if was_due:
                _wait_for_broker(lab)
            if was_due and not clusters.is_practice_cluster(lab):  # only the boot is missing
                booting.finish_interrupted_boot(lab)
                print_line("your own cluster is back")
            else:
                exchange.end_practice(lab, print_line)
        except HalabError:
            mark.unlink(missing_ok=True)  # or the error would block every command, even a reset
            raise
        finally:
            lab.close()
        mark.unlink(missing_ok=True)


def _wait_for_broker(lab: Lab) -> None:
    """Wait until the broker has finished moving or booting a cluster for a killed command."""
    with suppress(HalabError):
        clusters.make_broker_client(lab).ask("save_cluster")  # this needs the same lock


def _print_to_stderr(text: str) -> None:
    click.echo(text, err=True)
