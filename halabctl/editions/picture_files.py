"""Find and copy the picture files that a chapter shows. Each copy needs them beside it."""

import html
import os
import re
from contextlib import suppress
from pathlib import Path
from urllib.parse import unquote

from nbformat import NotebookNode

from halab.core import student_files
from halab.course import chapters, solution_markers
from halabctl.editions import own_files
from halabctl.file_trees import make_folder

SUFFIXES = (".svg", ".png", ".apng", ".jpg", ".jpeg", ".gif", ".webp", ".avif", ".bmp", ".ico")
#: Code and comments show no picture.
CODE_OR_COMMENT = re.compile(r"(?s)(`+|~~~).+?\1|<!--.*?-->")
#: The target of a link or a picture in Markdown, with or without angle brackets.
TARGET = r"(?:<([^>\n]+)>|((?:[^\s()]|\([^\s()]*\))+))"
#: The forms of a picture: `![text](target)`, `![text][label]` (CommonMark, "Images"), and `<img>`.
INLINE = re.compile(rf"!\[(?:[^\[\]]|\[[^\]]*\])*\]\(\s*{TARGET}")
REFERENCE = re.compile(r"!\[([^\]]*)\](?:\[([^\]]*)\]|(?!\())")
TAG = re.compile(r"""(?i)<img\b[^>]*?\ssrc\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s>]+))""")


def find_paths(text: str) -> list[str]:
    """Return the paths of the pictures in a Markdown text, without URLs and attachments."""
    text = CODE_OR_COMMENT.sub("", text)
    targets = INLINE.findall(text) + TAG.findall(text)
    for title, label in REFERENCE.findall(text):
        targets += re.findall(rf"(?mi)^ *\[{re.escape(label or title)}\]:\s*{TARGET}", text)
    paths = []
    for groups in targets:
        target = html.unescape("".join(groups))
        if target and not re.match(r"(?i)(https?|data|attachment):|//", target):
            paths.append(os.path.normpath(unquote(re.split("[?#]", target)[0])))
    return paths


def describe_problem(folder: Path, picture: str) -> str:
    """Say why this picture cannot go with a chapter of this folder; return "" if it can."""
    real = Path(os.path.realpath(folder / picture))
    if picture.startswith(("/", "../")) or not real.is_relative_to(folder.resolve()):
        return f"needs a relative path that stays inside {folder}"
    if not os.path.isfile(real):
        return "is missing"
    if real.suffix.lower() not in SUFFIXES:  # it may be the chapter with its solutions
        return f"must end with one of {', '.join(SUFFIXES)}"
    if solution_markers.names_solution(picture):
        return "is named like a solution; rename it if students may see it"
    if real.suffix.lower() == ".svg" and (lines := own_files.find_marked_lines(real.read_bytes())):
        return f"has the marker of a solution in line {min(lines)}"
    return ""


def collect(notebook: NotebookNode, chapter: str) -> dict[str, bytes]:
    """Return path -> content of the pictures that this copy of a chapter shows."""
    folder, contents = chapters.path(chapter).parent, {}
    for cell in notebook.cells:
        if cell.cell_type != "markdown":
            continue
        for picture in find_paths(cell.source):
            if not describe_problem(folder, picture):
                contents[picture] = (folder / picture).read_bytes()
    return contents


def drop_attachments(cell: NotebookNode) -> None:
    """Remove the attachments of a cell with a solution, except those that students see."""
    text, secret_count = solution_markers.match_parts(*solution_markers.KINDS).subn("", cell.source)
    if not secret_count:
        return
    for name in list(cell.get("attachments", ())):
        if f"attachment:{unquote(name)}" not in unquote(html.unescape(text)):
            del cell.attachments[name]


def put_beside(notebook: NotebookNode, copy: Path) -> None:
    """Write the pictures of a student's copy. The chapter also opens without them."""
    with suppress(OSError):
        for picture, content in collect(notebook, copy.stem).items():
            path = copy.parent / picture
            if path.parent.resolve().is_relative_to(copy.parent.resolve()):
                make_folder(path.parent)
                student_files.write(path, content)
