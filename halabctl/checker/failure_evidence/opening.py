"""Put the cause of a failed check at the start of its verdict, if the evidence shows one.

The cause may be an invisible character, a dead daemon, a failed operation or an ignored option.
"""

import re

from halab.core.plain_values import NODE_NAME, listed
from halab.grading import invisible
from halab.grading.verdict_parts import Evidence, Parts, Row
from halabctl.checker.failure_evidence.daemon_errors import Failure
from halabctl.checker.failure_evidence.hidden_causes import (
    HiddenCause,
    InvisibleCharacter,
    join_texts,
)


def put_cause_first(parts: Parts, finding_hint: str, evidence: list[Evidence]) -> Parts:
    """Return the verdict with its cause in front, and with the advice for that cause.

    `finding_hint` is the advice of the check's finding, not that of its marker. An invisible
    character goes before all other causes, because the error that it causes makes no sense alone.
    """
    if parts.cause == "invisible character":  # the check has found the character itself
        return parts
    hidden_causes = [piece for piece in evidence if isinstance(piece, HiddenCause)]
    if hidden_causes and isinstance(hidden_causes[0], InvisibleCharacter):
        return _open_with_hidden_cause(parts, hidden_causes[0])
    if finding := invisible.explain_in_quote(join_texts(parts)):
        return _open_with_hidden_cause(parts, InvisibleCharacter.from_finding(finding))
    if failure := _choose_failure(parts, finding_hint, evidence):
        return _open_with_failure(parts, failure)
    if hidden_causes:
        return _open_with_hidden_cause(parts, hidden_causes[0])
    return parts


def _open_with_hidden_cause(parts: Parts, cause: HiddenCause) -> Parts:
    changes = {
        "sentence": f"{cause.title} {invisible.spell_out(parts.sentence)}".strip(),
        "observed": [Row(of=row.of, text=invisible.spell_out(row.text)) for row in parts.observed],
        "hint": cause.hint,
        # The check's own advice still counts if this was not the only mistake.
        "more": invisible.spell_out(parts.hint),
        "command": cause.command or parts.command,
        "place": "" if cause.command else parts.place,
    }
    return parts.model_copy(update=changes)


def _choose_failure(parts: Parts, finding_hint: str, evidence: list[Evidence]) -> Failure | None:
    """Return the first failure of a daemon or a resource that explains the verdict, if any.

    A dead daemon explains any verdict, on whichever node it has died. The exception is a check that
    has found out by itself why that daemon is dead.
    """
    check_knows_cause = bool(finding_hint) and parts.cause != "unknown"
    explained_units = set()
    for failure in evidence:
        if not isinstance(failure, Failure):
            continue
        is_daemon = failure.subject == failure.unit
        if is_daemon:
            if check_knows_cause and _is_about(parts.sentence, failure):
                # This also covers the other nodes, whose error may differ a little.
                explained_units.add(failure.unit)
            if failure.unit not in explained_units:
                return failure
        elif not check_knows_cause and _concerns_resource(parts, failure):
            return failure
    return None


def _concerns_resource(parts: Parts, failure: Failure) -> bool:
    """Tell whether a verdict is about the resource that has failed, and not about other nodes.

    A resource's failure may be old, so it explains no other verdict.
    """
    text = " ".join([parts.sentence, parts.expected, *map(str, parts.observed)])
    node_names = set(NODE_NAME.findall(text) or failure.nodes)
    return _has_name(text, failure.subject) and not node_names.isdisjoint(failure.nodes)


def _open_with_failure(parts: Parts, failure: Failure) -> Parts:
    error = failure.error.replace("`", "'").rstrip(" .")
    sentence = f"On {listed(failure.nodes)}, {failure.event}: `{error}`."
    is_redundant = _has_name(parts.sentence, failure.subject) and _is_about(parts.sentence, failure)
    if not is_redundant:
        sentence = f"{sentence} {parts.sentence}".strip()
    changes = {
        "sentence": sentence,
        "hint": failure.hint,
        "more": "",
        "command": f"journalctl --unit {failure.unit}",
        "place": f"on {failure.nodes[0]}",
    }
    return parts.model_copy(update=changes)


def _is_about(sentence: str, failure: Failure) -> bool:
    """Tell whether a sentence speaks of this failure.

    If the sentence names nodes, its first node must have the failure. If it names none, it must
    name the daemon or the resource that has failed.
    """
    node_names = NODE_NAME.findall(sentence)
    return node_names[0] in failure.nodes if node_names else failure.subject in sentence


def _has_name(text: str, name: str) -> bool:
    """Tell whether a text has this name, other than in a longer name, a path or `NAME.conf`."""
    return bool(re.search(rf"(?<![\w/-]){re.escape(name)}(?![^\W_]|-|\.conf)", text))
