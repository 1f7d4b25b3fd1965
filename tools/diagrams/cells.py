"""A diagram in a chapter: a text cell with the id `NN-diagram-NAME`, which holds the whole image.

The image is a `data:` address in the cell's text, and not a file or an attachment:

- A notebook stays complete wherever a student or nbgrader copies it.
- The update of a student's copy compares the texts of cells, so it brings a corrected diagram.
- JupyterLab shows it without a kernel, and in a notebook that it does not trust.
"""

import re
from base64 import b64encode
from html import escape

from nbformat import NotebookNode
from nbformat.v4 import new_markdown_cell

from halab.core.errors import UsageError, make_unknown_name_error

from . import DIAGRAMS

ID = re.compile(r"\d\d-diagram-(.+)")
#: A double click shows the text of a cell. The book's theme dims images without this class.
CELL = """\
<!-- A picture. Shift+Enter shows it again. -->
<img class="dark-light" alt="{words}" src="data:image/svg+xml;base64,{data}">"""


def source(name: str) -> str:
    """Return the text of the cell that shows a diagram. Raises UsageError for an unknown name."""
    if name not in DIAGRAMS:
        raise make_unknown_name_error("diagram", name, DIAGRAMS)
    canvas = DIAGRAMS[name]()
    return CELL.format(words=escape(canvas.words), data=b64encode(canvas.svg().encode()).decode())


def refresh(notebook: NotebookNode) -> list[str]:
    """Draw the diagrams of a chapter again, and return the ids of the cells that have changed."""
    changed = []
    for cell in notebook.cells:
        found = ID.fullmatch(cell.id)
        if found and cell.source != source(found[1]):
            cell.source = source(found[1])
            changed.append(cell.id)
    return changed


def place(notebook: NotebookNode, number: str, name: str, after: str) -> None:
    """Put a diagram below the cell with the id `after`, or move it there. Raises UsageError."""
    made = new_markdown_cell(source(name), id=f"{number}-diagram-{name}")
    others = [cell for cell in notebook.cells if cell.id != made.id]
    ids = [cell.id for cell in others]
    if after not in ids:
        raise UsageError(
            f'chapter {number} has no cell "{after}"',
            fix="name the id of the cell that the diagram shall follow",
        )
    others.insert(ids.index(after) + 1, made)
    notebook.cells = others
