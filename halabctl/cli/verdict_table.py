"""Print verdicts for a person at a terminal. A pipe gets the report's own, unwrapped table."""

import os
import re
import shutil
import sys
import textwrap

import click

from halab.grading import verdict_prose
from halab.grading.report import SIGNS, Chapter, Check, Report
from halab.grading.verdict_parts import Evidence

COLOURS = {"passed": "green", "failed": "red", "error": "magenta", "warning": "yellow"}
#: Control characters, which we replace so that a node's text cannot control the terminal.
CONTROL_CHARACTERS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
INDENT = " " * 4
#: Escape sequences that set the colour of the text, and leave it bold if it is (ECMA-48, SGR).
CYAN = "\x1b[36m"
DEFAULT_COLOUR = "\x1b[39m"


def show(report: Report) -> None:
    """Print a report in the form that suits stdout."""
    if not sys.stdout.isatty():
        click.echo(str(report))
        return
    width = min(max(shutil.get_terminal_size().columns, 40), 100)
    for chapter in report.chapters:
        click.echo(format_chapter(chapter, width), color=not os.environ.get("NO_COLOR"))


def format_chapter(chapter: Chapter, width: int) -> str:
    """Return a chapter's failures in prose, its passed checks, and a line for the skipped ones."""
    lines = [click.style(f"{chapter.name}: {chapter.score}", bold=True)]
    skipped = [check for check in chapter.checks if check.verdict == "skipped"]
    for check in chapter.failures_first:
        if check.verdict != "skipped":
            lines += _format_check(check, width)
    if skipped:
        count = "1 check was" if len(skipped) == 1 else f"{len(skipped)} checks were"
        subject = "it" if len(skipped) == 1 else "the first"
        lines.append(_wrap(f"{count} skipped: {subject} {skipped[0].message}", width, "  – "))
    if chapter.guard_note:
        lines.append(_wrap(chapter.guard_note, width, "  "))
    return "\n".join(lines)


def _format_check(check: Check, width: int) -> list[str]:
    sign = SIGNS[check.verdict]
    title = _wrap(f"{check.title} ({check.verdict}, {check.score})", width, f"  {sign} ")
    lines = [title.replace(sign, click.style(sign, fg=COLOURS[check.verdict]), 1)]
    if not check.shown_message:
        return lines
    verdict = check.as_verdict
    lines += ["", click.style(_wrap(verdict.sentence, width), bold=True)]
    lines += [_wrap(advice, width) for advice in verdict.advice]
    for evidence in verdict.evidence:
        lines.append(_wrap(evidence.title, width))
        lines += [
            CONTROL_CHARACTERS.sub("\ufffd", f"{INDENT}  | {line}")
            for line in _format_evidence(evidence)
        ]
    if verdict.command:
        lines.append(_wrap(f"{verdict.label}: `{verdict.command}`{verdict.place}", width))
    if verdict.rows:
        lines += ["", f"{INDENT}What the check saw:"]
    for mark, row in verdict.rows:
        lines.append(_wrap(row, width, f"{INDENT}{mark or '·'} "))
    for label, part in (("Expected", verdict.expected), ("Read more", verdict.read)):
        if part:
            lines.append(_wrap(f"{label}: {part}", width))
    return [*lines, ""]


def _format_evidence(evidence: Evidence) -> list[str]:
    """Return the lines of a piece of evidence, and its table with aligned columns."""
    widths = [max(map(len, column)) for column in zip(*evidence.table, strict=False)]
    rows = ["  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in evidence.table]
    return [*evidence.lines, *rows]


def _wrap(prose: str, width: int, start: str = INDENT) -> str:
    """Wrap a text, and colour its commands. Each stays on one line, ready to be copied."""
    prose = CONTROL_CHARACTERS.sub("\ufffd", prose)
    # Inside a command, NUL stands in for each blank, so that no line breaks there.
    prose = verdict_prose.CODE.sub(lambda code: code[0].replace(" ", "\0"), prose)
    wrapper = textwrap.TextWrapper(
        width - len(start), break_long_words=False, break_on_hyphens=False
    )
    lines = [line for paragraph in prose.splitlines() for line in wrapper.wrap(paragraph)]
    filled = start + f"\n{' ' * len(start)}".join(lines).replace("\0", " ")
    if os.environ.get("NO_COLOR"):
        return filled
    return verdict_prose.CODE.sub(f"{CYAN}\\1{DEFAULT_COLOUR}", filled)
