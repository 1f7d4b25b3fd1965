"""Warn an author of files that a chapter needs, and that a student's edition will not have."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from glob import glob
from urllib.parse import unquote

from nbformat import NotebookNode

from halab.core.manifests import Manifest
from halab.core.paths import NOTEBOOKS
from halab.course import chapters, solution_markers
from halabctl.checker.slips import Harmless
from halabctl.editions import picture_files

#: The forms of a link (CommonMark, "Links"), and of HTML's.
LINKS = (
    re.compile(rf"\]\(\s*{picture_files.TARGET}"),
    re.compile(rf"(?m)^ *\[[^\]^]+\]:\s*{picture_files.TARGET}(?= *$| +[\"'(])"),
    re.compile(r"""(?i)<\w[^>]*?\s(?:href|src|data)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s>]+))"""),
)
#: A path in code may be a text in quotes, or a word with a dot or a slash in it.
QUOTED = re.compile(r"""["']([^"'\n]+)["']""")
WORD = re.compile(r"[\w*./-]*[./][\w*./-]*\w")
#: Python that reads a file.
READS = re.compile(r"""\b(?:open|read_\w+)\(\s*["']([\w./ -]+)["']\s*(?:\)|,\s*(?:"r|'r|enc))""")


def find_slips(manifest: Manifest, cell: NotebookNode, code: str) -> Iterator[Harmless]:
    """Yield a warning for each file that this cell needs and students lack.

    `code` is the text of all the chapter's code cells.
    """
    if cell.cell_type == "markdown":
        visible = solution_markers.match_parts(*solution_markers.KINDS).sub("", cell.source)
        for path in find_linked_paths(visible):
            if path not in list_edition_files():
                yield Harmless(
                    f"the link to {path} leads nowhere in an edition; copy that file into the "
                    "edition, or link to a URL"
                )
    elif cell.cell_type == "code":
        for name in re.findall(r"(?m)^\s*(?:from|import) (\w+)", cell.source):
            if (manifest.folder / f"{name}.py").is_file() and not cell.source.startswith("%%node"):
                yield Harmless(
                    f"`import {name}` fails for students, because {name}.py is not beside their "
                    f"notebook; import it in {manifest.code.name}, and use it through halab.tools"
                )
        for path in find_opened_paths(manifest, cell.source, code):
            yield Harmless(
                f"neither an edition nor `halab grade` has {path} beside the notebook; let a cell "
                f"write it, or let {manifest.code.name} read it from Path(__file__).parent"
            )


def list_edition_files() -> set[str]:
    """Return the names of the files that an edition may have besides pictures."""
    names = {f"{name}.ipynb" for name in chapters.names()}
    return {"README.md", *names, *(page.name for page in NOTEBOOKS.glob("*.md"))}


def find_linked_paths(text: str) -> list[str]:
    """Return the relative paths that a Markdown text links to, without its pictures."""
    text, paths = picture_files.CODE_OR_COMMENT.sub("", text), set()
    for form in LINKS:
        for groups in form.findall(text):
            path = unquote(re.split("[?#]", "".join(groups))[0])
            is_url_or_absolute = re.match(r"(?i)[a-z][a-z0-9+.-]*:|/", path)
            if path and not is_url_or_absolute:
                paths.add(os.path.normpath(path))
    return sorted(paths - set(picture_files.find_paths(text)))


def find_opened_paths(manifest: Manifest, source: str, code: str) -> list[str]:
    """Return a code cell's relative paths that are in the teacher's folder, or are only read."""
    source = re.sub(r"(?m)^\s*#.*", "", source)
    # If the chapter names a path only once, none of its cells writes that file.
    candidates = {path for path in READS.findall(source) if code.count(path) == 1}
    for path in QUOTED.findall(source) + WORD.findall(source):
        with suppress(ValueError):  # no file has this name
            is_path = re.match(r"(\.\.?/)*\w", path) and not re.search(r"[\[?]", path)
            if is_path and glob(path, root_dir=manifest.folder):
                candidates.add(path)
    paths = {os.path.normpath(path) for path in candidates if not path.startswith("/")}
    return sorted(paths - list_edition_files())
