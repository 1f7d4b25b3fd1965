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
from .monitoring import RECORD, Labels, Rule, format_series, query
from .rule_test import BRIEF, DEADLINE, RuleTest, State

#: Seconds that a busy machine may need for a scrape, or for a page that a rule test promises.
PATIENCE = 60
#: The series that the exporters report, without those about their own processes.
SCRAPED = '{job!="", __name__=~"up|scrape_.*|probe_.*|ha_cluster_.*"}'
#: The series that are 0 after a failed scrape.
SCRAPES = ("up", "ha_cluster_scrape_success")
#: The exporters that have been slow. A probe of a blocked site is slow, too.
SLOW = "max_over_time(scrape_duration_seconds[1m]) > 1 unless probe_success"
#: Deletes the cached output of the exporter's tools, so that the next scrape is fresh. `flock`
#: waits for a tool that still runs.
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
    """Judges the rules of some files on `watcher`, a node that the fault spares.

    Each public method raises Miss if the rules or the monitoring do something wrong.
    """

    def __init__(self, watcher: Node, files: Collection[str]) -> None:
        self.watcher = watcher
        loaded = monitoring.read_rules(watcher)
        self.alerts = [
            rule for rule in loaded if rule["type"] == "alerting" and rule["file"] in files
        ]
        self.recordings = [rule for rule in loaded if rule["type"] == "recording"]
        self.healthy = self.await_sample()

    def await_sample(
        self, *, dead: Collection[Node] = (), stopped: Collection[Node] = (), site: bool = True
    ) -> Sample:
        """Wait until the cluster is idle and every target has been scraped, and return the series.

        A scrape can fail only because the machine is busy. So all must succeed, except on the nodes
        that are `dead`, in the collectors of those that are `stopped`, and for a missing `site`.
        """
        watcher, lab = self.watcher, self.watcher.lab
        wait_for(lambda: pacemaker.idle(watcher), "election", every=0.2)
        lab.each(lambda node: node.run(FORGET), tuple(node for node in lab if node not in dead))
        since = monitoring.read_clock(watcher)
        samples: list[Sample] = []
        wrong: list[str] = []

        def is_on(nodes: Collection[Node], labels: Labels) -> bool:
            host = labels.get("instance", "").partition(":")[0]
            return any(host in (node.name, str(node.address)) for node in nodes)

        def is_complete() -> bool:
            if query(watcher, f"timestamp(up) < {since}"):  # a target has no new scrape yet
                return False
            at = monitoring.read_clock(watcher)
            series = query(watcher, SCRAPED, time=at)
            wrong.clear()
            for labels, value in series:
                name = labels["__name__"]
                excused = is_on(dead if name == "up" else stopped, labels)
                if name == "probe_success" and (value == "1") != site:
                    wrong.append(f"{format_series(labels)} is {value}")
                elif name in SCRAPES and value == "0" and not excused:
                    wrong.append(f"{format_series(labels)} is 0")
            samples.append(Sample(at, {format_series(labels): value for labels, value in series}))
            return not wrong

        if wait_for(is_complete, PATIENCE, patience=seconds(PATIENCE), every=0.3):
            return samples[-1]
        if not samples or any(not is_on(dead, labels) for labels, _ in query(watcher, SLOW)):
            fix = "check again when this machine has less to do"
            raise LabError("the monitoring answers too slowly", fix=fix)
        sentence = "The monitoring reports a fault that the check has not caused."
        raise Miss(sentence, "repair what these series show, or remove their target", wrong[:3])

    def require_page(self, fault: str, state: Sample, *, lasting: bool = False) -> None:
        """Require that the rules page for this fault in time, and end the page after its repair.

        `lasting`: the alert must also fire for as long as the fault lasts.
        """
        progress_events.report_step(f"{fault}; waiting for the page")
        result = self._test_rules(state)
        if not result.in_time:
            raise self._explain_no_page(fault, state, result)
        if lasting and not result.lasting:
            sentence = (
                f"Your alert {_get_first_name(result.in_time)} ends, although the fault goes on."
            )
            raise Miss(sentence, "test the present state, or a silence would outlast the alert")
        names = {alert["alertname"] for alert in result.in_time}
        wait = min(_compute_longest_wait(rule) for rule in self.alerts if rule["name"] in names)
        if wait > DEADLINE:
            sentence = f"Your alert {_get_first_name(result.in_time)} can take {wait:g} s to fire."
            raise Miss(sentence, "shorten the `interval` of its group, or leave that out")
        if result.after:
            name = _get_first_name(result.after)
            sentence = f"Your alert {name} pages, still {DEADLINE} s after the repair."
            hint = "test the present state; a long range or `keep_firing_for` outlasts the fault"
            raise Miss(sentence, hint, _format_alerts(result.after))
        patience = seconds(PATIENCE)
        if not wait_for(lambda: self._has_arrived(result.in_time), PATIENCE, patience=patience):
            raise Miss(
                f"Your alert {_get_first_name(result.in_time)} fires after {fault}, but no page "
                "has arrived.",
                "`amtool silence` lists silences; the route must end at the receiver `pager`, "
                f"whose unit writes {RECORD}",
                _format_alerts(result.in_time),
            )

    def require_silence(self, situation: str, state: Sample, hint: str, **silence: str) -> None:
        """Require that only alerts with the labels of the silence fire, however long this lasts."""
        result = self._test_rules(state)
        unsilenced = []
        for alert in result.fired + result.lasting:
            is_silenced = bool(silence) and silence.items() <= alert.items()
            if not is_silenced:
                unsilenced.append(alert)
        if unsilenced:
            raise Miss(
                f"Your alert {_get_first_name(unsilenced)} pages, although {situation}.",
                hint,
                _format_alerts(unsilenced),
            )

    def require_no_page_if_brief(self, situation: str, state: Sample) -> None:
        """Require that no alert fires if this state is only brief, however the scrapes fall."""
        if loud := self._test_rules(state).brief:
            sentence = f"Your alert {_get_first_name(loud)} can page, although {situation}."
            raise Miss(
                sentence, f"with `for`, let it wait for at least {BRIEF} s", _format_alerts(loud)
            )

    def _test_rules(self, state: Sample) -> RuleTest:
        rules = self.recordings + self.alerts
        result = rule_test.run(self.watcher, rules, self.healthy.series, state.series)
        if result.before:
            raise Miss(
                f"Your alert {_get_first_name(result.before)} is active even before the check "
                "has broken anything.",
                "a rule fires for each series that its `expr` returns, whatever its value; also "
                "read the alert's labels, in case your cluster really has this fault",
                _format_alerts(result.before),
            )
        return result

    def _has_arrived(self, alerts: list[Labels]) -> bool:
        """Tell whether the pager has got a page for one of these alerts."""
        for alert in alerts:
            pages = [
                page
                for page in monitoring.read_pages(self.watcher)
                if monitoring.is_same(alert, page.labels)
            ]
            if any(page.fires and page.at >= self.healthy.at for page in pages):
                return True
            # If the alert has fired without a break since an earlier fault, Alertmanager sends no
            # new page. Then the old page counts.
            if (
                pages
                and pages[-1].fires
                and pages[-1].labels in monitoring.list_routed_alerts(self.watcher)
            ):
                return True
        return False

    def _explain_no_page(self, fault: str, state: Sample, result: RuleTest) -> Miss:
        sentence = f"Nobody was paged within {DEADLINE} s after {fault}"
        if result.lasting:
            late = f"{sentence}, because {_get_first_name(result.lasting)} waits too long."
            return Miss(
                late,
                "shorten its `for`, and leave time for a scrape",
                _format_alerts(result.lasting),
            )
        if result.passing:
            name = _get_first_name(result.passing)
            sentence += f", because the condition of {name} held only for a moment"
        lines = []
        for selector in list_selectors(" or ".join(rule["query"] for rule in self.alerts)):
            before, during = (
                self._describe_result(selector, when.at) for when in (self.healthy, state)
            )
            lines.append(f"{selector} returned {before} before the fault, and {during} during it")
        hint = "test a series that still differs when the cluster has settled with the fault"
        return Miss(f"{sentence}.", hint, lines)

    def _describe_result(self, selector: str, at: float) -> str:
        values = [value for _, value in query(self.watcher, selector, time=at)]
        if not values:
            return "nothing"
        examples = sorted(set(values))[:4]
        return f"{len(values)} series with {' or '.join(examples)}"


def list_selectors(expression: str) -> list[str]:
    """Return the selectors of an expression, such as `up{job="site"}` of `up{job="site"} == 0`."""
    selectors = []
    for match in SELECTOR.finditer(GROUPING.sub("", expression)):
        selector, metric = match[0], match[1]
        if metric and metric not in KEYWORDS and selector not in selectors:
            selectors.append(selector)
    return selectors


def _compute_longest_wait(rule: Rule) -> float:
    """Return the longest time until a rule fires: its group runs only every `interval` seconds."""
    return float(rule["interval"] * (1 + math.ceil(rule["duration"] / rule["interval"])))


def _get_first_name(alerts: list[Labels]) -> str:
    return alerts[0]["alertname"]


def _format_alerts(alerts: list[Labels]) -> list[str]:
    """Write the first three different alerts as PromQL does."""
    return list(dict.fromkeys(map(format_series, alerts)))[:3]
