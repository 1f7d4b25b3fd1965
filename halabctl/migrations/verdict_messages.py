"""Give fields to the verdicts in reports of halab 0.4 and earlier, which have only a message.

Pages show a verdict from its fields. Without this conversion, an old message is still shown whole,
but as one block of text. Later reports have fields, but may have a command's place within the
command. The stored report is not changed.
"""

import re

from halab.core.plain_values import LISTED_NODES
from halab.grading.report import Check
from halab.grading.verdict_parts import Parts, Row

#: The labels with which the lines of such a message begin.
LABEL = re.compile(
    r"(?m)^(expected|observed|right on|shown by|tested with|hint|do|read|  seen|  fix): "
)
#: The semicolon between the answers of two nodes, as in `pacemaker01: a; pacemaker02: b`.
NEXT_NODE = re.compile(r"; (?=(?:\w+ of )?(?:[a-z]{3,12}\d\d(?:, | and |(?=: )))+: )")
#: One such answer. The groups are its nodes and its text.
NODE_ANSWER = re.compile(rf"(?s)({LISTED_NODES.pattern}): (.*)")
#: The comma between a command and its place, as in `ss -ltn, on pacemaker01`.
BEFORE_PLACE = re.compile(r", (?=(?:on|in) [\w ]+$)")
#: The message of a check that was skipped because of another one of its chapter.
NEEDS = re.compile(r"needs “(.*)”, which ")


def find_needed_id(check: Check, neighbours: list[Check]) -> str:
    """Return the id of the check for which one was skipped, in a report of halab 0.8 or earlier."""
    needs = NEEDS.match(check.message) if check.verdict == "skipped" else None
    ids_by_title = {other.title: other.id for other in neighbours}
    return ids_by_title.get(needs[1], "") if needs else ""


def add_parts(check: Check) -> Check:
    """Return a check with all fields that today's reports have for its message."""
    if check.parts:
        return check.model_copy(update={"parts": _separate_place(check.parts)})
    if not check.message:
        return check
    return check.model_copy(update={"parts": parse_message(check.message)})


def _separate_place(parts: Parts) -> Parts:
    """Move a place at the end of the command into its own field."""
    command, *place = BEFORE_PLACE.split(parts.command, maxsplit=1)
    return parts.model_copy(update={"command": command, "place": place[0]}) if place else parts


def parse_message(message: str) -> Parts:
    """Take an old message apart at its labels."""
    sentence, *labels_and_texts = LABEL.split(message)
    texts_by_label: dict[str, list[str]] = {}
    for label, text in zip(labels_and_texts[::2], labels_and_texts[1::2], strict=True):
        texts_by_label.setdefault(label.strip(), []).append(text.strip())

    def join_texts(*labels: str) -> str:
        return "\n".join(text for label in labels for text in texts_by_label.get(label, ()) if text)

    observed = []
    for text in filter(None, NEXT_NODE.split(join_texts("observed", "seen"))):
        answer = NODE_ANSWER.fullmatch(text)
        observed.append(Row(of=answer[1], text=answer[2]) if answer else Row(text=text))
    parts = Parts(
        sentence=sentence.strip(),
        expected=join_texts("expected"),
        observed=observed,
        right=join_texts("right on").replace(",", " ").split(),
        command=join_texts("shown by", "tested with"),
        fix=join_texts("fix"),
        hint=join_texts("hint"),
        more=join_texts("do"),
        read=join_texts("read"),
    )
    return _separate_place(parts)
