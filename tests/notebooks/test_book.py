"""The book as it is built: the chapters with verdicts and pictures, the search, the links."""

import json
import re
import shutil
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

import nbformat
import pytest

from halab.core.errors import HalabError
from halab.course import chapters, exercises
from halab.course.incident_files import find
from halab.our_checks.ch08_incidents.chapter_08 import POOLS
from tests.chromium import chromium, violations
from tools import book, solutions

# The theme's and the parser's own use of Sphinx, which pyproject.toml keeps below the version that
# ends it.
pytestmark = [
    pytest.mark.filterwarnings("ignore:.*Check CHANGES for Sphinx API modifications"),
    pytest.mark.lengthy,  # each worker of `make test` would build the whole book
]


class Page(HTMLParser):
    """A page: its links, what it loads, its pictures, the targets of links, its text."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.path = path
        self.links: list[str] = []
        self.loads: list[str] = []
        self.pictures: list[str] = []
        self.places: set[str] = set()
        self.words = ""
        self.feed(path.read_text())

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        found = {key: value or "" for key, value in attributes}
        self.places |= {found[key] for key in ("id", "name") if key in found}
        if tag == "a" and "href" in found:
            self.links.append(found["href"])
        self.loads += [
            found[key]
            for key in ("src", "href")
            if key in found and tag in ("script", "link", "img", "iframe")
        ]
        if tag == "img":
            self.pictures.append(found["src"])

    def handle_data(self, text: str) -> None:
        self.words += text


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return book.build(tmp_path_factory.mktemp("book")).parent


@pytest.fixture(scope="module")
def pages(site: Path) -> dict[str, Page]:
    """The pages by their paths below the site."""
    found = (path.relative_to(site) for path in site.rglob("*.html"))
    return {str(path): Page(site / path) for path in found if path.parts[0] != "_static"}


@pytest.mark.parametrize("name", chapters.names())
def test_every_chapter_has_its_page_with_its_verdicts_and_pictures(
    pages: dict[str, Page], name: str
) -> None:
    page = pages[f"notebooks/{name}.html"]
    notebook = nbformat.read(chapters.path(name), as_version=4)
    solutions.withhold(notebook)
    cells = notebook.cells
    outputs = [o for c in cells for o in c.get("outputs", [])]
    score = re.match(r".* points", outputs[-1].data["text/plain"])
    assert score
    assert score[0] in page.words
    tables = "".join(o.get("data", {}).get("text/html", "") for o in outputs)
    assert page.path.read_text().count("✔ passed</td>") == tables.count("✔ passed</td>")
    diagrams = sum("<img " in cell.source for cell in cells if cell.cell_type == "markdown")
    plots = sum(set(o.get("data", {})) == {"image/png", "text/plain"} for o in outputs)
    assert len(page.pictures) == tables.count("<img ") + diagrams + plots


def test_the_first_page_leads_to_every_chapter_in_order(pages: dict[str, Page]) -> None:
    assert pages["index.html"].links == ["docs/index.html"]
    links = pages["docs/index.html"].links
    found = list(dict.fromkeys(link for link in links if re.match(r"\.\./notebooks/\d\d-", link)))
    assert found == [f"../notebooks/{name}.html" for name in chapters.names()]


def test_the_first_page_and_the_menu_keep_parts_and_readers_apart(site):
    text = (site / "docs" / "index.html").read_text()
    menu = {}
    for caption, entries in re.findall(r'(?s)"caption-text">(.*?)<(.*?)</ul>', text):
        menu[caption] = re.findall(r'([\w-]+)\.html"', entries)
    records = chapters.all_manifests().values()
    for title, optional in (("Part one", False), ("Part two", True)):
        names = [record.name for record in records if record.optional == optional]
        names = names if optional else ["tour", *names, "rehearsal"]
        assert menu[title] == names
        section = re.search(rf"(?s)<h2>{title}.*?</section>", text)[0]
        assert re.findall(r"notebooks/([\w-]+)\.html", section) == names
    assert {"start", "sheet", "troubleshooting"} <= set(menu["For students"])
    assert {"teachers", "term", "hand-ins"} <= set(menu["For teachers"])


def test_the_first_page_has_the_failover_for_wide_and_narrow_screens(
    pages: dict[str, Page],
) -> None:
    page = pages["docs/index.html"]
    assert [picture.split(",")[0] for picture in page.pictures] == ["data:image/svg+xml"]
    assert 'content:url("data:image/svg+xml,' in page.words  # the style that narrow screens follow


def test_every_page_is_in_the_table_of_contents(pages: dict[str, Page]) -> None:
    sources = [
        *book.ROOT.glob("docs/*.md"),
        *book.ROOT.glob("notebooks/*.md"),
        *book.ROOT.glob("C*.md"),
    ]
    wanted = {str(path.relative_to(book.ROOT).with_suffix(".html")) for path in sources}
    links = {f"docs/{link}" for link in pages["docs/index.html"].links if not urlsplit(link).scheme}
    reached = {re.sub(r"^docs/\.\./", "", link.split("#")[0]) for link in links}
    assert wanted - {"docs/index.html"} <= reached


def test_generated_parts_replace_their_marks(pages: dict[str, Page]) -> None:
    assert "halab reset 03-pacemaker" in pages["docs/commands.html"].words
    assert "timeout_scale" in pages["docs/settings.html"].words
    assert "HostKeyRefused" in pages["docs/exit-codes.html"].words
    assert "--pass-points" in pages["docs/commands.html"].words
    assert not [name for name, page in pages.items() if "generated:" in page.path.read_text()]
    assert not [name for name, page in pages.items() if "make book lists" in page.words]


def test_tabs_for_pcs_stand_right_above_the_cell_that_they_replace(pages: dict[str, Page]) -> None:
    """The style sheet relies on it: `.crm-or-pcs + div.cell`."""
    text = pages["notebooks/04-virtual-ip.html"].path.read_text()
    tabs = text.split('<div class="crm-or-pcs">')[1:]
    assert len(tabs) > 5
    for tab in tabs:
        assert re.search(r'</div>\s*</div>\s*<div class="cell ', tab.split("cell_input")[0])


def test_the_book_has_the_page_about_starting(pages: dict[str, Page]) -> None:
    assert "make lab" in pages["docs/start.html"].words


def test_the_tour_says_that_it_is_recorded(pages: dict[str, Page]) -> None:
    words = pages["notebooks/tour.html"].words
    assert "a recorded tour" in words and "Shift+Enter" not in words


def test_no_page_is_wider_than_a_phone(site: Path, pages: dict[str, Page]) -> None:
    wide = []
    with chromium() as browser:
        page = browser.new_page(viewport={"width": 360, "height": 740})
        for name in pages.keys() - {"index.html"}:  # that one only leads to the first page
            page.goto(f"file://{site}/{name}")
            if page.evaluate("document.documentElement.scrollWidth > window.innerWidth"):
                wide.append(name)
    assert wide == []


def test_no_chapter_shows_the_markers_of_a_solution(pages: dict[str, Page]) -> None:
    shown = [name for name, page in pages.items() if "BEGIN SOLUTION" in page.words]
    assert shown == ["docs/chapters.html"]  # it tells teachers how to write an exercise


def test_each_answer_is_folded_with_its_output_and_its_tabs(site):
    with chromium() as browser:
        page = browser.new_page()
        for name in chapters.names():
            page.goto(f"file://{site}/notebooks/{name}.html")
            code = [
                cell
                for cell in nbformat.read(chapters.path(name), as_version=4).cells
                if cell.cell_type == "code"
                and cell.metadata.get("halab", {}).get("kind") not in ("exam", "incident")
            ]
            hidden = page.locator("article div.cell").evaluate_all(
                "cells => cells.map(cell => !cell.checkVisibility())"
            )
            assert hidden == [exercises.BEGIN in cell.source for cell in code], name
            assert page.locator(".crm-or-pcs + details").count() == 0
        page.goto(f"file://{site}/notebooks/04-virtual-ip.html")
        fold = page.locator("details.solution", has_text="crm configure primitive ClusterIP")
        fold.locator("summary").click()
        assert "crm configure primitive ClusterIP" in fold.inner_text()
        fold.locator("label", has_text="pcs").click()
        assert "pcs resource create ClusterIP" in fold.inner_text()


@pytest.mark.parametrize(
    ("name", "answer"),
    [
        ("02-corosync", "crypto_cipher: aes256"),
        ("05-apache", "primitive WebSite apache"),
        ("10-operations", "not_defined pingd or pingd lt 1"),
    ],
)
def test_a_later_listing_does_not_show_an_answer(site, name, answer):
    with chromium() as browser:
        page = browser.new_page()
        page.goto(f"file://{site}/notebooks/{name}.html")
        outputs = page.locator("div.cell_output", has_text=answer)
        assert outputs.count()
        assert not any(outputs.evaluate_all("all => all.map(one => one.checkVisibility())"))


def test_the_solutions_of_the_exam_and_of_the_drawn_incidents_are_left_out(site, pages):
    for exercise in exercises.read_all().values():
        if exercise.kind in ("exam", "incident"):
            words = pages[f"notebooks/{exercise.chapter}.html"].words
            assert f"--exercise {exercise.name}" not in words
            assert "The book leaves out" in words
    exam = pages["notebooks/09-exam.html"].words
    assert "portal-vip" in exam  # the specification stays
    assert "IPaddr2" not in exam
    assert not list(site.rglob("*.ipynb")) + list(site.rglob("*.sh"))

    def letters(text):
        return re.sub(r"[^a-z]", "", text)

    incidents = letters(pages["notebooks/08-incidents.html"].words)

    def is_explained(name):
        parts = re.split(r"\$\{?\w+|[.:]\s", find(name).debriefing)
        return letters(max(parts, key=len)) in incidents

    assert is_explained("nantes")  # the worked example
    drawn = [name for pool in POOLS.values() for name in pool]
    causes = [cause for name in drawn for cause in find(name).causes]
    assert [name for name in drawn + causes if is_explained(name)] == []


def test_the_sheet_fills_both_sides_of_one_sheet_of_paper(site):
    with chromium() as browser:
        page = browser.new_page()
        page.goto(f"file://{site}/notebooks/sheet.html")
        for paper in ("A4", "Letter"):
            assert len(re.findall(rb"/Type /Page\b", page.pdf(format=paper))) == 2, paper


def test_the_search_finds_quorum_where_it_is_explained(site: Path) -> None:
    index = json.loads(
        (site / "searchindex.js")
        .read_text()
        .removeprefix("Search.setIndex(")
        .rstrip()
        .removesuffix(")")
    )
    found = [index[part].get("quorum", []) for part in ("terms", "titleterms")]
    numbers = [number for some in found for number in (some if isinstance(some, list) else [some])]
    assert "notebooks/02-corosync" in {index["docnames"][number] for number in numbers}


def test_no_link_leads_nowhere(site: Path, pages: dict[str, Page]) -> None:
    broken = []
    for page in pages.values():
        for link in page.links + page.loads:
            to = urlsplit(link)
            if to.scheme or link == "#":
                continue
            target = (page.path.parent / unquote(to.path)).resolve() if to.path else page.path
            there = target.exists() and target.is_relative_to(site)
            if not there:
                broken.append((page.path.name, link))
            elif to.fragment and target.suffix == ".html":
                places = pages[str(target.relative_to(site))].places
                if unquote(to.fragment) not in places:
                    broken.append((page.path.name, link))
    assert not broken


def test_nothing_is_loaded_from_elsewhere(site: Path, pages: dict[str, Page]) -> None:
    assert not [
        load
        for page in pages.values()
        for load in page.loads
        if urlsplit(load).scheme not in ("", "data")
    ]
    styles = [path.read_text() for path in (site / "_static").rglob("*.css")]
    assert not [
        found
        for style in styles
        for found in re.findall(r"(?:url\(|@import)\s*['\"]?(?:https?:)?//.{60}", style)
    ]


def test_pages_hold_no_path_of_this_machine(pages: dict[str, Page]) -> None:
    assert not [name for name, page in pages.items() if str(book.ROOT) in page.path.read_text()]


def test_a_run_that_is_not_there_is_refused(tmp_path: Path) -> None:
    with pytest.raises(HalabError, match="executed chapter"):
        book.build(tmp_path / "book", tmp_path)


def test_a_warning_is_an_error(tmp_path: Path) -> None:
    root = tmp_path / "repository"
    # Without these, other links would lead nowhere, too.
    linked = ("halab/grading", "tests/vm")
    for folder in ("docs", "notebooks", *linked):
        shutil.copytree(
            book.ROOT / folder, root / folder, ignore=shutil.ignore_patterns("__pycache__")
        )
    for name in ("CHANGELOG.md", "CONTRIBUTING.md", "tests/nbval.cfg"):
        shutil.copy(book.ROOT / name, root / name)
    with (root / "notebooks" / "glossary.md").open("a") as glossary:
        glossary.write("\n[Nowhere](nowhere.md)\n")
    with pytest.raises(HalabError, match="Sphinx warns about a page"):
        book.build(tmp_path / "book", root=root)


def test_shell_cells_are_coloured_as_shell_and_others_as_python() -> None:
    kinds = {
        str(token)
        for token, _ in book.CellLexer().get_tokens(
            "%%node pacemaker01\nif true; then echo $VIP; fi\n"
        )
    }
    assert {"Token.Comment.Preproc", "Token.Keyword", "Token.Name.Variable"} <= kinds
    assert ("Token.Keyword.Namespace", "import") in {
        (str(t), v) for t, v in book.CellLexer().get_tokens("%load_ext halab\nimport halab\n")
    }


def test_the_lexer_keeps_all_text() -> None:
    for text in ("%%nodes --fails\necho a\n", "%%host", "lab.down()\n"):
        assert (
            "".join(
                value for _, value in book.CellLexer(ensurenl=False, stripnl=False).get_tokens(text)
            )
            == text
        )


def test_axe_finds_nothing_wrong_in_a_chapter(site: Path) -> None:
    with chromium() as browser:
        for scheme in ("light", "dark"):
            # Otherwise the theme's buttons fade into their colours while axe looks at them.
            page = browser.new_page(color_scheme=scheme, reduced_motion="reduce")
            page.goto(f"file://{site}/notebooks/02-corosync.html")
            assert violations(page) == [], scheme


def test_a_folded_cell_has_its_first_comment_as_its_label(site: Path) -> None:
    page = (site / "notebooks" / "04-virtual-ip.html").read_text()
    labels = "".join(re.findall(r"(?s)<summary.*?</summary>", page))
    assert "Run this cell first: it connects the notebook to your lab." in labels
