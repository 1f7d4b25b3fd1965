"""Lay out an incident's ticket, hints, verdicts and debriefing, or the exam's specification.

A `Text` shows itself in a terminal and in a notebook. The only markup is a command in backticks,
so everything else in a teacher's text or in a log line stays plain text.
"""

import re
import shutil
import textwrap
from base64 import b64encode
from dataclasses import dataclass
from typing import Any

from pydantic import TypeAdapter

from halab.core import manifests
from halab.core.paths import CHECKS
from halab.core.template import render
from halab.grading.report import COLOURS, SIGNS
from halab.lab.incident_results import Criterion, Debriefing, Timeline

#: The environment variable that tells a command of halab that a notebook's cell has started it.
FOR_CELL = "HALAB_CELL"
#: Such a command prints a `Text` as one line: this character, and then JSON.
MARK = "\x1e"
#: It prints an error as one line, too: this character, and then the message as a JSON string.
ERROR_MARK = "\x1f"
#: Characters in a line of prose, at most.
WIDTH = 88
#: The kind of a block with a verdict -> the word in front of its text.
VERDICT_WORDS = {"passed": "passed", "failed": "failed", "skipped": "not tried"}
#: Characters that would steer a terminal.
CONTROLS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")

#: The kind of a block, and its text. The kinds are "title", "heading", "prose", "item", "log",
#: "commands", "timeline", "details" (one indented line), and the keys of `VERDICT_WORDS`.
type Block = tuple[str, str]


@dataclass(frozen=True)
class Text:
    """A sequence of blocks. A notebook draws `timeline` above the block of that kind."""

    blocks: list[Block]
    timeline: Timeline | None = None

    @classmethod
    def from_json(cls, line: str) -> Text:
        """Read what `as_json` has written."""
        return TypeAdapter(cls).validate_json(line)

    def as_json(self) -> str:
        """Return the text as one line of JSON, for another process."""
        return TypeAdapter(Text).dump_json(self, ensure_ascii=True).decode()

    def plain(self, width: int = 0) -> str:
        """Return the text for a terminal. Commands keep their lines, so that they can be copied."""
        width = width or min(shutil.get_terminal_size((WIDTH, 24)).columns, WIDTH)
        lines = []
        indent, previous_kind = "", None
        for kind, text in self.blocks:
            if previous_kind and _needs_blank_line(previous_kind, kind):
                lines.append("")
            lines.append(_format_block(kind, text, width, indent))
            if kind == "heading":
                indent = "  "
            previous_kind = kind
        return "\n".join(lines).rstrip()

    def __repr__(self) -> str:
        return self.plain(WIDTH)

    def _repr_html_(self) -> str:
        picture = self._draw_timeline()
        return render(
            "text.html.j2",
            blocks=self.blocks,
            picture=picture._repr_html_() if picture else "",
            verdict_words=VERDICT_WORDS,
            signs=SIGNS,
            colours=COLOURS,
        )

    def images(self) -> list[dict[str, object]]:
        """Return the timeline's picture as a separate output, for programs that show no HTML."""
        picture = self._draw_timeline()
        if not picture:
            return []
        png = picture._repr_png_()[0]
        # A program that does show HTML prefers the empty span, so the picture does not come twice.
        return [{"image/png": b64encode(png).decode(), "text/html": "<span></span>"}]

    def _draw_timeline(self) -> Any:
        """Return the timeline as a `halab.desk.picture.Picture`; None if there are no events."""
        if not self.timeline or not self.timeline.events:
            return None
        return manifests.import_course_module(CHECKS / "incidents/incident_timeline.py").draw(
            self.timeline
        )


def _needs_blank_line(previous_kind: str, kind: str) -> bool:
    """Tell whether a terminal gets a blank line between two blocks of these kinds."""
    is_list = previous_kind == kind == "item"
    is_table = {previous_kind, kind} <= {*VERDICT_WORDS, "details"}
    return not (previous_kind == "heading" or is_list or is_table)


def _format_block(kind: str, text: str, width: int, indent: str) -> str:
    if kind in VERDICT_WORDS:
        return fill(f"{VERDICT_WORDS[kind]}: {text}", width, f"{SIGNS[kind]} ", "  ")
    if kind == "heading":
        return fill(f"{text}:", width)
    if kind in ("commands", "details"):
        return textwrap.indent(text, indent)
    hanging_indent = indent if kind in ("title", "prose") else f"{indent}    "
    return "\n".join(fill(line, width, indent, hanging_indent) for line in text.split("\n"))


def fill(text: str, width: int = WIDTH, first_indent: str = "", later_indent: str = "") -> str:
    """Wrap a text, and break its lines only at blanks."""
    wrapper = textwrap.TextWrapper(
        max(width, 20), first_indent, later_indent, break_long_words=False, break_on_hyphens=False
    )
    return wrapper.fill(text)


def lay_out_prose(text: str) -> Text:
    """Lay out paragraphs, such as hints."""
    return Text(_split_paragraphs(text))


def lay_out_titled(text: str) -> Text:
    """Lay out paragraphs of which the first one is the title, such as a ticket."""
    title, _, body = text.partition("\n\n")
    return Text([*_split_paragraphs(title, "title"), *_split_paragraphs(body)])


def lay_out_debriefing(debriefing: Debriefing) -> Text:
    """Lay out the sections of a debriefing, each below its heading."""
    blocks = []
    for heading, kind, text in debriefing.sections:
        blocks += make_section(heading, kind, text)
    return Text(blocks, debriefing.timeline)


def make_section(heading: str, kind: str, text: str) -> list[Block]:
    """Return the blocks for a heading, and for a text of this kind below it."""
    if kind == "prose":
        return [("heading", heading), *_split_paragraphs(text)]
    return [("heading", heading), (kind, CONTROLS.sub("?", text).strip("\n"))]


def make_verdicts(criteria: list[Criterion]) -> list[Block]:
    """Return a block for the verdict on each criterion, and one for what a failed one has seen."""
    blocks: list[Block] = []
    for criterion in criteria:
        kind = "skipped" if criterion.verdict == "not tried" else criterion.verdict
        blocks.append((kind, criterion.title))
        if criterion.problem:
            blocks += make_details(f"seen: {criterion.problem}")
    return blocks


def make_details(text: str) -> list[Block]:
    """Return an indented block for each line of a text."""
    lines = CONTROLS.sub("?", text).split("\n")
    return [("details", f"  {line}") for line in lines if line.strip()]


def _split_paragraphs(text: str, kind: str = "prose") -> list[Block]:
    paragraphs = [" ".join(CONTROLS.sub("?", part).split()) for part in text.split("\n\n")]
    return [(kind, paragraph) for paragraph in paragraphs if paragraph]
