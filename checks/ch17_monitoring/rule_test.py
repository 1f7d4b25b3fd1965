"""Let `promtool test rules` evaluate the student's rules on the series of a real fault.

Its clock is not the machine's, so it says exactly when an alert fires, however busy the nodes are.
"""

import json
import re
from dataclasses import dataclass
from typing import NamedTuple

from halab.core.errors import StudentError
from halab.lab.node import Node

from .monitoring import Labels, Rule

#: Series -> its value.
type State = dict[str, str]

#: Seconds between two scrapes, and between two evaluations, in the chapter's configuration.
INTERVAL = 2
#: Seconds within which a fault must page, and within which the page must end after the repair.
DEADLINE = 20
#: Seconds within which a rule must fire: the first scrape and Alertmanager take the rest.
IN_TIME = DEADLINE - 2 * INTERVAL
#: Seconds for which a gap or a planned move may last without a page.
BRIEF = 6
#: The seconds of a rule test at which a lasting fault begins and ends, and its last second.
FAULT, REPAIR, END = 60, 90, 110
#: The label that keeps two rules of the same name apart.
RULE_LABEL = "halab_rule"
FIRING = 'ALERTS{alertstate="firing"}'


class Question(NamedTuple):
    """A query, the second `at` which promtool runs it, and the seconds that the fault lasts."""

    query: str
    at: int
    fault_length: int = REPAIR - FAULT


#: A field of `RuleTest` -> the question that fills it.
QUESTIONS = {
    "before": Question("ALERTS", FAULT - 1),
    "in_time": Question(f"last_over_time({FIRING}[{IN_TIME + 1}s])", FAULT + IN_TIME),
    "fired": Question(f"last_over_time({FIRING}[{REPAIR}s])", REPAIR - 1),
    "lasting": Question("ALERTS", REPAIR - 1),
    "passing": Question(f"last_over_time(ALERTS[{REPAIR}s])", REPAIR - 1),
    "after": Question(FIRING, REPAIR + DEADLINE - INTERVAL),
    "brief": Question(f"last_over_time({FIRING}[{END}s])", END, BRIEF),
}
#: The input's first line has the rules, and its second the test. `split` names them xaa and xab.
PROMTOOL = (
    "cd $(mktemp -d) && split -l 1 && promtool test rules xab 2>&1; code=$?; rm -r $PWD; exit $code"
)
#: One label as promtool prints it: its name, and its value in quotes.
LABEL = r'(\w+)=("(?:\\.|[^"\\])*")'


@dataclass(frozen=True)
class RuleTest:
    """The alerts in a healthy cluster that gets a fault, and is then repaired."""

    #: Those that are active before the fault.
    before: list[Labels]
    #: Those that fire early enough, and those that fire at any time of the fault.
    in_time: list[Labels]
    fired: list[Labels]
    #: Those that are active at the fault's end, and those that are at any time of it.
    lasting: list[Labels]
    passing: list[Labels]
    #: Those that still fire too long after the repair.
    after: list[Labels]
    #: Those that fire if the fault is only brief.
    brief: list[Labels]


def run(node: Node, rules: list[Rule], healthy: State, faulty: State) -> RuleTest:
    """Run a rule test in which the series change from `healthy` to `faulty`, and back.

    promtool only compares results, and prints one if it is unexpected. So each of our queries
    expects nothing, and we read its alerts from the complaint. A comment in the query carries the
    question's name into that output.

    Raises StudentError if a rule cannot be evaluated on these series.
    """
    tests = []
    # One test has a lasting fault, and two a brief one. `phase` shifts the scrapes by a second,
    # because a brief fault must not page, whether a rule runs with a scrape or between two.
    for length, phase in ((REPAIR - FAULT, 0), (BRIEF, 0), (BRIEF, 1)):
        queries = []
        for name, question in QUESTIONS.items():
            if question.fault_length == length:  # we expect nothing, so promtool prints the result
                queries.append(
                    {"expr": f"{question.query} # {name}", "eval_time": f"{question.at}s"}
                )
        series = []
        for selector in healthy | faulty:
            scraped = format_values(healthy.get(selector), faulty.get(selector), length, phase)
            series.append({"series": selector, "values": scraped})
        tests.append({"interval": "1s", "input_series": series, "promql_expr_test": queries})
    test = {"rule_files": ["xaa"], "evaluation_interval": f"{INTERVAL}s", "tests": tests}
    # The group's name must stay: a regrading finds promtool's recorded answer by its input.
    formatted = [_format_rule(rule, number) for number, rule in enumerate(rules)]
    group = {"name": "replay", "rules": formatted}
    files = [json.dumps(document, ensure_ascii=False) for document in ({"groups": [group]}, test)]
    result = node.run(PROMTOOL, input="\n".join(files).encode(), timeout=120)
    if " err: " in result.stdout or not (result.ok or "got: " in result.stdout):
        expected = "promtool can evaluate the rules during the fault"
        raise StudentError(expected, result.stdout.strip()[:500], "promtool test rules")
    return parse(result.stdout)


def format_values(healthy: str | None, faulty: str | None, length: int, phase: int) -> str:
    """Write one series in promtool's notation, with a place for each second.

    A value of None means that the series is gone. The fault lasts for `length` seconds, and the
    scrapes come `phase` seconds after the evaluations.
    """
    if healthy == faulty and healthy and "Inf" not in healthy and healthy != "NaN":
        return f"{healthy}x{END}"
    places = ["_"] * phase
    for second in range(0, END, INTERVAL):
        is_faulty = FAULT <= second < FAULT + length
        value = faulty if is_faulty else healthy
        places += [value or "stale", "_"]  # "_" is the second between two scrapes
    return " ".join(places)


def parse(output: str) -> RuleTest:
    """Return the alerts that promtool's output has for each question."""
    alerts: dict[str, list[Labels]] = {name: [] for name in QUESTIONS}
    for name, got in re.findall(r'# (\w+)", time: .*\n.*exp: .*\n *got: (.*)', output):
        for series in re.finditer(rf"\{{(?:{LABEL}(?:, )?)+\}}", got):
            labels = {key: json.loads(value) for key, value in re.findall(LABEL, series[0])}
            for key in ("__name__", "alertstate", RULE_LABEL):
                labels.pop(key, None)
            alerts[name].append(labels)
    return RuleTest(**alerts)


def _format_rule(rule: Rule, number: int) -> dict[str, object]:
    """Turn a rule from Prometheus's API into its form in a rule file."""
    if rule["type"] == "recording":
        return {"record": rule["name"], "expr": rule["query"], "labels": rule.get("labels", {})}
    return {
        "alert": rule["name"],
        "expr": rule["query"],
        "for": f"{rule['duration'] * 1000:.0f}ms",
        "keep_firing_for": f"{rule.get('keepFiringFor', 0) * 1000:.0f}ms",
        "labels": rule["labels"] | {RULE_LABEL: str(number)},
    }
