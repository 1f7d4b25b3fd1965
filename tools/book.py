"""Build the book: the executed chapters and the pages of docs/ as a site, with figures and search.

    python -m tools.book [RUN]

Sphinx's configuration is docs/conf.py. Nothing is executed: the outputs are the committed ones,
which nbval compares with a real lab, or those in the folder RUN (`runs/latest`). A warning is an
error. The pages need no server and load nothing from other sites. Solutions are folded; those of
the exam and of the incidents are left out.

A page may hold a part between `<!-- generated: NAME -->` and `<!-- end -->`. A reader of the
repository sees what stands there; the book has the generated part of that name in its place.
"""

import re
import shutil
import sys
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any

import nbformat
from IPython.lib.lexers import IPython3Lexer
from nbformat import NotebookNode
from pygments.lexer import Lexer
from pygments.lexers.shell import BashLexer
from pygments.token import Comment, _TokenType
from sphinx.application import Sphinx
from sphinx.util.docutils import docutils_namespace

from halab.core.errors import LabError, UsageError
from halab.core.paths import NOTEBOOKS, ROOT
from halab.course import chapters
from halab.course.exercises import BEGIN, END
from halabctl.editions import pcs
from halabctl.editions.callouts import add_boxes

from . import solutions
from .record_outputs import SHELL_MAGIC, clean

SITE = ROOT / "build" / "book"
MARKER = re.compile(rf"^ *({BEGIN}|{END})\n?", re.M)
GENERATED = re.compile(r"<!-- generated: ([a-z-]+) -->.*?<!-- end -->", re.S)
#: The tour's paragraph that tells a student how to run it, and what the book says instead.
HOW_TO_RUN = re.compile(r"(?m)^.*Shift\+Enter.*$")
RECORDED = (
    "This page shows a recorded tour, whose first cell builds a real cluster. To run the cells "
    "and use the live picture yourself, [open the tour in JupyterLab](../docs/start.md)."
)


class CellLexer(Lexer):
    """Colour a cell of a chapter: as shell below one of our magics, as IPython otherwise."""

    name = "halab"

    def get_tokens_unprocessed(self, text: str) -> Iterator[tuple[int, _TokenType, str]]:
        """Yield (position, kind, text) for each piece of a cell (pygments.lexer.Lexer)."""
        found = SHELL_MAGIC.match(text)
        if not found:
            yield from IPython3Lexer().get_tokens_unprocessed(text)
            return
        yield 0, Comment.Preproc, found[0]
        begin = found.end()
        for at, token, value in BashLexer().get_tokens_unprocessed(text[begin:]):
            yield begin + at, token, value


def build(site: Path = SITE, executed: Path = NOTEBOOKS, root: Path = ROOT) -> Path:
    """Build the book of the repository `root` in `site`/html and return its first page.

    `executed` is the folder of the executed chapters. Raises UsageError when a chapter is missing
    there, LabError when Sphinx warns.
    """
    for name in chapters.names():
        path = executed / f"{name}.ipynb"
        if not path.exists():
            raise UsageError(f"no executed chapter at {path}", fix="halab run")
    shutil.rmtree(site, ignore_errors=True)
    # Without it, a second build in this process warns that its directives are registered already.
    with docutils_namespace():
        app = Sphinx(
            root,
            root / "docs",
            site / "html",
            site / "doctrees",
            "html",
            {"halab_executed": str(executed.absolute())},
            status=None,
            freshenv=True,
            warningiserror=True,
        )
        app.build()
    if app.statuscode:
        raise LabError("Sphinx warns about a page of the book, see above", fix="correct that page")
    return site / "html" / "index.html"


def extend(app: Sphinx, parts: Mapping[str, Callable[[], str]]) -> dict[str, bool]:
    """Register the chapters and the generated parts with Sphinx; docs/conf.py calls this.

    `parts` maps each name that a page may ask for to a function that returns Markdown. Return what
    Sphinx wants to know about an extension.
    """
    app.add_lexer("halab", CellLexer)
    app.add_config_value("halab_executed", str(NOTEBOOKS), "env", (str,))
    app.connect("source-read", partial(_read, parts))
    app.connect("html-page-context", _name_folds)
    return {"parallel_read_safe": True, "parallel_write_safe": True}


def contents(app: Sphinx, optional: bool | None = None) -> str:
    """List the chapters with their goals, as Markdown: all, the optional ones, or the others."""
    lines = []
    for name, record in chapters.all_manifests().items():
        if optional not in (None, record.optional):
            continue
        facts = chapters.read_overview(name, _chapter(app, name))
        number, _, title = facts.title.partition(". ")
        lines.append(f"{number}. **[{title}](../notebooks/{name}.ipynb)**: {facts.goal}")
    return "\n".join(lines)


def menu(app: Sphinx) -> str:
    """Make the book's menu from the first page's lists, because GitHub cannot show a toctree."""
    groups = {
        "Part one": ["/notebooks/tour", "/notebooks/0[1-7]*", "/notebooks/rehearsal"],
        "Part two": ["/notebooks/0[89]*", "/notebooks/1*"],
    }
    index = (Path(app.srcdir) / "docs" / "index.md").read_text()
    for caption, links in re.findall(r"(?m)^- \*\*(.+):\*\* (.+)", index):
        groups[caption] = re.findall(r"\]\((.+?)\.md\)", links)
    groups["Appendix"].append("/tests/*/*")
    trees = []
    for caption, pages in groups.items():
        options = ["```{toctree}", ":hidden:", ":glob:", f":caption: {caption}", ""]
        trees.append("\n".join([*options, *pages, "```"]))
    return "\n\n".join(trees)


def failover(app: Sphinx) -> str:
    """The timeline of a failover as HTML: unlike the image in its place, it fits a phone."""
    return power_cut(_chapter(app, "06-drills"))["text/html"]


def power_cut(chapter: NotebookNode) -> NotebookNode:
    """Return the first timeline that chapter 06 draws after it cut a node's power.

    This is the data of an output: kind -> text. Raises LookupError if there is no such timeline.
    """
    cut = False
    for cell in chapter.cells:
        cut = cut or "virsh destroy" in cell.source
        for output in cell.get("outputs", []):
            data = output.get("data", {})
            if cut and data.get("text/plain", "").startswith("A timeline"):
                return data
    raise LookupError("chapter 06 has no timeline of a power cut; run `make record` first")


def _read(
    parts: Mapping[str, Callable[[], str]], app: Sphinx, docname: str, source: list[str]
) -> None:
    """Replace a chapter or a generated part in what Sphinx has read (its event `source-read`)."""
    name = docname.removeprefix("notebooks/")
    if name in (*chapters.names(), "tour", "rehearsal"):
        source[0] = nbformat.writes(_chapter(app, name))
    else:
        source[0] = GENERATED.sub(lambda found: parts[found[1]](), source[0])


def _name_folds(
    app: Sphinx, page: str, template: str, context: dict[str, Any], doctree: object
) -> None:
    """Let a screen reader read each fold's own text, not MyST-NB's one label for all of them."""
    if "body" in context:
        context["body"] = context["body"].replace(' aria-label="Toggle hidden content"', "")


def _chapter(app: Sphinx, name: str) -> NotebookNode:
    """An executed chapter with boxes, with tabs for pcs, and with its solutions out of sight."""
    path = Path(app.config.halab_executed) / f"{name}.ipynb"
    notebook = clean(nbformat.read(path, as_version=4))
    notebook.metadata["language_info"]["pygments_lexer"] = "halab"
    if name == "tour":
        notebook.cells[0].source = HOW_TO_RUN.sub(RECORDED, notebook.cells[0].source)
    solutions.withhold(notebook)
    add_boxes(notebook)
    notebook = pcs.add_tabs(notebook)
    solutions.fold(notebook)
    for cell in notebook.cells:
        cell.source = MARKER.sub("", cell.source)
        label_fold(cell)
    return notebook


def label_fold(cell: NotebookNode) -> None:
    """Show the first comment of a folded cell on its fold (MyST-NB, "Hide cell contents")."""
    comment = re.search(r"(?m)^# (.+)", cell.source)
    if comment and "hide-input" in cell.metadata.get("tags", []):
        label = comment[1]
        cell.metadata["mystnb"] = {"code_prompt_show": label, "code_prompt_hide": label}


if __name__ == "__main__":
    print(f"open {build(SITE, *map(Path, sys.argv[1:]))}")
