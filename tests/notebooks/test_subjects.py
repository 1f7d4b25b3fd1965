"""docs/subjects.md agrees with its own tables."""

import re

from halab.core.paths import ROOT

PAGE = (ROOT / "docs" / "subjects.md").read_text()
ROWS = re.findall(
    r"(?m)^\| (361\.\d \| )?[^|]+\| (in full|in part|not at all) \|(.*)\|(.*)\|$", PAGE
)


def test_the_summary_counts_the_rows():
    taught = [row[1] for row in ROWS if row[0]]
    said = re.search(r"(?s)lists (\d+)\s.*?(\d+) of them in full, (\d+) in part, and (\d+) ", PAGE)
    counted = [len(taught), *map(taught.count, ("in full", "in part", "not at all"))]
    assert list(map(int, said.groups())) == counted


def test_a_row_names_its_chapters_and_what_is_missing():
    assert ROWS
    for _, taught, chapters, missing in ROWS:
        assert bool(chapters.strip()) == (taught != "not at all")
        if taught != "not at all":
            assert bool(missing.strip()) == (taught == "in part")
