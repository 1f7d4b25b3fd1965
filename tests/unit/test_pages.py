"""README, CONTRIBUTING and the pages of the book: their size, their links and their paths."""

import json
import re
from pathlib import Path

import pytest

from halab.course import chapters
from tests.bench import page as speed_page
from tests.source import MAKEFILE
from tools import reference

ROOT = Path(__file__).parents[2]
PAGES = [
    ROOT / "README.md",
    ROOT / "CONTRIBUTING.md",
    ROOT / "tests" / "README.md",
    *sorted(ROOT.glob("docs/*.md")),
]
NAMES = [str(page.relative_to(ROOT)) for page in PAGES]


def test_the_readme_fits_on_a_page_and_has_its_commands_before_its_picture() -> None:
    text = (ROOT / "README.md").read_text()
    assert len(text.encode()) <= 6 * 1024
    (picture,) = re.finditer(r"!\[.{20,}?\]\(docs/images/", text)
    first_screen = text[: picture.start()]
    assert all(f"\n    {one}" in first_screen for one in ("git clone", "make run", "make test"))


def test_the_readme_lists_each_chapter() -> None:
    listed = re.findall(r"\(notebooks/(\d\d-[\w-]+)\.ipynb\)", (ROOT / "README.md").read_text())
    assert sorted(listed) == list(chapters.names())


@pytest.mark.parametrize("name", reference.PARTS)
def test_a_reference_page_is_whole_without_a_build(name: str) -> None:
    page = (ROOT / "docs" / f"{name}.md").read_text()
    assert reference.PARTS[name]() in page, "run `python -m tools.reference`"


def test_the_readme_has_the_command_that_ci_runs() -> None:
    first, *_ = re.findall(r"^time (make \S+)$", (ROOT / ".ci" / "run").read_text(), re.M)
    assert re.search(rf"^    {first}\b", (ROOT / "README.md").read_text(), re.M)


@pytest.mark.parametrize("name", NAMES)
def test_every_link_to_a_file_leads_to_one(name: str) -> None:
    page = ROOT / name
    links = re.findall(r"\]\(([^)#]+)[^)]*\)", page.read_text())
    local = [link for link in links if "://" not in link]
    assert [link for link in local if not (page.parent / link).exists()] == []


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.skipif(not (ROOT / "halab" / "core").is_dir(), reason="the pages name the packages")
def test_every_path_that_a_page_names_exists(name: str) -> None:
    found = re.findall(
        r"`((?:halab|halabctl|install|checks|tests|docs|notebooks|\.ci)/[\w./-]*)`",
        (ROOT / name).read_text(),
    )
    paths = [path for path in found if not re.search(r"[A-Z]{4}", path)]  # NAME stands for a name
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_every_make_target_that_a_page_names_exists() -> None:
    targets = set(re.findall(r"^([a-z-]+):", MAKEFILE, re.M))
    named: set[str] = set()
    for page in PAGES:
        named.update(re.findall(r"(?:^ {4}|`)make ([a-z-]+)", page.read_text(), re.M))
    assert named - targets == set()


def test_the_figures_of_the_readme_are_those_of_the_records() -> None:
    readme = (ROOT / "README.md").read_text()
    speed, drills = ((ROOT / "docs" / f"{name}.md").read_text() for name in ("speed", "measured"))
    failover, *_ = re.findall(r"(?m)^\| the power fails \| [\d.]+ s \| ([\d.]+ s)", drills)
    resets = re.findall(r"(?m)^\| `halab reset 0[2-7]` \| ([\d.]+) s", speed)
    (memory,) = re.findall(r"(?m)^\| lab after chapter 05, memory \| (\d+ MiB)", speed)
    assert f"is back in {failover} " in readme
    assert f"takes at most {max(resets, key=float)} s " in readme
    assert f"uses {memory} of memory" in readme
    (grading,) = re.findall(r"(?m)^\| a solved hand-in of chapters 01 to 07 \| (\d+ s)", speed)
    assert f"a solved hand-in of chapters 01 to 07 takes {grading}." in readme


def test_the_page_of_the_speed_is_what_the_benchmark_writes():
    result = json.loads(speed_page.RESULT.read_text())
    assert speed_page.PAGE.read_text() == speed_page.text(result), (
        "run `python -m tests.bench.page`"
    )


@pytest.mark.parametrize("name", ["speed", "measured"])
def test_a_page_of_figures_names_no_day_and_no_commit(name):
    text = (ROOT / "docs" / f"{name}.md").read_text()
    assert re.findall(r"\b\d{4}-\d\d-\d\d\b|\b[0-9a-f]{8}\b", text) == []


def test_the_readme_has_exactly_the_names_of_halab_that_the_chapters_use():
    used = set()
    for name in chapters.names():
        for cell in json.loads((ROOT / "notebooks" / f"{name}.ipynb").read_text())["cells"]:
            if cell["cell_type"] == "code":
                used.update(re.findall(r"(?<![\w/.-])halab\.(\w+)", "".join(cell["source"])))
    (listed,) = re.findall(r"(?s)names of halab\]\S+:(.*?)\. ", (ROOT / "README.md").read_text())
    assert set(re.findall(r"`(\w+)`", listed)) == used


def test_the_index_links_every_page_without_a_build():
    links = set(re.findall(r"\]\(([\w-]+\.md)\)", (ROOT / "docs/index.md").read_text()))
    assert links == {page.name for page in ROOT.glob("docs/*.md")} - {"index.md"}


def test_every_file_that_the_page_of_the_tests_names_exists():
    text = (ROOT / "tests/README.md").read_text()
    named = re.findall(r"`((?:unit|live|browser|vm|mutants|journeys)/[\w/]+\.\w+)`", text)
    assert named and [path for path in named if not (ROOT / "tests" / path).exists()] == []
