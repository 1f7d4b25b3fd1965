"""Put exercises, predictions, deliberate failures and "Roads not taken" into coloured boxes.

The chapters mark these paragraphs with words in bold and with headings. The boxes are in the copies
that students get, in a course for nbgrader and in the book. Each box has an inline style, so it
needs no style sheet, and looks the same wherever Markdown may contain HTML.
"""

import re

from nbformat import NotebookNode

#: How a paragraph begins -> the colour of its box, as red, green, blue.
COLOURS = {
    "**Exercise: ": (30, 136, 229),
    "**Predict": (171, 71, 188),
    "**Roads not taken.": (96, 125, 139),
    "**In 2014": (141, 110, 99),
}
#: The heading above a deliberate failure, and the colour of the box with the paragraph below it.
BREAK_IT, BREAK_IT_COLOUR = "## Break it", (239, 108, 0)
#: The background is almost transparent, so the box suits light and dark pages. The padding at the
#: bottom is small, because the last paragraph has a margin.
STYLE = (
    "border-left: 4px solid rgb({0}, {1}, {2}); background-color: rgba({0}, {1}, {2}, 0.1); "
    "padding: 10px 14px 1px; margin: 12px 0"
)


def add_boxes(notebook: NotebookNode) -> None:
    """Put the marked paragraphs of a chapter into boxes."""
    for cell in notebook.cells:
        if cell.cell_type == "markdown":
            cell.source = put_in_boxes(cell.source)


def put_in_boxes(text: str) -> str:
    """Return the text of a cell with its marked paragraphs in boxes.

    A request to predict at the end of a paragraph gets a box of its own.
    """
    paragraphs = re.sub(r" (?=\*\*Predict)", "\n\n", text).split("\n\n")
    boxed = []
    for above, paragraph in zip(["", *paragraphs], paragraphs, strict=False):
        colour = BREAK_IT_COLOUR if above.startswith(BREAK_IT) else None
        for start, start_colour in COLOURS.items():
            if paragraph.startswith(start):
                colour = start_colour
        if colour:
            # Markdown inside HTML needs the empty lines (CommonMark, "HTML blocks").
            paragraph = f'<div style="{STYLE.format(*colour)}">\n\n{paragraph}\n\n</div>'
        boxed.append(paragraph)
    return "\n\n".join(boxed)
