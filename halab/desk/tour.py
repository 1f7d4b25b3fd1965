"""`halab.tour`: a finished cluster to play with, while the student's own one waits."""

from halab.cluster.clock import ClockStepped
from halab.core.errors import LabError, UsageError
from halab.core.timeouts import eventually
from halab.course import clusters
from halab.course.begin import end_tour, run_halab
from halab.desk import figures
from halab.desk.picture import Picture
from halab.drills import until
from halab.drills.heal import heal
from halab.drills.probe import Probe
from halab.lab.lab import get_current_lab

__all__ = ["end", "pull_the_plug", "start"]


def start() -> None:
    """Put a cluster with a web site into the lab. Raises LabError."""
    if run_halab("tour"):
        raise LabError("the tour has not begun; the lines above say why")


def pull_the_plug() -> Picture:
    """Cut the power of the node that serves, and draw the failover. The node stays off."""
    lab = get_current_lab()
    if not clusters.is_tour_cluster(lab):
        raise UsageError("the tour is not running", fix="run its first cell")
    try:
        if any(node.state != "running" for node in lab):  # this cell has run before
            heal(lab, settings=False)
        until.all_ready(lab)
        until.idle(lab.nodes[0])
        victim = lab.node(until.held(lab))
        with Probe(lab, holders=lab.settings.capabilities.sees_inside, after=1) as probe:
            until.served(probe)
            eventually(lambda: probe.clock > 1, within="http")  # the picture needs a "before"
            probe.mark("power off")
            victim.power_off()
            until.served(probe, other_than=victim)
        try:
            return figures.timeline(probe.read_journals(victim))
        except ClockStepped:
            return figures.timeline(probe.history)
    finally:
        lab.close()


def end() -> None:
    """Remove the tour's cluster, and bring back the one that the lab had. Raises LabError."""
    if not end_tour(get_current_lab()):
        print("The tour is over already.")
