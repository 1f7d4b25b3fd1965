"""The code behind the cells of chapter 17: its experiments, and their picture."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from threading import Event

from halab.core.timeouts import seconds
from halab.desk.colours import BAD, OFF, SERIES
from halab.desk.picture import Picture
from halab.experiments.comparison import Fact
from halab.experiments.watch import Watch, is_whole
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import lanes
from ..common.crash_test import wait_for
from ..common.drill_steps import wait_for_all_nodes
from ..common.experiments import Look, find_reason_not_to_start, serve_on
from ..common.facts import read_service_state
from . import monitoring
from .monitoring import UNITS
from .rule_test import BRIEF, DEADLINE, INTERVAL

#: Seconds between two samples in the picture.
STEP = 0.5
WELL = "all is well"
COLOURS = {
    WELL: lanes.GOOD_COLOUR,
    "no power": OFF,
    "boots": SERIES[2],
    "pending": SERIES[1],
    "firing": SERIES[3],
    "paged": BAD,
}


@dataclass(frozen=True)
class Timeline:
    """What happened around a power cut. All times are on the monotonic clock.

    Attributes:
        cut, powered_on, back: when the node lost its power, got it back, and was ready again.
        end: the time of the last sample.
        alerts: an alert's name -> (time, state) for each sample.
    """

    cut: float
    powered_on: float
    back: float
    end: float
    alerts: dict[str, list[tuple[float, str]]]


def missing(lab: Lab) -> dict[str, object]:
    """Return the units of the monitoring that do not run, by node."""

    def list_inactive(node: Node) -> list[str]:
        return [unit for unit in UNITS if read_service_state(node, unit) != "active"]

    inactive = lab.each(list_inactive)
    return {f"not running on {name}": units for name, units in inactive.items() if units}


def _prepare_power_cut(lab: Lab) -> None:
    serve_on(lab, 1)
    monitoring.read_clock(lab[1])  # raises StudentError if the monitoring does not run
    lab.each(lambda node: [monitoring.deploy(node, file) for file in ("site-down", "node-lost")])


@contextmanager
def _listen_for_page(watch: Watch) -> Iterator[None]:
    """Set `watch.measured` to whether the cell's fault has paged anybody."""
    watcher = watch.lab[1]
    since = monitoring.read_clock(watcher)
    # An alert that has only just ended may still page, but not for this fault.
    earlier = monitoring.query(watcher, "last_over_time(ALERTS[10s])")
    yield
    Event().wait(seconds(BRIEF + 3 * INTERVAL))
    pages = [page for page in monitoring.read_pages(watcher) if page.fires and page.at > since]
    paged = {page.labels["alertname"] for page in pages}
    watch.measured = bool(paged - {labels["alertname"] for labels, _ in earlier})


def _report_page(watch: Watch) -> dict[str, Fact]:
    why = "An alert for the site fires only if visitors miss the page."
    return {"paged": Fact("Is anybody paged?", watch.measured, why)}


@contextmanager
def _record_timeline(watch: Watch) -> Iterator[None]:
    """Follow the alerts until the node is back, and keep a `Timeline` in `watch.measured`."""
    watcher = watch.lab[1]
    since, begun = monitoring.read_clock(watcher), time.monotonic()
    yield
    powered_on = time.monotonic()
    wait_for_all_nodes(watch.lab)
    back = time.monotonic()
    wait_for(lambda: not monitoring.query(watcher, "ALERTS"), DEADLINE, patience=seconds(DEADLINE))
    steps = int((time.monotonic() - begun) / STEP)
    states = _read_alert_states(watcher, since, steps)
    times = [begun + STEP * step for step in range(steps + 1)]
    alerts = {name: list(zip(times, states[name], strict=True)) for name in states}
    watch.measured = Timeline(watch.began, powered_on, back, times[-1], alerts)


def _read_alert_states(watcher: Node, since: float, steps: int) -> dict[str, list[str]]:
    """Return an alert's name -> its state at each step, from Prometheus and the pager's record."""
    time_range = {"start": since, "end": since + steps * STEP, "step": STEP}
    answer = monitoring.get(watcher, "Prometheus", "v1/query_range", query="ALERTS", **time_range)
    pages = [page for page in monitoring.read_pages(watcher) if page.fires and page.at > since]
    by_alert: dict[str, list[str]] = {}
    for series in answer["data"]["result"]:
        name = series["metric"]["alertname"]
        states = by_alert.setdefault(name, [WELL] * (steps + 1))
        for at, _ in series["values"]:
            state, step = series["metric"]["alertstate"], round((at - since) / STEP)
            if any(page.at <= at and page.labels["alertname"] == name for page in pages):
                state = state.replace("firing", "paged")
            # Of several series of one alert, we show the state that comes last in `COLOURS`.
            states[step] = max(states[step], state, key=list(COLOURS).index)
    return by_alert


def draw(timeline: Timeline) -> Picture:
    """Draw the third node and each alert that was active, with two seconds before and after."""
    cut, started, back, end = timeline.cut, timeline.powered_on, timeline.back, timeline.end
    power = [(cut - 2, WELL), (cut, "no power"), (started, "boots"), (back, WELL), (end + 2, WELL)]
    all_lanes, sentences = [lanes.Lane("the node", lanes.shift_to_zero(cut, power))], []
    for name, states in sorted(timeline.alerts.items()):
        events = [(cut - 2, WELL), *((max(at, cut), state) for at, state in states)]
        events += [(end, WELL), (end + 2, WELL)]
        all_lanes.append(lanes.Lane(f"the alert {name}", lanes.shift_to_zero(cut, events)))
        for begin, until, state in lanes.merge_events(all_lanes[-1].events):
            if state != WELL:
                sentences.append(f"{name} is {state} from {begin:.0f} s to {until:.0f} s.")
    repair = (
        f"The power is back after {started - cut:.0f} s, and the node after {back - cut:.0f} s."
    )
    return lanes.draw_lanes(" ".join([repair, *sentences]), all_lanes, COLOURS, "the power cut")


EXPERIMENTS = {
    "unnoticed": Look(_prepare_power_cut, during=_listen_for_page, facts=_report_page, noted=True),
    "power back": Look(
        over=is_whole,
        patience=60,
        skip=lambda lab: find_reason_not_to_start(lab[3]),
        continues=True,
    ),
    "noticed": Look(
        _prepare_power_cut,
        during=_record_timeline,
        picture=lambda watch: draw(watch.measured),
        noted=True,
    ),
}
