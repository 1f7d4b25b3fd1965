"""A check's message as prose. A report stores it as labelled lines, so old reports display, too."""

import re
from collections import Counter
from dataclasses import dataclass, field
from html import escape

from halab.core._messages import WORD
from halab.core.template import render

LABEL = re.compile(r"(?m)^(expected|observed|right on|shown by|hint|do|read|  seen|  fix): ")
#: Where `halab.grading.expect.describe` has joined the answers of several nodes.
NEXT_NODE = re.compile(r"; (?=(?:\w+ of )?[a-z]{3,12}\d\d: )")
OF_NODE = re.compile(r"(?s)([a-z]{3,12}\d\d|every node): (.*)")
#: What follows a command, but is no part of it: ", on pacemaker01".
PLACE = re.compile(r",(?= (?:on|in) [\w ]+$)")
CODE = re.compile(r"`([^`\n]+)`")
#: Names that a capital letter would change, besides those that `WORD` knows.
NAME = re.compile(r"(systemd|sshd|crmsh|knet|sbd|nft|ip|ifup|dnsmasq|qnetd|keepalived|curl|psql) ")
#: Longer evidence is folded.
LONGEST = 240


@dataclass
class Verdict:
    """What is wrong, what to do, and the evidence as rows of (mark, text)."""

    sentence: str = ""
    advice: list[str] = field(default_factory=list)
    command: str = ""
    place: str = ""
    expected: str = ""
    rows: list[tuple[str, str]] = field(default_factory=list)
    read: str = ""

    @property
    def long(self) -> bool:
        """Whether the evidence would push the advice out of sight."""
        return len(self.expected) + sum(len(text) for _, text in self.rows) > LONGEST


def parse(message: str) -> Verdict:
    """Take a message apart. A check that has no sentence of its own gets one from its evidence."""
    first, *pieces = LABEL.split(message)
    texts: dict[str, list[str]] = {}
    for label, text in zip(pieces[::2], pieces[1::2], strict=True):
        texts.setdefault(label.strip(), []).append(text.strip())

    def under(*labels: str) -> list[str]:
        return [text for label in labels for text in texts.get(label, ()) if text]

    observed = [row for text in under("observed", "seen") for row in NEXT_NODE.split(text)]
    expected = "\n".join(under("expected"))
    command, *place = PLACE.split("\n".join(under("shown by")), maxsplit=1)
    return Verdict(
        sentence=first.strip() or _contrast(expected, observed),
        # An error's fix is often a bare command, which must stay as it is.
        advice=[f"Next step: {text}" for text in under("fix")]
        + [_as_sentence(text) for text in under("hint", "do")],
        command=command,
        place="".join(place),
        expected=expected,
        rows=_marked(observed, [name for text in under("right on") for name in text.split(", ")]),
        read="\n".join(under("read")),
    )


def _contrast(expected: str, observed: list[str]) -> str:
    if not expected or not observed:
        return ""
    place, seen = "The", "; ".join(observed)
    if len(observed) == 1 and (node := OF_NODE.fullmatch(seen)):
        place, seen = f"On {node[1]}, the", node[2]
    if len(seen) > LONGEST:
        seen = f"{seen[:LONGEST]}…"
    return f"{place} check expected “{expected}”, but found “{seen}”."


def _as_sentence(text: str) -> str:
    if WORD.match(text) and not NAME.match(text):
        text = text[0].upper() + text[1:]
    # A full stop behind a command or a path would be copied with it.
    return f"{text}." if re.search(r"(\s[a-zA-Z][\w'-]*|\s\d+|[)”])\Z", text) else text


def _marked(observed: list[str], right: list[str]) -> list[tuple[str, str]]:
    """Mark the wrong nodes if the right ones are known; otherwise the only node that differs."""
    answers = {row: node[2] for row in observed if (node := OF_NODE.fullmatch(row))}
    others = [("", row) for row in observed if row not in answers]
    if right:
        rows = [("✘", row) for row in answers] + [("✔", f"{name}: as expected") for name in right]
        return sorted(rows, key=lambda row: row[1]) + others
    counts = Counter(answers.values())
    has_odd = len(counts) == 2 and len(answers) > 2
    return [("≠" if has_odd and counts[answers.get(row, "")] == 1 else "", row) for row in observed]


def html(message: str) -> str:
    """The finding, then the advice, then the evidence. All text is escaped."""
    return render("message.html.j2", verdict=parse(message), code=_with_code)


def _with_code(text: str) -> str:
    return CODE.sub(r"<code>\1</code>", escape(text))
