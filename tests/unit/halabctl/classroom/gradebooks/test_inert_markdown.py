"""The text cells on the page of an executed notebook: formatted, but harmless."""

import nbformat
import pytest
from lxml import html

from halab.core.paths import NOTEBOOKS
from halabctl.classroom.gradebooks import pages
from halabctl.classroom.gradebooks.inert_markdown import render_markdown


def test_a_chapter_shows_headings_folds_and_diagrams_instead_of_their_markup():
    data = (NOTEBOOKS / "07-fencing.ipynb").read_bytes()
    page = html.fromstring(pages.render_notebook("ada", data))
    text = "".join(cell.text_content() for cell in page.find_class("markdown"))
    assert [markup for markup in ("**", "## ", "<img", "<details", "<!--") if markup in text] == []
    assert page.xpath("//h2[. = 'A device']") and page.xpath("//details/summary")
    assert page.xpath("//img[starts-with(@alt, 'The path of a fencing request')]")


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("<script>a<b</script>", "a&lt;b"),
        ("<style>p { display: none }</style>", "p { display: none }"),
        ('<p hidden style="x" onclick="y">a</p>', "<p>a</p>"),
        ("[a](https://example.org)", "<p>a</p>"),
        ("![a](https://example.org/a.png)", "<p>a</p>"),
        ("<img src='data:image/png;base64,AA\" onerror=\"x' alt='<b>'>", "&lt;b&gt;"),
        ('<meta http-equiv="refresh" content="0; url=x">', ""),
        ("</div></main>a", "a"),
        ("<details><table>a", "<details><table>a</table></details>"),
        ("`<b>`", "<p><code>&lt;b&gt;</code></p>"),
    ],
)
def test_a_cell_runs_loads_links_and_leaves_open_nothing(source, expected):
    assert render_markdown(source).strip() == expected


def test_markdown_beyond_the_limit_appears_as_it_was_typed(monkeypatch):
    monkeypatch.setattr(pages, "MAX_MARKDOWN", 8)
    cells = [nbformat.v4.new_markdown_cell(source) for source in ("**one**", "<b>two</b>")]
    data = nbformat.writes(nbformat.v4.new_notebook(cells=cells)).encode()
    page = pages.render_notebook("ada", data)
    assert "<strong>one</strong>" in page and "&lt;b&gt;two" in page
