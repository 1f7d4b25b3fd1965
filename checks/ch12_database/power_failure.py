"""Prepare and end the power failure of all nodes, around chapter 12's exercise of a cold start."""

from contextlib import suppress
from math import inf

from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import HalabError, StudentError
from halab.drills import node_repair, until
from halab.grading.expect import describe
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.crash_test import wait_for
from .database import cold_start, is_in_cluster, list_joining_at_boot, missing, until_whole

#: A file on the nodes' disks, from our power failure until its end. Unlike a variable, it
#: survives a restart of the notebook's kernel.
BLACKOUT = "/var/lib/halab-blackout"
#: We shorten a dc-deadtime of more than so many ms.
LONGEST_DEADTIME = 30_000


def prepare(lab: Lab) -> None:
    """Note that the power is about to fail. Raises StudentError if that would do harm."""
    running = [node for node in lab if node.answers]
    if names := list_joining_at_boot(running):
        clause = f"{', '.join(names)} would"
        raise StudentError("no node joins at boot", clause, 'do the exercise "stay-out"')
    if any(map(is_in_cluster, running)) and (lacks := missing(lab)):
        fix = "`tools.end_blackout(lab)` after a power failure; else let the old primary rejoin"
        raise StudentError("a primary with all its standbys", describe(lacks), fix)
    if running:
        _shorten_election(running[0])
    for node in running:
        node.check_output("touch %s && sync %s", BLACKOUT, BLACKOUT)


def _shorten_election(node: Node) -> None:
    """Set a long dc-deadtime to 20 s. Chapter 07 accepts any, but a cold start waits for it."""
    option = "crm_attribute --type crm_config --name dc-deadtime"
    value = node.run(f"{option} --query --quiet").stdout.strip()
    if value and pacemaker.parse_duration(value) > LONGEST_DEADTIME:
        node.check_output(f"{option} --update 20s")
        until.idle(node)
        print(f"Your dc-deadtime of {value} would delay the cold start, so we have set 20s.")


def _is_in_blackout(lab: Lab) -> bool:
    return any(node.answers and node.run("test -e %s", BLACKOUT).ok for node in lab)


def _power_cycle(lab: Lab) -> None:
    progress_events.report_step("cutting the power of all nodes")
    lab.each(lambda node: node.power_off())  # all at once: an interrupt must leave no survivor
    lab.close()
    for node in lab:
        with suppress(HalabError):  # the fence device may start it at this moment
            node.start()
    lab.each(lambda node: node.wait_for_ssh())


def _await_database(lab: Lab) -> bool:
    """Tell whether the database comes up. Waits only if pacemaker soon runs on all nodes."""
    if not wait_for(lambda: all(map(is_in_cluster, lab)), "daemon", patience=inf):
        return False
    progress_events.report_step("waiting for the election of a DC, and for the promotion")
    return wait_for(lambda: not missing(lab), "election", patience=inf)


def give_it_time(lab: Lab) -> None:
    """Wait for a cluster that the student has started. The exercise's checks report a failure."""
    if _is_in_blackout(lab) and _await_database(lab):
        with suppress(HalabError):
            until_whole(lab)


def end_blackout(lab: Lab) -> None:
    """Start the cluster if the student has not, so that the exercise costs no points."""
    if not any(node.answers for node in lab):  # an interrupted cell has left our mark out of reach
        lab.each(node_repair.bring_up)
    if not _is_in_blackout(lab):  # `prepare` may have refused to harm this cluster
        print("There is no power failure of ours to end.")
        return
    if _await_database(lab):
        until_whole(lab)
        print("Your database runs.")
    else:
        if not all(node.answers for node in lab) or any(map(is_in_cluster, lab)):
            _power_cycle(lab)  # an orderly stop would fail at a crashed server
        cold_start(lab)
        print("We have started your database.")
    lab.each(lambda node: node.check_output("rm -f %s", BLACKOUT))
