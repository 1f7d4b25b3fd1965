"""Export the report for other programs: as JSON, JUnit XML, CSV and Markdown.

Each format names the lab that the verdicts are about: versions, engine, image, instance and start.
It says for each check how long it took and how often it was graded.
"""

import csv
import html
import io
import re
from collections.abc import Iterable
from xml.etree import ElementTree

from halab.grading.report import SIGNS, Check, Report

#: The columns of a check in CSV, after the chapter's name and the check's id.
FIELDS = ("title", "verdict", "points", "max_points", "attempts", "seconds", "held_back")
#: The lab's facts that are single words.
LAB_FACTS = ("name", "engine", "release", "image_digest", "instance", "start")
#: Verdict -> JUnit's element for it; passed and warning have none.
ELEMENTS = {"failed": "failure", "error": "error", "skipped": "skipped"}
#: Characters that XML 1.0 cannot contain, such as a terminal's escapes in a command's output.
UNWRITABLE = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
#: Characters that mean something in a cell of a Markdown table (GitHub Flavored Markdown).
MARKUP = re.compile(r"([\\`*_~\[\]|#])")
#: Where a spreadsheet may begin a cell with a formula (OWASP, CSV injection). One that splits at
#: semicolons or tabs ignores our quotes, because they are then in the middle of its cells.
FORMULA = re.compile(r"""(?:^|(?<=[;\t\r\n]))(?=[ "]*[=+\-@＝＋－＠])|^(?=[\t\r])""")


def escape_formulas(cell: str) -> str:
    """Escape a cell so that a spreadsheet runs no part of it. Numbers and a lone dash stay."""
    return cell if re.fullmatch(r"-[\d.,]*", cell) else FORMULA.sub("'", cell)


def format_csv_line(cells: Iterable[str]) -> str:
    """Return a line of CSV (RFC 4180), quoted if a spreadsheet could split it at `;` or a tab."""
    row, text = list(cells), io.StringIO()
    has_other_separators = re.search("[;\t]", "".join(row))
    csv.writer(text, quoting=csv.QUOTE_ALL if has_other_separators else csv.QUOTE_MINIMAL).writerow(
        row
    )
    return text.getvalue()


def as_sheet(rows: Iterable[Iterable[object]]) -> str:
    """Return rows as CSV, in which no cell can become a formula."""
    return "".join(format_csv_line(escape_formulas(str(cell)) for cell in row) for row in rows)


def as_json(report: Report) -> str:
    """Return the report as it is stored, by the schema `report.schema.json`."""
    return report.model_dump_json(by_alias=True, indent=1)


def as_csv(report: Report) -> str:
    """Return one line per check, with the lab's facts, and its versions as `name=version` words."""
    versions = " ".join(f"{name}={version}" for name, version in report.lab.versions.items())
    facts = [*(getattr(report.lab, name) for name in LAB_FACTS), versions]
    rows = [["chapter", "check", *FIELDS, *(f"lab_{name}" for name in LAB_FACTS), "versions"]]
    for chapter in report.chapters:
        for check in chapter.checks:
            values = [getattr(check, name) for name in FIELDS]
            rows.append([chapter.name, check.id, *values, *facts])
    return as_sheet(rows)


def as_markdown(report: Report) -> str:
    """Return one table per chapter, for GitHub. A message is below the title of its check."""
    lines = []
    for chapter in report.chapters:
        lines += [f"### {chapter.name}: {chapter.score}", ""]
        lines += ["| check | verdict | points |", "|---|---|---|"]
        for check in chapter.checks:
            text = "\n".join(filter(None, (check.title, check.shown_message)))
            verdict = f"{SIGNS[check.verdict]} {check.verdict}"
            lines.append(f"| {_escape_markdown(text)} | {verdict} | {check.score} |")
        lines += ["", chapter.guard_note, ""] if chapter.guard_note else [""]
    return "\n".join(lines)


def _escape_markdown(text: str) -> str:
    """Escape a text of several lines for one cell of a Markdown table."""
    escaped = MARKUP.sub(r"\\\1", html.escape(text, quote=False))
    return "<br>".join(escaped.splitlines())


def as_junit(report: Report) -> str:
    """Return JUnit XML for Jenkins or GitLab: a test suite per chapter, a test case per check."""
    root = ElementTree.Element("testsuites", name="halab")
    facts = {name: getattr(report.lab, name) for name in LAB_FACTS} | report.lab.versions
    for chapter in report.chapters:
        verdicts = [check.verdict for check in chapter.checks]
        suite = ElementTree.SubElement(
            root,
            "testsuite",
            name=chapter.name,
            tests=str(len(verdicts)),
            failures=str(verdicts.count("failed")),
            errors=str(verdicts.count("error")),
            skipped=str(verdicts.count("skipped")),
            timestamp=report.lab.start,
            time=f"{sum(check.seconds for check in chapter.checks):.3f}",
        )
        _add_properties(suite, facts | {"not_run": str(chapter.not_run)})
        for check in chapter.checks:
            _add_case(suite, chapter.name, check)
    ElementTree.indent(root)
    text = ElementTree.tostring(root, encoding="unicode", xml_declaration=True)
    return UNWRITABLE.sub("\ufffd", text) + "\n"


def _add_case(suite: ElementTree.Element, chapter: str, check: Check) -> None:
    case = ElementTree.SubElement(
        suite, "testcase", classname=chapter, name=check.title, time=f"{check.seconds:.3f}"
    )
    properties = {
        "id": check.id,
        "points": f"{check.points:g}",
        "max_points": f"{check.max_points:g}",
        "attempts": str(check.attempts),
    }
    _add_properties(case, properties)
    if check.verdict in ELEMENTS:
        lines = check.message.splitlines()
        message = lines[0] if lines else check.verdict
        result = ElementTree.SubElement(case, ELEMENTS[check.verdict], message=message)
        result.text = check.message


def _add_properties(parent: ElementTree.Element, facts: dict[str, str]) -> None:
    properties = ElementTree.SubElement(parent, "properties")
    for name, value in facts.items():
        ElementTree.SubElement(properties, "property", name=name, value=value)
