"""Write notebooks/sheet.md: the commands of the chapters by task, with crm and pcs side by side.

    python -m tools.sheet

The chapters' records have the forms of crm and pcs, and tools/sheet.toml says what each command is
for. The sheet has only forms, with words in capitals in place of names and values. It takes nothing
from the solutions of the exam and of the incidents.
"""

import re
import tomllib
from dataclasses import dataclass
from functools import cache
from html import escape
from pathlib import Path
from typing import Any

import nbformat

from halab.core import manifests
from halab.core.errors import UsageError
from halab.core.paths import NOTEBOOKS
from halabctl.editions import pcs

from . import solutions

SHEET = NOTEBOOKS / "sheet.md"
TASKS = Path(__file__).with_suffix(".toml")
OTHER_SYSTEMS = Path(__file__).with_name("sheet_other_systems.md")
#: The table is HTML, because Markdown has no cell that spans two columns.
PAGE = """\
# Sheet of commands

<!-- `python -m tools.sheet` writes this page. -->

Replace the words in capitals; `…` stands for several. A command across both columns needs neither
crm nor pcs. The last column names a chapter that explains the command. With a `*`, crm and pcs
differ in more than their words. That chapter says how, or else the list below the table. To print
the tables alone, open this page in the book. Try an exercise before you look here: some rows give a
step away. A saved CIB can contain passwords, so keep such a FILE in `/root`.

<table class="table sheet">
<thead><tr><th>task</th><th>crm</th><th>pcs 0.12</th><th>ch.</th></tr></thead>
{}
</table>

{}

{}"""


@dataclass(frozen=True)
class Row:
    """A task and its command. `pcs` has the lines of pcs; it is None unless `command` is crm's."""

    task: str
    command: str
    chapter: str
    pcs: list[str] | None = None


def sections() -> dict[str, list[Row]]:
    """Return heading -> rows. Raises UsageError unless the tasks and the chapters agree."""
    forms = {}
    for record in manifests.read(NOTEBOOKS).values():
        for form in record.pcs:
            forms[form.crm] = (form, record.name[:2] + "*" * bool(form.note))
    found: dict[str, list[Row]] = {}
    for heading, tasks in tomllib.loads(TASKS.read_text()).items():
        rows = found[heading] = []
        for command, entry in tasks.items():
            about: dict[str, Any] = {"task": entry} if isinstance(entry, str) else entry
            if command in forms:
                form, chapter = forms.pop(command)
                lines = about.get("pcs", form.pcs.strip().splitlines())
                rows.append(Row(about["task"], command, chapter, lines))
            else:
                rows.append(Row(about["task"], command, first_chapter(command)))
    if forms:
        raise UsageError(
            f"the sheet has no task for `{'`, `'.join(forms)}`",
            fix="add a line for each to tools/sheet.toml",
        )
    return found


def first_chapter(command: str) -> str:
    """Return the number of the first chapter that shows a command. Raises UsageError."""
    words = [re.escape(word) for word in command.split() if not pcs.PLACEHOLDER.fullmatch(word)]
    pattern = re.compile(r"(?<![\w-])" + r"\s(?:[^`\n]*\s)?".join(words) + r"(?![\w-])")
    for number, text in texts().items():
        if not command.startswith("crm ") and pattern.search(text):
            return number
    raise UsageError(f"no chapter has `{command}`", fix="correct or remove it in tools/sheet.toml")


@cache
def texts() -> dict[str, str]:
    """Return number -> the text of each chapter, with each command in one line."""
    found = {}
    for record in manifests.read(NOTEBOOKS).values():
        notebook = nbformat.read(record.notebook, as_version=4)
        solutions.withhold(notebook)
        text = "\n".join(cell.source for cell in notebook.cells)
        found[record.name[:2]] = re.sub(r"\\\n *", "", text)
    return found


def page() -> str:
    """Return the text of the sheet."""
    lines = []
    for heading, rows in sections().items():
        lines.append(f'<tbody><tr><th colspan="4" scope="rowgroup">{escape(heading)}</th></tr>')
        lines += map(_html, rows)
        lines.append("</tbody>")
    return PAGE.format("\n".join(lines), "\n".join(_notes()), OTHER_SYSTEMS.read_text())


def _notes() -> list[str]:
    """The differences that no fold of a chapter tells, because no cell has their command."""
    told = ""
    for record in manifests.read(NOTEBOOKS).values():
        folded = pcs.add_folds(nbformat.read(record.notebook, as_version=4))
        told += "".join(cell.source for cell in folded.cells)
    return [f"- `{pair.crm}`: {pair.note}" for pair in pcs.read_pairs() if pair.note not in told]


def _html(row: Row) -> str:
    if row.command.startswith("pcs "):
        commands = f"<td>none</td><td>{_code(row.command)}</td>"
    elif row.pcs is None:
        commands = f'<td colspan="2">{_code(row.command)}</td>'
    else:
        twin = "<br>".join(map(_code, row.pcs)) or "none"
        commands = f"<td>{_code(row.command)}</td><td>{twin}</td>"
    return f"<tr><td>{escape(row.task, False)}</td>{commands}<td>{row.chapter}</td></tr>"


def _code(command: str) -> str:
    # JupyterLab takes the text between two dollar signs for a formula.
    text = escape(command.strip(), False).replace("$", "&#36;")
    # The book's style sheet keeps each of these words in one line.
    text = re.sub(r"\S*-\S*", r"<span>\g<0></span>", text)
    return f"<code>{text}</code>"


if __name__ == "__main__":
    try:
        SHEET.write_text(page())
    except UsageError as error:
        raise SystemExit(str(error)) from None
    print(f"wrote {SHEET}")
