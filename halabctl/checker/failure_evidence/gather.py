"""Gather the evidence for a failed check. Nothing here can change its verdict."""

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from threading import Thread

from halab.core import answers, machine_load
from halab.core.plain_values import listed
from halab.core.timeouts import seconds
from halab.grading import planted_faults, traffic
from halab.grading.redaction import from_line
from halab.grading.verdict_parts import Evidence, Parts
from halab.lab import incident_record
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.checker.failure_evidence import daemon_errors, differences, hidden_causes, survey
from halabctl.checker.failure_evidence.daemon_errors import PASSING, Failure
from halabctl.checker.failure_evidence.services import SERVICES
from halabctl.checker.failure_evidence.survey import Survey

#: Seconds that the nodes have for their answers, on a quiet machine and on a very busy one.
PATIENCE, MOST_PATIENCE = 1.8, 8
#: A verdict shows so many pieces of evidence, with so many lines of this length.
PIECES, LINES, WIDTH = 4, 6, 240
LATE = "No node showed its logs and files in time. On a busy machine, raise `HALAB_TIMEOUT_SCALE`."


def evidence(lab: Lab, services: list[str], parts: Parts) -> list[Evidence]:
    """What stands out in these services, causes before consequences. Never raises.

    There is none while the student has to find a fault of ours, or if we cannot tell that.
    """
    found: list[Evidence] = []
    with suppress(Exception), answers.recording.paused():
        if answers.recording.is_playing_back or incident_record.current(lab.settings.paths):
            return []
        surveys, rules = _ask(lab, services)
        if not planted_faults.marked(surveys.get(lab.nodes[0], Survey())["marks"]):
            for one in findings(lab, services, surveys, rules, parts):
                found.append(_printable(one))
            found[:0] = _hidden_causes(surveys, parts, found)
        if not found and not surveys and all(node.state == "running" for node in lab):
            found.append(Evidence(title=LATE))
    return found[:PIECES]


def _patience() -> float:
    """The nodes share this machine's cores with every process that waits for one."""
    crowd = machine_load.read_load_per_processor()
    patience = min(PATIENCE * max(crowd, 1), MOST_PATIENCE)
    return max(patience, seconds(patience))


def _ask(lab: Lab, services: list[str]) -> tuple[dict[Node, Survey], dict[str, str]]:
    """The surveys and the packet filters of the machines that answer in time."""
    patience = _patience()
    deadline = time.monotonic() + patience
    surveys: dict[Node, Survey] = {}
    rules: dict[str, str] = {}

    def ask(node: Node | None) -> None:
        with suppress(Exception):
            if node is None:
                rules[traffic.HOST] = lab.host.run(traffic.RULES).stdout
            elif node.state == "running":
                surveys[node] = survey.take(node, services, patience)
                rules[node.name] = surveys[node]["rules"] or lab.engine.packet_filter(node.identity)

    threads = [Thread(target=ask, args=(node,), daemon=True) for node in (*lab.nodes, None)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(deadline - time.monotonic(), 0))
    return {node: surveys[node] for node in lab if node in surveys}, dict(rules)


def findings(
    lab: Lab, services: list[str], surveys: dict[Node, Survey], rules: dict[str, str], parts: Parts
) -> Iterator[Evidence]:
    """Read the surveys. `parts` is what the check itself has to say."""
    yield from _of_each(surveys, daemon_errors.dead_units)
    yield from _of_each(surveys, daemon_errors.operations)
    yield from _filters(lab, services, rules, parts.sentence)
    yield from _of_each(surveys, _routes)
    yield from differences.relevant(surveys, parts)
    yield from _of_each(surveys, daemon_errors.complaints)
    yield from _of_each(surveys, differences.from_daemons)


def _hidden_causes(
    surveys: dict[Node, Survey], parts: Parts, evidence: list[Evidence]
) -> list[Evidence]:
    """What explains the other evidence, and so comes before it."""
    by_name = {node.name: survey for node, survey in surveys.items()}
    return [
        *hidden_causes.invisible_characters(by_name, parts, evidence),
        *hidden_causes.ignored_options(by_name, parts),
    ]


def _of_each(
    surveys: dict[Node, Survey], read: Callable[[str, Survey], Iterator[Evidence]]
) -> Iterator[Evidence]:
    """Read each survey, and show once what several nodes have."""
    alike: dict[tuple[str, ...], dict[str, Evidence]] = {}
    for node, one in surveys.items():
        for found in read(node.name, one):
            lines = {PASSING.sub("", line.replace(node.name, "")) for line in found.lines}
            key = (found.title.removeprefix(f"On {node.name}"), *sorted(lines))
            alike.setdefault(key, {})[node.name] = found
    for (title, *_), by_node in alike.items():
        first = next(iter(by_node.values()))
        first.title = f"On {listed(by_node)}{title}"
        if isinstance(first, Failure):
            first.nodes = tuple(by_node)
        yield first


def _filters(
    lab: Lab, services: Collection[str], rules: dict[str, str], said: str
) -> Iterator[Evidence]:
    """Each rule once, unless the check has named it. A policy comes with what its chain accepts."""
    flows = tuple(flow for name in reversed(list(services)) for flow in SERVICES[name].flows)
    known = set()
    for one in sorted(traffic.blocked(lab, rules, flows), key=lambda one: not one.drop.certain):
        key, text = (one.machine, one.drop.chain, one.drop.rule), str(one)
        if key not in known and not (one.drop.rule in said and one.machine in said):
            lines = one.drop.rules if one.drop.rules != [one.drop.rule] else []
            yield Evidence(title=f"{text[0].upper()}{text[1:]}.", lines=lines)
        known.add(key)


def _routes(name: str, survey: Survey) -> Iterator[Evidence]:
    if lines := survey["routes"].expandtabs(1).splitlines():
        title = f"On {name}, `ip rule`, `ip route` or `tc qdisc` holds packets back:"
        yield Evidence(title=title, lines=lines)


def _printable(one: Evidence) -> Evidence:
    """Short, without secrets, and with invisible characters spelt out."""
    lines = [_printable_line(line) for line in one.lines[:LINES]]
    if more := len(one.lines[LINES:]):
        lines.append(f"… and {more} more")
    if isinstance(one, Failure):
        one.error = _printable_line(one.error)
    return one.model_copy(update={"lines": lines})


def _printable_line(line: str) -> str:
    text = "".join(sign if sign.isprintable() else ascii(sign)[1:-1] for sign in from_line(line))
    return text if len(text) <= WIDTH else f"{text[:WIDTH]}…"
