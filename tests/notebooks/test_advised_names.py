"""Python that a verdict advises must run in the chapter's notebook."""

import re

import nbformat
import pytest

from halab.core.paths import ROOT
from halab.course import chapters


@pytest.mark.parametrize("chapter", chapters.names())
def test_advice_uses_only_variables_that_the_chapter_has(chapter):
    cells = nbformat.read(chapters.path(chapter), as_version=4).cells
    code = "\n".join(cell.source for cell in cells if cell.cell_type == "code")
    known = {"halab", *re.findall(r"(?m)^(?:for )?(\w+) (?:=|in) ", code)}
    (folder,) = (ROOT / "checks").glob(f"ch{chapter[:2]}_*")
    for path in folder.glob("*.py"):
        for call in re.findall(r"`(\w+\.[\w.]+\([^`\n]*)`", path.read_text()):
            assert set(re.findall(r"(?:^|\()(\w+)[.\[]", call)) <= known, f"{path.name}: {call}"
