"""Put the fields of a verdict into words: for a page, for a terminal, and for the report."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from html import escape

from halab.core.notebook_wording import ORDINARY_WORD
from halab.core.plain_values import LISTED_NODES, NODE, listed
from halab.core.template import render
from halab.grading._repetitions import condense
from halab.grading.verdict_parts import Evidence, Parts, Row

#: A command or a value in backticks.
CODE = re.compile(r"`([^`\n]+)`")
#: Names that a capital letter would change, besides those that `ORDINARY_WORD` knows.
LOWER_CASE_NAME = re.compile(
    r"(systemd|sshd|crmsh|knet|sbd|nft|ip|ifup|dnsmasq|qnetd|keepalived|curl|psql) "
)
#: A command that breaks or moves something, as the check has done.
DISTURBS = re.compile(
    r"""(?x) \b(?:p?kill|killall)\b (?!.*USR1) | power_off | halab\ drill | ocf-tester
    | (?:^|[;&]\ )(?:reboot|poweroff)\b | -o\ (?:off|reboot) | stonith_admin\ --(?:reboot|fence)
    | \b(?:systemctl|virsh|crm\ (?:--\w+\ )*(?:node|resource)|pcs\ \w+)
      \ (?:stop|restart|destroy|suspend|reboot|shutdown|standby|fence|ban|move)\b"""
)
#: Observations with more characters are folded away, or cut off in a sentence.
MAX_LENGTH = 240


@dataclass
class Verdict:
    """A verdict that is ready to be shown: what is wrong, what to do, and what the check saw.

    `place` says where to run `command`. Each of `rows` is a mark, such as a cross, and a text.
    """

    sentence: str = ""
    advice: list[str] = field(default_factory=list)
    command: str = ""
    place: str = ""
    expected: str = ""
    rows: list[tuple[str, str]] = field(default_factory=list)
    read: str = ""
    evidence: list[Evidence] = field(default_factory=list)

    @property
    def label(self) -> str:
        """The words in front of the command."""
        if DISTURBS.search(self.command):
            return "This repeats the test, and disturbs the cluster"
        return "See for yourself"

    @property
    def is_long(self) -> bool:
        """True if the rows are so long that a page should fold them away."""
        return len(self.expected) + sum(len(text) for _, text in self.rows) > MAX_LENGTH


def make_verdict(parts: Parts, reword: Callable[[str], str] = str) -> Verdict:
    """Put the fields into words. `reword` changes our own texts, but nothing that a node said."""
    parts = condense(parts)
    # An error's fix is often a bare command, which must stay as it is.
    advice = [f"Next step: {reword(parts.fix)}"] if parts.fix else []
    advice += [_as_sentence(reword(text)) for text in (parts.hint, parts.more) if text]
    return Verdict(
        sentence=reword(parts.sentence) or _make_default_sentence(parts.expected, parts.observed),
        advice=advice,
        command=reword(parts.command),
        place=f" {parts.place}" if parts.place else "",
        expected=parts.expected,
        rows=_mark_rows(parts.observed, parts.right),
        read=parts.read,
        evidence=parts.evidence,
    )


def as_message(parts: Parts) -> str:
    """Return the fields as lines with labels, which is the `message` of a report."""
    parts = condense(parts)
    command = f"{parts.command}, {parts.place}" if parts.place else parts.command
    labelled = {
        "expected": parts.expected,
        "observed": "; ".join(map(str, parts.observed)),
        "right on": ", ".join(parts.right),
        "tested with" if DISTURBS.search(parts.command) else "shown by": command,
        "  fix": parts.fix,
        "hint": parts.hint,
        "do": parts.more,
        "read": parts.read,
    }
    lines = [parts.sentence, *(f"{label}: {text}" for label, text in labelled.items() if text)]
    return "\n".join(filter(None, [*lines, *map(str, parts.evidence)]))


def _make_default_sentence(expected: str, observed: list[Row]) -> str:
    """Make a first sentence from what was expected and observed, for a check that has none."""
    if not expected or not observed:
        return ""
    opening, observation = "The", "; ".join(map(str, observed))
    if len(observed) == 1 and LISTED_NODES.fullmatch(observed[0].of):
        opening, observation = f"On {observed[0].of}, the", observed[0].text
    if len(observation) > MAX_LENGTH:
        observation = f"{observation[:MAX_LENGTH]}…"
    return f"{opening} check expected “{expected}”, but found “{observation}”."


def _as_sentence(text: str) -> str:
    """Give a hint a capital letter and a full stop, unless that changes a name or a command."""
    if ORDINARY_WORD.match(text) and not LOWER_CASE_NAME.match(text):
        text = text[0].upper() + text[1:]
    # A full stop behind a command or a path would be copied with it.
    ends_with_plain_word = re.search(r"(\s[a-zA-Z][\w'-]*|\s\d+|[)”])\Z", text)
    return f"{text}." if ends_with_plain_word else text


def _mark_rows(observed: list[Row], right_nodes: list[str]) -> list[tuple[str, str]]:
    """Return (mark, text) for each row of observations.

    If we know which nodes are right, the others get a cross. Otherwise, if one node differs from
    all others, it gets an inequality sign.
    """
    # The text of each row that is about nodes -> how many nodes it is about.
    node_counts = {
        str(row): len(NODE.findall(row.of)) for row in observed if LISTED_NODES.fullmatch(row.of)
    }
    texts = [str(row) for row in observed]
    if right_nodes:
        node_rows = [("✘", text) for text in node_counts]
        node_rows.append(("✔", f"{listed(right_nodes)}: as expected"))
        other_rows = [("", text) for text in texts if text not in node_counts]
        return sorted(node_rows, key=lambda row: row[1]) + other_rows
    has_odd_node = len(node_counts) == 2 and sum(node_counts.values()) > 2
    return [("≠" if has_odd_node and node_counts.get(text) == 1 else "", text) for text in texts]


def as_html(verdict: Verdict) -> str:
    """Return a verdict as HTML: the finding, the advice, and the evidence. All text is escaped."""
    return render("message.html.j2", verdict=verdict, code=mark_up_code)


def mark_up_code(text: str) -> str:
    """Escape a text for HTML, and turn what is in backticks into code."""
    return CODE.sub(r"<code>\1</code>", escape(text))
