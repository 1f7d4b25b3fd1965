"""Find the files that a student's answers use, but that a grading lab will not have."""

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


def describe_missing_files(folder: Path, notebooks: dict[str, Path]) -> list[str]:
    """Return a sentence for each such file. `notebooks` has chapter -> its file in `folder`."""
    code = {}
    for chapter, path in notebooks.items():
        cells = copies.read_copy(path.read_bytes()).cells
        code[chapter] = [cell for cell in cells if cell.cell_type == "code"]
    all_code = "\n".join(cell.source for cells in code.values() for cell in cells)
    neighbours = sorted(path for path in folder.iterdir() if not OURS.fullmatch(path.name))
    sentences = []
    for chapter, cells in code.items():
        answers = re.sub(
            r"(?m)^[ \t]*#.*", "", "\n".join(answered_cells.find_own_texts(cells, chapter))
        )
        names = [path.name for path in neighbours if _is_needed(answers, path, all_code)]
        paths_read = set(re.findall(f"(?m){READS}({OWN_PATH})", answers))
        given_text = _read_given_text(chapter)
        names += sorted(
            file for file in paths_read if file not in given_text and _is_only_read(file, all_code)
        )
        for name in names:
            why = "but the grader gets only your notebooks; let a cell write that file"
            sentences.append(f"{chapter}: your code names {name}, {why}")
    return sentences


def _read_given_text(chapter: str) -> str:
    """Return the text and the code of a chapter, which name the files that it provides."""
    code = chapters.all_manifests()[chapter].code
    texts = [text for text, _ in cell_matching.list_texts_and_grade_ids(chapter)]
    return "\n".join([*texts, code.read_text() if code.exists() else ""])


def _is_needed(code: str, path: Path, all_code: str) -> bool:
    """Tell whether code names a file or folder beside the notebooks, which no cell writes."""
    name = re.escape(path.name)
    if re.search(WRITES + name, all_code):
        return False
    if path.suffix == ".py" and re.search(rf"(?m)^(import|from) {re.escape(path.stem)}\b", code):
        return True
    if path.is_dir():
        return re.search(rf"(?<![\w./-])(\./)?{name}/", code) is not None
    return re.search(rf"(?<![\w.-]){name}(?![\w.-])", code) is not None


def _is_only_read(path: str, code: str) -> bool:
    """Tell whether each mention of a file reads it. Any other may be the command that makes it."""
    name = re.escape(path.rpartition("/")[2])
    reads = re.findall(rf"(?m){READS}\S*/{name}(?![\w.-])(?!{PYTHON_WRITES})", code)
    mentions = re.findall(rf"(?<![\w.-]){name}(?![\w.-])", code)
    return len(reads) == len(mentions)
