"""Files that a student's answers use, but that the lab of a grading will not have."""

import re
from pathlib import Path

from halab.course import chapters
from halabctl.classroom.hand_ins import copies
from halabctl.editions import answered_cells, cell_matching

#: What halab itself puts beside the notebooks.
OURS = re.compile(r"\..*|.*\.(ipynb|zip|md)|.*feedback\.html|halab\.toml")
#: What stands before a file that a command only reads.
READS = (
    r"(?:(?<![\w-])(?:cp|scp|mv|install|cat|source|bash|sh|python3?|update|replace|push|-f"
    r"|--xml-file|%run|%load) +(?:-\S+ +)*|(?<!<)< *|^ *\. +|(?:open|Path|put)\()[\"']?"
)
#: What follows a file's name in `open("name", "w")` and in `Path("name").write_text()`.
PYTHON_WRITES = r"[\"'], *[\"'][wa]|[\"']\)\.write"
#: What stands before a file or a folder that a cell makes, with options and a path.
WRITES = r"(>|\btee|%%writefile|\bmkdir)( +-\w+)* *[\"']?(\S*/)?"
#: A file in a home or among the temporary files, where a student makes one in a terminal.
OWN_PATH = r"(?:/root|/home|/tmp|/var/tmp|~|\$HOME)/[\w./-]*\w(?![\w./$*{-])"


def notes(folder: Path, notebooks: dict[str, Path]) -> list[str]:
    """A sentence for each such file. `notebooks`: chapter -> its file."""
    code = {}
    for chapter, path in notebooks.items():
        cells = copies.read_copy(path.read_bytes()).cells
        code[chapter] = [cell for cell in cells if cell.cell_type == "code"]
    everything = "\n".join(cell.source for cells in code.values() for cell in cells)
    beside = sorted(path for path in folder.iterdir() if not OURS.fullmatch(path.name))
    found = []
    for chapter, cells in code.items():
        own = re.sub(r"(?m)^[ \t]*#.*", "", "\n".join(answered_cells.own_texts(cells, chapter)))
        names = [path.name for path in beside if _uses(own, path, everything)]
        read = set(re.findall(f"(?m){READS}({OWN_PATH})", own))
        given = _given(chapter)
        names += sorted(one for one in read if one not in given and _is_only_read(one, everything))
        for name in names:
            why = "but the grader gets only your notebooks; let a cell write that file"
            found.append(f"{chapter}: your code names {name}, {why}")
    return found


def _given(chapter: str) -> str:
    """The text and the code of a chapter. They name the files that it provides."""
    code = chapters.all_manifests()[chapter].code
    texts = [text for text, _ in cell_matching.marks_of(chapter)]
    return "\n".join([*texts, code.read_text() if code.exists() else ""])


def _uses(code: str, path: Path, everything: str) -> bool:
    """True if the code names a file or folder beside the notebooks, and no cell writes it."""
    name = re.escape(path.name)
    if re.search(WRITES + name, everything):
        return False
    if path.suffix == ".py" and re.search(rf"(?m)^(import|from) {re.escape(path.stem)}\b", code):
        return True
    if path.is_dir():
        return re.search(rf"(?<![\w./-])(\./)?{name}/", code) is not None
    return re.search(rf"(?<![\w.-]){name}(?![\w.-])", code) is not None


def _is_only_read(path: str, code: str) -> bool:
    """Any other mention of a file's name may be the command that makes it."""
    name = re.escape(path.rpartition("/")[2])
    reads = re.findall(rf"(?m){READS}\S*/{name}(?![\w.-])(?!{PYTHON_WRITES})", code)
    mentions = re.findall(rf"(?<![\w.-]){name}(?![\w.-])", code)
    return len(reads) == len(mentions)
