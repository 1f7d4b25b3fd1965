"""Gather the evidence for a failed check, for `halabctl.checker.plugin`.

This module surveys all nodes at once, and lets the others in this folder search the surveys.
Nothing here can change a verdict.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from threading import Thread

from halab.cluster.redaction import redact_line
from halab.core import answers, machine_load
from halab.core.plain_values import listed
from halab.core.timeouts import seconds
from halab.grading import planted_faults, traffic
from halab.grading.verdict_parts import Evidence, Parts
from halab.lab import incident_record
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.checker.failure_evidence import daemon_errors, differences, hidden_causes, survey
from halabctl.checker.failure_evidence.daemon_errors import TIMES_AND_IDS, Failure
from halabctl.checker.failure_evidence.services import SERVICES
from halabctl.checker.failure_evidence.survey import Survey

#: Seconds that the nodes have for their answers, on a quiet machine and on a very busy one.
MIN_TIMEOUT, MAX_TIMEOUT = 1.8, 8
#: A verdict shows at most so many pieces of evidence, with so many lines of this length.
MAX_PIECES, MAX_LINES, MAX_WIDTH = 4, 6, 240
LATE = "No node showed its logs and files in time. On a busy machine, raise `HALAB_TIMEOUT_SCALE`."


def gather_evidence(lab: Lab, services: list[str], parts: Parts) -> list[Evidence]:
    """Return what stands out in these services, causes before consequences. Never raises.

    `parts` is the check's own message. There is no evidence while the student may have to solve
    an incident or a diagnosis, because it would give the answer away.
    """
    evidence: list[Evidence] = []
    with suppress(Exception), answers.recording.paused():
        if answers.recording.is_playing_back or incident_record.find_open_attempt(
            lab.settings.paths
        ):
            return []
        surveys, rules = _survey_lab(lab, services)
        if not planted_faults.has_open_diagnosis(
            surveys.get(lab.nodes[0], Survey()).diagnosis_marks
        ):
            # One piece at a time, so that a defect in a later search keeps the earlier pieces.
            for piece in _search_surveys(lab, services, surveys, rules, parts):
                evidence.append(_make_printable(piece))
            evidence = _find_hidden_causes(surveys, parts, evidence) + evidence
        if not evidence and not surveys and all(node.state == "running" for node in lab):
            evidence.append(Evidence(title=LATE))
    return evidence[:MAX_PIECES]


def _choose_timeout() -> float:
    """Return the seconds that the nodes get for their surveys, which grow with the load."""
    slowdown = max(machine_load.read_load_per_processor(), 1)
    timeout = min(MIN_TIMEOUT * slowdown, MAX_TIMEOUT)
    return max(timeout, seconds(timeout))  # HALAB_TIMEOUT_SCALE may only lengthen it


def _survey_lab(lab: Lab, services: list[str]) -> tuple[dict[Node, Survey], dict[str, str]]:
    """Return node -> survey, and machine -> packet filter rules, of those that answer in time."""
    timeout = _choose_timeout()
    deadline = time.monotonic() + timeout
    surveys: dict[Node, Survey] = {}
    rules: dict[str, str] = {}

    def ask_node(node: Node) -> None:
        with suppress(Exception):
            if node.state == "running":
                surveys[node] = survey.take_survey(node, services, timeout)
                node_rules = surveys[node].filter_rules
                rules[node.name] = node_rules or lab.engine.packet_filter(node.identity)

    def ask_host() -> None:
        with suppress(Exception):
            rules[traffic.HOST] = lab.host.run(traffic.RULES).stdout

    threads = [Thread(target=ask_node, args=(node,), daemon=True) for node in lab.nodes]
    threads.append(Thread(target=ask_host, daemon=True))
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(deadline - time.monotonic(), 0))
    # Return copies, because a late thread may still write.
    return {node: surveys[node] for node in lab if node in surveys}, dict(rules)


def _search_surveys(
    lab: Lab, services: list[str], surveys: dict[Node, Survey], rules: dict[str, str], parts: Parts
) -> Iterator[Evidence]:
    """Yield all evidence, beginning with what is most likely the cause."""
    yield from _search_each_node(surveys, daemon_errors.find_dead_units)
    yield from _search_each_node(surveys, daemon_errors.find_bad_operations)
    yield from _find_blocking_rules(lab, services, rules, parts.sentence)
    yield from _search_each_node(surveys, _find_blocking_routes)
    yield from differences.find_relevant_differences(surveys, parts)
    yield from _search_each_node(surveys, daemon_errors.find_recent_errors)
    yield from _search_each_node(surveys, differences.find_unloaded_changes)


def _find_hidden_causes(
    surveys: dict[Node, Survey], parts: Parts, evidence: list[Evidence]
) -> list[Evidence]:
    """Return the invisible characters and ignored options that may explain the other evidence."""
    by_name = {node.name: survey for node, survey in surveys.items()}
    return [
        *hidden_causes.find_invisible_characters(by_name, parts, evidence),
        *hidden_causes.find_ignored_options(by_name, parts),
    ]


def _search_each_node(
    surveys: dict[Node, Survey], search: Callable[[str, Survey], Iterator[Evidence]]
) -> Iterator[Evidence]:
    """Search each survey, merge what several nodes have alike, and name the nodes in its title."""
    groups: dict[tuple[str, ...], dict[str, Evidence]] = {}
    for node, node_survey in surveys.items():
        for piece in search(node.name, node_survey):
            lines = {TIMES_AND_IDS.sub("", line.replace(node.name, "")) for line in piece.lines}
            content = (piece.title, *sorted(lines))
            groups.setdefault(content, {})[node.name] = piece
    for piece_by_node in groups.values():
        piece = next(iter(piece_by_node.values()))
        piece.title = f"On {listed(piece_by_node)}, {piece.title}"
        if isinstance(piece, Failure):
            piece.nodes = tuple(piece_by_node)
        yield piece


def _find_blocking_rules(
    lab: Lab, services: list[str], rules: dict[str, str], sentence: str
) -> Iterator[Evidence]:
    """Yield each filter rule that drops these services' packets, unless `sentence` names it."""
    flows = tuple(flow for name in reversed(services) for flow in SERVICES[name].flows)
    blockages = traffic.find_blockages(lab, rules, flows)
    handled = set()
    for blockage in sorted(blockages, key=lambda blockage: not blockage.drop.certain):
        machine, drop = blockage.machine, blockage.drop
        is_named = drop.rule in sentence and machine in sentence
        if (machine, drop.chain, drop.rule) not in handled and not is_named:
            # If a chain's policy drops the packets, show what the chain does accept.
            lines = drop.rules if drop.rules != [drop.rule] else []
            text = str(blockage)
            yield Evidence(title=f"{text[0].upper()}{text[1:]}.", lines=lines)
        handled.add((machine, drop.chain, drop.rule))


def _find_blocking_routes(node_name: str, survey: Survey) -> Iterator[Evidence]:
    if lines := survey.blocking_routes.expandtabs(1).splitlines():
        yield Evidence(title="`ip rule`, `ip route` or `tc qdisc` holds packets back:", lines=lines)


def _make_printable(piece: Evidence) -> Evidence:
    """Shorten a piece of evidence, hide its secrets, and spell out its invisible characters."""
    lines = [_make_line_printable(line) for line in piece.lines[:MAX_LINES]]
    if len(piece.lines) > MAX_LINES:
        lines.append(f"… and {len(piece.lines) - MAX_LINES} more")
    if isinstance(piece, Failure):
        piece.error = _make_line_printable(piece.error)
    return piece.model_copy(update={"lines": lines})


def _make_line_printable(line: str) -> str:
    text = "".join(sign if sign.isprintable() else ascii(sign)[1:-1] for sign in redact_line(line))
    return text if len(text) <= MAX_WIDTH else f"{text[:MAX_WIDTH]}…"
