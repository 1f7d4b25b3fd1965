"""Find what a teacher's notebook has but does not show: comments, folds and collapsed cells.

A teacher may overlook such content, while a student opens it with one click. So
`halab.course.notebook_file` removes it when it reads a teacher's chapter.
"""

import html
import re
from collections.abc import Iterator
from urllib.parse import unquote

lazy from nbformat import NotebookNode

from halab.course import solution_markers
from halab.course.solution_markers import BEGIN, END, FOR_STUDENTS, KINDS

#: A cell with one of these tags is hidden on purpose. halab itself folds the `parameters`.
ALLOWING_TAGS = {FOR_STUDENTS, "hide-input", "parameters"}
#: Jupyter Book's tags for a folded cell, with the spelling of its first releases.
HIDING_TAGS = {"hide-cell", "hide_cell", "hide_input"}
#: The metadata with which Jupyter and its extensions hide a cell, or the cells below a heading.
HIDING_METADATA = (
    *("source_hidden", "hide_input", "hidden"),
    *("jp-MarkdownHeadingCollapsed", "heading_collapsed"),
)
COLAB_FORM = ("cellView", "form")
#: The start of a fold in HTML, MyST, Quarto and MkDocs.
FOLD = re.compile(
    r"(?im)<details\b|^\s*[`:]{3,}\s*\{(?:dropdown|toggle)\}|^\s*:class:.*\b(?:dropdown|toggle)\b"
    r"""|^\s*:{3,}.*\bcollapse=["']?true|^\s*\?{3}\+? \w"""
)
#: A MyST directive that an option folds. Its fence looks like that of code.
FOLDED_DIRECTIVE = re.compile(
    r"(?im)^\s*[`~]{3,}\s*\{.*\n(?:[ \t]*:.*\n)*?[ \t]*:class:.*\b(?:dropdown|toggle)\b"
)
#: A fold with nothing but its title.
EMPTY_FOLD = re.compile(
    r"(?is)<details\b[^>]*>\s*<summary\b(?:(?!</summary>).)*</summary>\s*</details>"
)
#: HTML that a browser does not show.
INVISIBLE = re.compile(
    r"(?i)<(?:template|script|noscript)\b|<\w[^<>]*(?:display\s*:\s*none|visibility\s*:\s*hidden)"
    r"|<\w[^<>]*(?:opacity|font-size)\s*:\s*0(?![.\d]*[1-9])"
    r"""|<\w(?:[^<>"']|"[^"<>]*"|'[^'<>]*')*\shidden(?=[\s=/>])"""
)
#: Code and comments (CommonMark). Whichever begins first has the other one as its text.
CODE_OR_COMMENT = re.compile(
    r"(?ms)^[ \t>]*(?P<fence>`{3,}|~{3,})[^`\n]*\n(?P<block>.*?)^[ \t>]*(?P=fence)[`~]*[ \t]*$"
    r"|(?<![`\\])(?P<ticks>`+)(?!`)(?P<span>(?:(?!\n[ \t]*(?:\n|<!--)).)+?)(?<!`)(?P=ticks)(?!`)"
    r"|(?:\A|(?<=\n\n))(?P<indented>(?:(?: {4}|\t)[^\n]*\n?)+)"
    r"|(?P<comment><!--.*?(?:-->|\Z)"
    # The definition of a link that leads nowhere, as in `[//]: # (a comment)`.
    r"""|^[ ]{0,3}\[[^\]\n]*\]:[ \t]*(?:\#|<>)[ \t]+[("'][^\n]*)"""
)
HTML_COMMENT = re.compile(r"(?s)<!--.*?(?:-->|\Z)")
#: A code cell whose output is its own text, rendered.
MARKUP_MAGIC = re.compile(r"\s*%%(html|HTML|markdown|svg|SVG)\b")
LIST_ITEM = re.compile(r"(?m)^ *(?:[-*+]|\d+[.)]) ")


def remove_from(notebook: NotebookNode) -> dict[int, str]:
    """Drop a chapter's comments, and mark each cell with other hidden content as a solution.

    The notebook's markers must be tidy (`solution_markers.tidy`). Returns the index of each marked
    cell -> a message for the author.
    """
    messages_by_index = {}
    students_cells = [
        (index, cell)
        for index, cell in enumerate(notebook.cells)
        if not solution_markers.is_removed(cell)
    ]
    for position, (index, cell) in enumerate(students_cells):
        if cell.cell_type != "code" or MARKUP_MAGIC.match(cell.source):
            _drop_comments(cell)
        is_task = False  # the text right above an exercise describes its task
        if position + 1 < len(students_cells):
            _, next_cell = students_cells[position + 1]
            description = next_cell.metadata.get("halab")
            is_task = isinstance(description, dict) and "exercise" in description
        if hider := next(find_hiders(cell, is_task=is_task), ""):
            messages_by_index[index] = (
                f"{hider} hides something that students would get; put that part between {BEGIN} "
                f'and {END}, or give the cell the tag "{FOR_STUDENTS}" if students may see it'
            )
            solution_markers.mark_as_solution(cell)
    return messages_by_index


def find_hiders(cell: NotebookNode, *, is_task: bool = False) -> Iterator[str]:
    """Yield a phrase for each thing that hides a part of this cell, such as a tag or a fold.

    With `is_task`, the cell describes an exercise, so it may have folds with hints.
    """
    tags = {tag.lower() for tag in solution_markers.list_tags(cell)}
    text = solution_markers.match_parts(*KINDS).sub("", cell.source)
    if tags & ALLOWING_TAGS or not text.strip():
        return
    for tag in sorted(tags & HIDING_TAGS):
        yield f'the tag "{tag}"'
    jupyter = cell.metadata.get("jupyter")
    for key, value in (cell.metadata | (jupyter if isinstance(jupyter, dict) else {})).items():
        # The extension Exercise writes "hidden", and Colab shows only the title of a "form".
        if (key in HIDING_METADATA and value) or value == "hidden" or (key, value) == COLAB_FORM:
            yield f'the metadata "{key}"'
    if cell.cell_type == "markdown" or MARKUP_MAGIC.match(text):
        has_folded_directive = FOLDED_DIRECTIVE.search(text)
        # Blank out quoted code, because a fold or a tag in it hides nothing.
        for kind, start, end in _find_code_and_comments(text):
            if kind != "comment":
                text = text[:start] + "x" * (end - start) + text[end:]
        if INVISIBLE.search(text):
            yield "invisible HTML"
        if (has_folded_directive or FOLD.search(EMPTY_FOLD.sub("", text))) and not is_task:
            yield "a fold"


def remove_comments(text: str) -> str:
    """Return Markdown without its comments, except for those in code and in marked solutions."""
    # A comment that begins in a solution must not take the closing marker with it.
    masked = solution_markers.match_parts(*KINDS).sub(lambda part: re.sub(".", "x", part[0]), text)
    for kind, start, end in reversed(list(_find_code_and_comments(masked))):
        if kind == "comment":
            text = text[:start] + text[end:]
    return text


def _find_code_and_comments(text: str) -> Iterator[tuple[str, int, int]]:
    """Yield (kind, start, end) for each piece of code and each comment in Markdown."""
    magic = MARKUP_MAGIC.match(text)
    if magic and magic[1] != "markdown":  # HTML has no code that quotes a comment
        for comment in HTML_COMMENT.finditer(text):
            yield "comment", *comment.span()
        return
    position = 0
    while match := CODE_OR_COMMENT.search(text, position):
        kind = next(
            kind for kind in ("block", "span", "indented", "comment") if match[kind] is not None
        )
        if kind == "indented" and LIST_ITEM.search(text, 0, match.start()):
            position = match.start() + 1  # it goes on with a list's item, and is no code
            continue
        yield kind, *match.span(kind)
        position = match.end()


def _drop_comments(cell: NotebookNode) -> None:
    """Remove the comments of a text cell, and the pictures that only they show."""
    text = remove_comments(cell.source)
    if text == cell.source:
        return
    for name in list(cell.get("attachments", ())):
        if f"attachment:{unquote(name)}" not in unquote(html.unescape(text)):
            del cell.attachments[name]
    cell.source = text
