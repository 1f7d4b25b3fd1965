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
PLACE = re.compile(r"[A-Z]{2,}(?:=[A-Z]+)?…?")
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

    def with_words_of(self, command: str) -> str:
        """Return the pcs command for a crm command of this form.

        Where Python fills in a word (`%s`), the result keeps the placeholder of the form.
        """
        found = _pattern(self.crm).fullmatch(_plain(command))
        assert found, f"{command} does not have the form {self.crm}"
        text = self.pcs
        words = dict(zip(PLACE.findall(self.crm), found.groups(), strict=True))
        for place in sorted(words, key=len, reverse=True):  # `NAME=VALUE…` before `NAME`
            if "%s" not in words[place]:
                text = words[place].join(re.split(rf"\b{place}(?![A-Z])", text))
        return text


@cache
def pairs() -> list[Pair]:
    """Return all pairs, in the order of the chapters."""
    forms = [form for manifest in manifests.read_all().values() for form in manifest.pcs]
    return [Pair(form.crm, form.pcs.strip(), form.note) for form in forms]


def find(command: str) -> Pair:
    """Return the most specific pair for a crm command. Raises LookupError if there is none."""
    for pair in sorted(pairs(), key=_vagueness):
        if _pattern(pair.crm).fullmatch(_plain(command)):
            return pair
    raise LookupError(f"no chapter's manifest has a form for `{command}`")


def _vagueness(pair: Pair) -> tuple[int, int]:
    """How many placeholders of a form stand for any word; then, how little else the form has."""
    free = sum(place.strip("…") not in _names() for place in PLACE.findall(pair.crm))
    return free, -len(PLACE.sub("", pair.crm))


def commands(source: str) -> list[str]:
    """Return the crm commands of a code cell, each in one line."""
    if " --shadow " in source.partition("\n")[0]:  # without `-f`, pcs would address the cluster
        return []
    joined = re.sub(r"\\\n *", "", source)
    return [typed or sent for typed, sent in COMMAND.findall(joined)]


def add_folds(notebook: NotebookNode, solved: bool = False) -> NotebookNode:
    """Return a notebook with a fold below each cell that has crm commands.

    Unless the notebook is `solved`, a fold shows a command from a solution only in its form.
    """
    made = deepcopy(NotebookNode(notebook, cells=[]))
    for cell in notebook.cells:
        made.cells.append(cell)
        if text := _text(cell, solved):
            made.cells.append(new_markdown_cell(FOLD.format(text), id=f"pcs-{cell.id}"))
    return made


def add_tabs(notebook: NotebookNode) -> NotebookNode:
    """Return a notebook with tabs above each cell that has crm commands, for the book."""
    made = deepcopy(notebook)
    made.cells = []
    for cell in notebook.cells:
        if text := _text(cell, solved=True):
            name = f"pcs-{cell.id}"
            made.cells.append(new_markdown_cell(TAB.format(id=name, text=text), id=name))
        made.cells.append(cell)
    return made


def _text(cell: NotebookNode, solved: bool) -> str:
    """The pcs commands for a cell as Markdown, with their notes; empty without crm commands.

    Also empty if one of them has no pair, as may be in a chapter that a teacher has changed.
    """
    is_diagnosis = cell.metadata.get("halab", {}).get("kind") in ("diagnose", "incident", "exam")
    if cell.cell_type != "code" or (is_diagnosis and not solved):  # a form would name the cause
        return ""
    source = solution_markers.match_parts("HIDDEN TESTS", "MARK SCHEME").sub("", cell.source)
    shown = source if solved else solution_markers.match_parts("SOLUTION").sub("", source)
    solutions = [] if solved else solution_markers.match_parts("SOLUTION").finditer(source)
    hidden = commands("".join(found[0] for found in solutions))
    lines, notes = [], []
    for command in commands(source):
        try:
            pair = find(command)
        except LookupError:
            return ""
        if command in hidden:
            lines.append(pair.pcs)
        else:
            lines += [*_assignments(command, shown), pair.with_words_of(command)]
        notes.append(pair.note)
    if not lines:
        return ""
    code = "\n".join(dict.fromkeys(lines))
    return "\n\n".join([f"```shell\n{code}\n```", *filter(None, dict.fromkeys(notes))])


def _assignments(command: str, source: str) -> list[str]:
    """The lines of a cell that set the shell variables of one of its commands."""
    used = re.findall(r"\$\{?(\w+)", command)
    return [line for line in source.splitlines() if line.partition("=")[0] in used]


@cache
def _names() -> dict[str, tuple[str, ...]]:
    """Placeholder -> the only names that it stands for."""
    found: dict[str, tuple[str, ...]] = {}
    for manifest in manifests.read_all().values():
        for place, names in manifest.pcs_names.items():
            found[place] = found.get(place, ()) + names
    return found


@cache
def _pattern(form: str) -> re.Pattern[str]:
    """A regular expression for the commands of a form, with a group for each word in capitals."""
    text, end = "", 0
    for place in PLACE.finditer(form):
        names = _names().get(place[0].strip("…"))
        word = "|".join(map(re.escape, names)) if names else r"\S+"
        more = f"(?: (?:{word}))*" if place[0].endswith("…") else ""
        text += re.escape(form[end : place.start()]) + f"((?:{word}){more})"
        end = place.end()
    return re.compile(text + re.escape(form[end:]))


def _plain(command: str) -> str:
    """A command without `--force` and `--wait`, and with single spaces."""
    return " ".join(re.sub(r"^crm( --force| --wait)+ ", "crm ", command).split())
