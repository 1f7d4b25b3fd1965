"""The pcs commands that do the same as the `crm` commands of the chapters.

A *form* is a pattern for a crm command, and stands in the manifest of the chapter that first uses
it. A word in capitals is a placeholder for any word, or for those in `pcs_names`; if it ends with
…, it stands for several. The book shows the pcs commands of a cell in a tab. A student's notebook
shows them in a fold below the cell, which opens with a click. The page "crm and pcs" lists all
forms.
"""

import re
from copy import deepcopy
from dataclasses import dataclass
from functools import cache

from nbformat import NotebookNode
from nbformat.v4 import new_markdown_cell

from halab.core import manifests
from halab.course import solution_markers

#: A crm command in a shell cell, up to a pipe or a redirection, or one that Python sends to a node.
COMMAND = re.compile(r'^(crm .+?)(?: (?:[|>]|2>).*)?$|check_output\("(crm .+?)"', re.M)
#: A placeholder in a form: `NODE`, `NAME=VALUE…`.
PLACEHOLDER = re.compile(r"[A-Z]{2,}(?:=[A-Z]+)?…?")
FOLD = """\
<details>
<summary>With pcs</summary>

{}

</details>"""
#: The style sheet of the book shows either this text or the cell below it.
TAB = """\
<div class="crm-or-pcs">
<input type="radio" name="{id}" id="{id}-crm" checked><label for="{id}-crm">crm</label>
<input type="radio" name="{id}" id="{id}-pcs"><label for="{id}-pcs">pcs</label>
<div>

{text}

</div>
</div>"""


@dataclass(frozen=True)
class Pair:
    """A form of a crm command, and the pcs command that does the same.

    `pcs` is empty if pcs has no such command. `note` says where the two differ, or is empty.
    """

    crm: str
    pcs: str = ""
    note: str = ""

    def translate(self, command: str) -> str:
        """Return the pcs command for a crm command of this form.

        Where Python fills in a word (`%s`), the result keeps the placeholder of the form.
        """
        match = _compile_form(self.crm).fullmatch(_normalize(command))
        assert match, f"{command} does not have the form {self.crm}"
        text = self.pcs
        words = dict(zip(PLACEHOLDER.findall(self.crm), match.groups(), strict=True))
        for placeholder in sorted(words, key=len, reverse=True):  # `NAME=VALUE…` before `NAME`
            if "%s" not in words[placeholder]:
                text = words[placeholder].join(re.split(rf"\b{placeholder}(?![A-Z])", text))
        return text


@cache
def read_pairs() -> list[Pair]:
    """Return all pairs, in the order of the chapters."""
    forms = [form for manifest in manifests.read_all().values() for form in manifest.pcs]
    return [Pair(form.crm, form.pcs.strip(), form.note) for form in forms]


def find(command: str) -> Pair:
    """Return the most specific pair for a crm command. Raises LookupError if there is none."""
    for pair in sorted(read_pairs(), key=_rate_vagueness):
        if _compile_form(pair.crm).fullmatch(_normalize(command)):
            return pair
    raise LookupError(f"no chapter's manifest has a form for `{command}`")


def _rate_vagueness(pair: Pair) -> tuple[int, int]:
    """Return a sort key: forms with few open placeholders come first, then the longer ones."""
    open_placeholders = sum(
        placeholder.strip("…") not in _read_placeholder_names()
        for placeholder in PLACEHOLDER.findall(pair.crm)
    )
    return open_placeholders, -len(PLACEHOLDER.sub("", pair.crm))


def find_commands(source: str) -> list[str]:
    """Return the crm commands of a code cell, each in one line."""
    if " --shadow " in source.partition("\n")[0]:  # without `-f`, pcs would address the cluster
        return []
    joined = re.sub(r"\\\n *", "", source)
    return [typed or sent for typed, sent in COMMAND.findall(joined)]


def add_folds(notebook: NotebookNode, solved: bool = False) -> NotebookNode:
    """Return a notebook with a fold below each cell that has crm commands.

    Unless the notebook is `solved`, a fold shows a command from a solution only in its form.
    """
    copy = deepcopy(NotebookNode(notebook, cells=[]))
    for cell in notebook.cells:
        copy.cells.append(cell)
        if text := _describe_cell(cell, solved):
            copy.cells.append(new_markdown_cell(FOLD.format(text), id=f"pcs-{cell.id}"))
    return copy


def add_tabs(notebook: NotebookNode) -> NotebookNode:
    """Return a notebook with tabs above each cell that has crm commands, for the book."""
    copy = deepcopy(notebook)
    copy.cells = []
    for cell in notebook.cells:
        if text := _describe_cell(cell, solved=True):
            name = f"pcs-{cell.id}"
            copy.cells.append(new_markdown_cell(TAB.format(id=name, text=text), id=name))
        copy.cells.append(cell)
    return copy


def _describe_cell(cell: NotebookNode, solved: bool) -> str:
    """Return the pcs commands for a cell as Markdown, with their notes; "" without crm commands.

    Also empty if one of them has no pair, as may be in a chapter that a teacher has changed.
    """
    is_diagnosis = cell.metadata.get("halab", {}).get("kind") in ("diagnose", "incident", "exam")
    if cell.cell_type != "code" or (is_diagnosis and not solved):  # a form would name the cause
        return ""
    source = solution_markers.match_parts("HIDDEN TESTS", "MARK SCHEME").sub("", cell.source)
    shown = source if solved else solution_markers.match_parts("SOLUTION").sub("", source)
    solutions = [] if solved else solution_markers.match_parts("SOLUTION").finditer(source)
    hidden = find_commands("".join(match[0] for match in solutions))
    lines, notes = [], []
    for command in find_commands(source):
        try:
            pair = find(command)
        except LookupError:
            return ""
        if command in hidden:
            lines.append(pair.pcs)
        else:
            lines += [*_find_assignments(command, shown), pair.translate(command)]
        notes.append(pair.note)
    if not lines:
        return ""
    code = "\n".join(dict.fromkeys(lines))
    return "\n\n".join([f"```shell\n{code}\n```", *filter(None, dict.fromkeys(notes))])


def _find_assignments(command: str, source: str) -> list[str]:
    """Return the lines of a cell that set the shell variables of one of its commands."""
    used = re.findall(r"\$\{?(\w+)", command)
    return [line for line in source.splitlines() if line.partition("=")[0] in used]


@cache
def _read_placeholder_names() -> dict[str, tuple[str, ...]]:
    """Return each placeholder -> the only names that it stands for."""
    allowed: dict[str, tuple[str, ...]] = {}
    for manifest in manifests.read_all().values():
        for placeholder, names in manifest.pcs_names.items():
            allowed[placeholder] = allowed.get(placeholder, ()) + names
    return allowed


@cache
def _compile_form(form: str) -> re.Pattern[str]:
    """Return a regular expression for a form's commands, with a group for each placeholder."""
    text, end = "", 0
    for placeholder in PLACEHOLDER.finditer(form):
        names = _read_placeholder_names().get(placeholder[0].strip("…"))
        word = "|".join(map(re.escape, names)) if names else r"\S+"
        repetition = f"(?: (?:{word}))*" if placeholder[0].endswith("…") else ""
        text += re.escape(form[end : placeholder.start()]) + f"((?:{word}){repetition})"
        end = placeholder.end()
    return re.compile(text + re.escape(form[end:]))


def _normalize(command: str) -> str:
    """Return a command without `--force` and `--wait`, and with single spaces."""
    return " ".join(re.sub(r"^crm( --force| --wait)+ ", "crm ", command).split())
