"""Let the cause open a red verdict: a hidden mistake, a dead daemon or a failed operation."""

import re

from halab.core.plain_values import NODE, listed
from halab.grading import invisible
from halab.grading.verdict_parts import Evidence, Parts, Row
from halabctl.checker.failure_evidence.daemon_errors import Failure
from halabctl.checker.failure_evidence.hidden_causes import HiddenCause, text_of


def with_cause(parts: Parts, own_advice: str, evidence: list[Evidence]) -> Parts:
    """The verdict with its cause in front, and with the advice for that cause.

    An invisible character comes first, because the error that it causes makes no sense without it.
    """
    if invisible.NAMED in parts.sentence:  # the check has found it
        return parts
    hidden = [piece for piece in evidence if isinstance(piece, HiddenCause)]
    if hidden and invisible.NAMED in hidden[0].title:
        return _with_hidden_cause(parts, hidden[0])
    if quoted := invisible.in_quote(text_of(parts)):
        return _with_hidden_cause(parts, HiddenCause.of(quoted))
    opened = _with_failure(parts, own_advice, evidence)
    return _with_hidden_cause(parts, hidden[0]) if hidden and opened is parts else opened


def _with_hidden_cause(parts: Parts, cause: HiddenCause) -> Parts:
    changes = {
        "sentence": f"{cause.title} {invisible.spelt_out(parts.sentence)}".strip(),
        "observed": [Row(of=row.of, text=invisible.spelt_out(row.text)) for row in parts.observed],
        "hint": cause.hint,
        # The check's own advice still counts if this was not the only mistake.
        "more": invisible.spelt_out(parts.hint),
        "command": cause.command or parts.command,
    }
    return parts.model_copy(update=changes)


def _with_failure(parts: Parts, own_advice: str, evidence: list[Evidence]) -> Parts:
    """The verdict with the first error of a daemon or an agent in front, and with its advice.

    A dead daemon opens it, on whichever node, unless the check has found out why that daemon is
    dead. `own_advice` is that of the check's finding, not of its marker.
    """
    has_cause = bool(own_advice) and "journal" not in own_advice
    explained = set()
    for one in evidence:
        if not isinstance(one, Failure):
            continue
        if one.subject == one.unit:
            if has_cause and _is_about(parts.sentence, one):
                explained.add(one.unit)  # also on the other nodes, whose error may differ a little
            opens = one.unit not in explained
        else:  # a resource's failure may be old, and explains only a verdict about that resource
            said = " ".join([parts.sentence, parts.expected, *map(str, parts.observed)])
            nodes = set(NODE.findall(said) or one.nodes)
            opens = not has_cause and _names(said, one.subject) and not nodes.isdisjoint(one.nodes)
        if opens:
            return _opened(parts, one)
    return parts


def _opened(parts: Parts, failure: Failure) -> Parts:
    error = failure.error.replace("`", "'").rstrip(" .")
    sentence = f"On {listed(failure.nodes)}, {failure.event}: `{error}`."
    repeats = _names(parts.sentence, failure.subject) and _is_about(parts.sentence, failure)
    if not repeats:
        sentence = f"{sentence} {parts.sentence}".strip()
    command = f"journalctl --unit {failure.unit}, on {failure.nodes[0]}"
    changes = {"sentence": sentence, "hint": failure.hint, "more": "", "command": command}
    return parts.model_copy(update=changes)


def _is_about(sentence: str, failure: Failure) -> bool:
    """A sentence is about the first node that it names. Without one, it must name the subject."""
    nodes = NODE.findall(sentence)
    return nodes[0] in failure.nodes if nodes else failure.subject in sentence


def _names(text: str, subject: str) -> bool:
    return bool(re.search(rf"(?<![\w/-]){re.escape(subject)}(?![^\W_]|-|\.conf)", text))
