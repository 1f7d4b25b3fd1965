"""Judge the rules of one file during a drill: they page in time, and only for a cause.

We take the series of the cluster before the fault, and once it has settled with the fault. A rule
test with these says when the rules fire. The pager's record says whether the page arrives.
"""

import math
import re
from collections.abc import Collection
from dataclasses import dataclass, field

from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import LabError
from halab.core.timeouts import seconds
from halab.lab.node import Node

from ..common.crash_test import wait_for
from . import monitoring, rule_test
from .monitoring import RECORD, Labels, Rule, query, written
from .rule_test import BRIEF, DEADLINE, RuleTest, State

#: Seconds that a busy machine may need for a scrape, or for a page that a rule test promises.
PATIENCE = 60
#: The series that the exporters report, without those about their own processes.
SCRAPED = '{job!="", __name__=~"up|scrape_.*|probe_.*|ha_cluster_.*"}'
#: The series that are 0 after a failed scrape.
SCRAPES = ("up", "ha_cluster_scrape_success")
#: The exporters that have been slow. A probe of a blocked site is slow, too.
SLOW = "max_over_time(scrape_duration_seconds[1m]) > 1 unless probe_success"
#: Ends each answer that the exporter's tools have kept. `flock` waits for a tool that still runs.
FORGET = "for t in /usr/local/lib/exporter/*; do flock $t rm -f /run/exporter-${t##*/}; done"
#: The parts of PromQL whose words are no metrics: lists of labels such as `by (node)`, and ranges.
GROUPING = re.compile(r"\b(by|without|on|ignoring|group_left|group_right) *\([\w, ]*\)|\[[\w:]*\]")
#: A metric's name (group 1) with its label matchers, unless it is a function. The last alternative
#: skips a string.
SELECTOR = re.compile(r'\b([a-zA-Z_][\w:]*+)(\{(?:"(?:\\.|[^"\\])*"|[^"}])*\}|(?! *\())|".*?"')
#: The words of PromQL that look like a metric's name.
KEYWORDS = {"and", "or", "unless", "offset", "bool", "Inf", "NaN", "atan2"}


@dataclass
class Miss(Exception):
    """What the rules did wrong, what to try, and the series or alerts that show it."""

    sentence: str = ""
    hint: str = ""
    evidence: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Sample:
    """The series at one time of the watcher's clock."""

    at: float
    series: State


class Trial:
    """`watcher` is a node that the fault spares. Each method raises Miss."""

    def __init__(self, watcher: Node, files: Collection[str]) -> None:
        self.watcher = watcher
        loaded = monitoring.rules(watcher)
        self.alerts = [one for one in loaded if one["type"] == "alerting" and one["file"] in files]
        self.recordings = [one for one in loaded if one["type"] == "recording"]
        self.healthy = self.settles()

    def settles(
        self, *, dead: Collection[Node] = (), stopped: Collection[Node] = (), site: bool = True
    ) -> Sample:
        """Wait until the cluster is idle, and every target has been scraped since.

        A scrape can fail only because the machine is busy. So all must succeed, except on the nodes
        that are `dead`, in the collectors of those that are `stopped`, and for a missing `site`.
        """
        watcher, lab = self.watcher, self.watcher.lab
        wait_for(lambda: pacemaker.idle(watcher), "election", every=0.2)
        lab.each(lambda node: node.run(FORGET), tuple(node for node in lab if node not in dead))
        since = monitoring.now(watcher)
        found: list[Sample] = []
        wrong: list[str] = []

        def is_on(nodes: Collection[Node], labels: Labels) -> bool:
            host = labels.get("instance", "").partition(":")[0]
            return any(host in (node.name, str(node.address)) for node in nodes)

        def is_complete() -> bool:
            if query(watcher, f"timestamp(up) < {since}"):
                return False
            at = monitoring.now(watcher)
            series = query(watcher, SCRAPED, time=at)
            wrong.clear()
            for labels, value in series:
                name = labels["__name__"]
                excused = is_on(dead if name == "up" else stopped, labels)
                if name == "probe_success" and (value == "1") != site:
                    wrong.append(f"{written(labels)} is {value}")
                elif name in SCRAPES and value == "0" and not excused:
                    wrong.append(f"{written(labels)} is 0")
            found.append(Sample(at, {written(labels): value for labels, value in series}))
            return not wrong

        if wait_for(is_complete, PATIENCE, patience=seconds(PATIENCE), every=0.3):
            return found[-1]
        if not found or any(not is_on(dead, labels) for labels, _ in query(watcher, SLOW)):
            fix = "check again when this machine has less to do"
            raise LabError("the monitoring answers too slowly", fix=fix)
        sentence = "The monitoring reports a fault that the check has not caused."
        raise Miss(sentence, "repair what these series show, or remove their target", wrong[:3])

    def pages(self, fault: str, state: Sample, *, lasting: bool = False) -> None:
        """The rules page for this fault in time, and end the page after its repair.

        `lasting`: the alert must also fire for as long as the fault lasts.
        """
        progress_events.report_step(f"{fault}; waiting for the page")
        seen = self._test_rules(state)
        if not seen.in_time:
            raise self._unpaged(fault, state, seen)
        if lasting and not seen.lasting:
            sentence = f"Your alert {_name(seen.in_time)} ends, although the fault goes on."
            raise Miss(sentence, "test the present state, or a silence would outlast the alert")
        names = {alert["alertname"] for alert in seen.in_time}
        wait = min(_wait(rule) for rule in self.alerts if rule["name"] in names)
        if wait > DEADLINE:
            sentence = f"Your alert {_name(seen.in_time)} can take {wait:g} s to fire."
            raise Miss(sentence, "shorten the `interval` of its group, or leave that out")
        if seen.after:
            sentence = f"Your alert {_name(seen.after)} pages, still {DEADLINE} s after the repair."
            hint = "test the present state; a long range or `keep_firing_for` outlasts the fault"
            raise Miss(sentence, hint, _lines(seen.after))
        patience = seconds(PATIENCE)
        if not wait_for(lambda: self._has_arrived(seen.in_time), PATIENCE, patience=patience):
            raise Miss(
                f"Your alert {_name(seen.in_time)} fires after {fault}, but no page has arrived.",
                "`amtool silence` lists silences; the route must end at the receiver `pager`, "
                f"whose unit writes {RECORD}",
                _lines(seen.in_time),
            )

    def is_silent(self, situation: str, state: Sample, hint: str, **silence: str) -> None:
        """However long this state lasts, only alerts with the labels of the silence fire."""
        seen = self._test_rules(state)
        loud = []
        for alert in seen.fired + seen.lasting:
            is_silenced = bool(silence) and silence.items() <= alert.items()
            if not is_silenced:
                loud.append(alert)
        if loud:
            raise Miss(f"Your alert {_name(loud)} pages, although {situation}.", hint, _lines(loud))

    def forgives(self, situation: str, state: Sample) -> None:
        """No alert fires if this state is only brief, however the scrapes fall."""
        if loud := self._test_rules(state).brief:
            sentence = f"Your alert {_name(loud)} can page, although {situation}."
            raise Miss(sentence, f"with `for`, let it wait for at least {BRIEF} s", _lines(loud))

    def _test_rules(self, state: Sample) -> RuleTest:
        rules = self.recordings + self.alerts
        seen = rule_test.run(self.watcher, rules, self.healthy.series, state.series)
        if seen.before:
            raise Miss(
                f"Your alert {_name(seen.before)} is active even before the check has broken "
                "anything.",
                "a rule fires for each series that its `expr` returns, whatever its value; also "
                "read the alert's labels, in case your cluster really has this fault",
                _lines(seen.before),
            )
        return seen

    def _has_arrived(self, alerts: list[Labels]) -> bool:
        for alert in alerts:
            own = [
                p for p in monitoring.record(self.watcher) if monitoring.is_same(alert, p.labels)
            ]
            if any(page.fires and page.at >= self.healthy.at for page in own):
                return True
            # Alertmanager sends nothing again that still fires since an earlier fault.
            if own and own[-1].fires and own[-1].labels in monitoring.passed_on(self.watcher):
                return True
        return False

    def _unpaged(self, fault: str, state: Sample, seen: RuleTest) -> Miss:
        sentence = f"Nobody was paged within {DEADLINE} s after {fault}"
        if seen.lasting:
            late = f"{sentence}, because {_name(seen.lasting)} waits too long."
            return Miss(
                late, "shorten its `for`, and leave time for a scrape", _lines(seen.lasting)
            )
        if seen.passing:
            sentence += f", because the condition of {_name(seen.passing)} held only for a moment"
        lines = []
        for one in selectors(" or ".join(rule["query"] for rule in self.alerts)):
            before, during = (self._returned(one, when.at) for when in (self.healthy, state))
            lines.append(f"{one} returned {before} before the fault, and {during} during it")
        hint = "test a series that still differs when the cluster has settled with the fault"
        return Miss(f"{sentence}.", hint, lines)

    def _returned(self, selector: str, at: float) -> str:
        found = [value for _, value in query(self.watcher, selector, time=at)]
        if not found:
            return "nothing"
        examples = sorted(set(found))[:4]
        return f"{len(found)} series with {' or '.join(examples)}"


def selectors(expression: str) -> list[str]:
    """The selectors of an expression as Prometheus prints it: `up{job="site"}` of `… == 0`."""
    found = []
    for one in SELECTOR.finditer(GROUPING.sub("", expression)):
        selector, metric = one[0], one[1]
        if metric and metric not in KEYWORDS and selector not in found:
            found.append(selector)
    return found


def _wait(rule: Rule) -> float:
    """The longest time until a rule fires: its group is evaluated only every `interval` seconds."""
    return float(rule["interval"] * (1 + math.ceil(rule["duration"] / rule["interval"])))


def _name(alerts: list[Labels]) -> str:
    return alerts[0]["alertname"]


def _lines(alerts: list[Labels]) -> list[str]:
    return list(dict.fromkeys(map(written, alerts)))[:3]
