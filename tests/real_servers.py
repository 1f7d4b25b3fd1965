"""What the section "On real servers" of a chapter tells its reader to type, and where.

A section has blocks of `bash`, each below a label in bold that says where to type it. It may also
send the reader to cells of its chapter. Those commands come from the cells, so no copy can drift.
"""

import re
from dataclasses import dataclass

import nbformat

from halab.core.settings import Settings
from halab.course import chapters, exercises
from halab.desk import _file_cells

HEADING = "## On real servers"
#: The paragraph that follows the section.
AFTER = re.compile(r"\*\*(In 2014|Roads not taken)")
#: A label with the rest of its paragraph and its block, or a line that names exercises.
ORDER = re.compile(
    r"^\*\*(?:On|In) (?P<where>[a-z ]+)[,:]?\*\*(?P<rest>.*)\n\n```bash\n(?P<block>(?s:.*?))```"
    r"|^\*\*Type your answers?\*\* to (?P<exercises>.*)",
    re.M,
)
#: With these words, a section sends its reader through the whole chapter.
ALL_CELLS = "Type the chapter's shell cells"
LAB_ONLY = "# Only in a lab"
SHELL = "every shell"
#: The first line of a shell cell, without its options -> the words of a label.
PLACES = {"%%nodes": "every node", "%%host": "a client", "%%node {old.name}": "the old primary"}


@dataclass(frozen=True)
class Step:
    """Commands from the cell with the id `cell`. `where` is a label's words, or names of nodes.

    `anchors` names the functions and exercises of the chapter at which the reader types them.
    """

    cell: str
    where: str
    commands: str
    fails: bool = False
    anchors: tuple[str, ...] = ()


class Section:
    """The section of one chapter, which is given by its number."""

    def __init__(self, number: str) -> None:
        (self.name,) = [name for name in chapters.names() if name.startswith(number)]
        cells = nbformat.read(chapters.path(self.name), as_version=4).cells
        begin = [cell.source.startswith(HEADING) for cell in cells].index(True)
        self.lesson = cells[:begin]
        self.cells = []
        for cell in cells[begin:]:
            if AFTER.match(cell.source):
                break
            self.cells.append(cell)

    @property
    def variables(self) -> str:
        """What the reader sets in every shell."""
        return "".join(step.commands for step in self.written() if step.where == SHELL)

    def written(self) -> list[Step]:
        """The section's own blocks, and the exercises that it names, in its order."""
        found = []
        for cell in self.cells:
            for order in ORDER.finditer(cell.source):
                names = tuple(re.findall(r"`([\w.-]+)`", order["exercises"] or order["rest"]))
                if order["exercises"]:
                    found += [_typed(self._exercise(name)) for name in names]
                else:
                    anchors = tuple(name for name in names if self._has(name))
                    found.append(Step(cell.id, order["where"], order["block"], anchors=anchors))
        return found

    def steps(self) -> list[Step]:
        """All that the reader types: the chapter's cells if the section says so, then the rest.

        A Python cell, or one that the reader leaves out, is a step without commands, so that a
        test can act in its place.
        """
        written = [step for step in self.written() if step.where != SHELL]
        found, followed = [], self.followed()
        for cell in self.lesson if followed else []:
            if cell in followed:
                found += [step for step in written if set(step.anchors) & names_in(cell)]
            if cell in followed and cell.source.startswith("%%"):
                found.append(_typed(cell))
            elif cell.cell_type == "code":
                found.append(Step(cell.id, "", ""))
        return found + [step for step in written if not step.anchors]

    def followed(self) -> list[nbformat.NotebookNode]:
        """The code cells through which the section sends its reader."""
        if ALL_CELLS not in self.cells[0].source:
            return []
        found, heading = [], ""
        for cell in self.lesson:
            if cell.cell_type == "markdown":
                heading = [heading, *re.findall(r"(?m)^## (.*)", cell.source)][-1]
            elif heading != "Find the fault" and LAB_ONLY not in cell.source:
                found.append(cell)
        return found

    def _exercise(self, name: str) -> nbformat.NotebookNode:
        (cell,) = [cell for cell in self.lesson if name in names_in(cell)]
        return cell

    def _has(self, name: str) -> bool:
        return any(name in names_in(cell) for cell in self.followed())


def names_in(cell: nbformat.NotebookNode) -> set[str]:
    """The name of a code cell's exercise, and the helpers that the cell calls."""
    if cell.cell_type != "code":
        return set()
    called = re.findall(r"\b((?:tools|halab\.until)\.\w+)\(", cell.source)
    return {*called, cell.metadata.get("halab", {}).get("exercise")} - {None}


def _typed(cell: nbformat.NotebookNode) -> Step:
    first, commands = cell.source.split("\n", 1)
    magic = first.partition(" --")[0]
    where = PLACES.get(magic) or magic.partition(" ")[2]
    if file := re.search(r" --file[ =](\S+)", first):
        commands = here_document(file[1], commands)
    return Step(cell.id, where, commands, fails="--fails" in first)


def here_document(path: str, text: str) -> str:
    """The command that writes what a cell with `--file` does. Only the course's variables count."""
    lines = [line for line in text.splitlines() if line not in (exercises.BEGIN, exercises.END)]
    marks = {name: f"\0{{{name}}}" for name in Settings().names}
    marked = _file_cells.fill_in_variables("\n".join(lines), marks)
    escaped = re.sub(r"[\\$`]", r"\\\g<0>", marked).replace("\0", "$")
    return f"cat > {path} <<END_OF_FILE\n{escaped}\nEND_OF_FILE\n"
