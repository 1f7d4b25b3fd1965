"""Keep the answers of a chapter out of a reader's sight: fold them, or leave them out."""

from nbformat import NotebookNode
from nbformat.v4 import new_markdown_cell

from halab.course.exercises import BEGIN

#: The kinds of exercises whose solutions the book leaves out -> what it says in their place.
WITHHELD = {
    "exam": "*The book leaves out the solution of the exam.*",
    "incident": "*The book leaves out this repair and its debriefing: you may draw this incident.*",
}


def withhold(notebook: NotebookNode) -> None:
    """Remove the solutions of the exam and of incidents, and the debriefing that follows each."""
    secret = False
    for place, cell in enumerate(notebook.cells):
        kind = cell.metadata.get("halab", {}).get("kind")
        if kind in WITHHELD:
            notebook.cells[place] = new_markdown_cell(WITHHELD[kind], id=cell.id)
            secret = True
        elif secret and cell.cell_type == "code" and "debrief(" in cell.source:
            cell.outputs = []
            secret = False


def fold(notebook: NotebookNode) -> None:
    """Put each cell with an answer into a fold, together with its output and its tabs for pcs."""
    cells: list[NotebookNode] = []
    for cell in notebook.cells:
        if cell.cell_type != "code" or BEGIN not in cell.source:
            cells.append(cell)
            continue
        inside = [cell]
        if cells and cells[-1].id == f"pcs-{cell.id}":
            inside.insert(0, cells.pop())
        title = "Our prediction" if "halab.predict(" in cell.source else "A solution"
        opening = f'<details class="solution">\n<summary>{title}</summary>'
        cells.append(new_markdown_cell(opening, id=f"fold-{cell.id}"))
        cells += inside
        cells.append(new_markdown_cell("</details>", id=f"end-{cell.id}"))
    notebook.cells = cells
