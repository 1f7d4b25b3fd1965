"""`halab grade` gives our answers to 10 to 14, 16 and 17 full points."""

import json
import os
import re

import nbformat
import pytest

from halab.course import chapters
from halab.course.variant import Variant
from halabctl.editions import pcs, student_edition
from tests.incidents.__main__ import expect, halab

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("image")]
NAMES = [name for name in chapters.names() if "10" <= name < "15"]
#: Stands for crm's `--wait`, which not every pcs command has.
WAIT = "\ncrm_resource --wait"


def with_pcs(source):
    """A shell cell in which the pcs form stands for each crm command."""
    source = re.sub(r"\\\n *", "", source)
    source = re.sub(r"(?s)(crm configure load update - <<EOF)\n.*?\nEOF", r"\1", source)

    def other(found):
        waits = WAIT if "--wait" in found[1] else ""
        return pcs.find(found[1]).translate(found[1]) + waits

    return pcs.COMMAND.sub(other, source)


def hand_in(name, tool):
    """The student edition of a chapter, with our answers in it."""
    solved = student_edition.read(name, Variant().node_name)
    notebook = student_edition.add_check_cells(solved, name)
    if tool == "pcs":
        shell = [cell for cell in notebook.cells if cell.source.startswith("%%node")]
        for cell in shell:
            cell.source = with_pcs(cell.source)
    return notebook


#: `make nbval` runs the crm forms.
CASES = [(name, "pcs") for name in NAMES]
CASES += [("16-placement", "crm"), ("17-monitoring", "crm")]


@pytest.mark.parametrize(("name", "tool"), CASES)
def test_our_answers_get_full_points(name, tool, tmp_path):
    (tmp_path / "in" / "ada").mkdir(parents=True)
    nbformat.write(hand_in(name, tool), tmp_path / "in" / "ada" / f"{name}.ipynb")
    options = ["--from", name, "--to", name, "--out", str(tmp_path / "out")]
    expect(0, halab(f"further-{os.getpid()}", "grade", str(tmp_path / "in"), *options))
    (report,) = (tmp_path / "out").rglob("report.json")
    checks = json.loads(report.read_text())["chapters"][0]["checks"]
    assert [(one["id"], one["message"]) for one in checks if one["verdict"] != "passed"] == []
    assert sum(one["points"] for one in checks) == chapters.read_stated_points(name)
