"""Pictures for the chapters: the cluster, the timeline of a drill, the price of a token."""

from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from halab.cluster.pacemaker import Status, status
from halab.core.errors import HalabError
from halab.desk import cluster_drawing, drill_timeline
from halab.desk.colours import BAD, INK, SERIES
from halab.desk.picture import Picture, make_plot_area
lazy from halab.drills.history import History
lazy from halab.lab.lab import Lab


@dataclass(frozen=True)
class Trade:
    """What a token costs and buys, measured once; all times in seconds.

    Attributes:
        token: as it was set.
        detection: token + consensus in force.
        gap: for how long a client got no page at a power cut.
        pause: for how long corosync was paused on a node.
        forgiven: whether the node stayed a member.
    """

    token: float
    detection: float
    gap: float
    pause: float
    forgiven: bool

    def __str__(self) -> str:
        pause = "forgiven" if self.forgiven else "not forgiven"
        return (
            f"token {self.token:g} s: token + consensus {self.detection:.2f} s, "
            f"a pause of half of that {pause}, gap at a power cut {self.gap:.1f} s"
        )


def read_cluster_status(lab: Lab) -> Status | None:
    """Return the cluster's status from the first node that sees a DC and quorum.

    If no node does, return the status from the first node that answers; None if no node answers.
    """
    first_status = None
    for node in lab:
        with suppress(HalabError):
            if node.state == "running":
                node_status = status(node)
                if node_status.dc and node_status.quorum:
                    return node_status
                first_status = first_status or node_status
    return first_status


def cluster(lab: Lab) -> Picture:
    """Draw the nodes on their bridge: power, DC, resources, and which node holds the virtual IP.

    The last is observed from outside the nodes; the rest is what `read_cluster_status` returns.
    """
    return cluster_drawing.draw_cluster(lab, read_cluster_status(lab))


def timeline(history: History) -> Picture:
    """Draw what happened during a drill: see `halab.desk.drill_timeline`."""
    return drill_timeline.draw_timeline(history)


def trade(points: list[Trade]) -> Picture:
    """Draw what a longer token costs and buys, over the token as it was set.

    The cost is the gap at a power cut, the gain the length of a pause of corosync that is forgiven.
    """
    sentence = "What a longer token costs and buys: " + "; ".join(map(str, points)) + "."
    return Picture(sentence, partial(_draw_trade, points))


def _draw_trade(points: list[Trade], width: int) -> Figure:
    """Draw the points `width` pixels wide."""
    tokens = [point.token for point in points]
    legend = {
        "token + consensus in force": Line2D(
            tokens, [point.detection for point in points], color=INK, ls="--", lw=1
        ),
        "gap at a power cut, measured": Line2D(
            tokens, [point.gap for point in points], color=BAD, marker="o"
        ),
    }
    for forgiven, marker, label in (
        (True, "^", "pause of corosync that was forgiven"),
        (False, "x", "pause that was not"),
    ):
        matching = [point for point in points if point.forgiven is forgiven]
        if matching:
            x, y = [point.token for point in matching], [point.pause for point in matching]
            legend[label] = Line2D(x, y, color=SERIES[0], marker=marker, ms=8, ls="")
    figure, axes = make_plot_area(width, 220, 40, legend)
    for line in legend.values():
        axes.add_line(line)
    axes.autoscale_view()
    axes.set(xlabel="token in corosync.conf, seconds", ylabel="seconds", xticks=tokens)
    axes.set_ylim(0, None)
    return figure
