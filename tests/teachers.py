"""The toy chapter as two teachers might write it: with helpers named like ours, and with ours."""

import shutil
from pathlib import Path

TOY = Path(__file__).parent / "toy"
CHAPTER = """
import drbd
import facts
from halab import Lab

def missing(lab: Lab):
    return {node.name: "no warning" for node in lab if not %s}
"""
CHECK = """
import chapter_50
import drbd
import facts
import pytest
from further import require_no_problem
from invariants import test_no_cores as no_cores

@pytest.mark.check(points=3)
def test_warning(lab):
    assert not chapter_50.missing(lab)
    require_no_problem(lab, lambda node: not %s, "a warning", "cat /etc/motd")
    no_cores(lab)
"""
OWN = "facts.says(node, drbd.WARNING)"
OURS = (
    '(drbd.PORT and facts.service_state(node, "ssh") == "active"'
    ' and b"cluster node" in node.get("/etc/motd"))'
)
OWN_HELPERS = {
    "chapter_50.py": CHAPTER % OWN,
    "test_50_motd.py": CHECK % OWN,
    "drbd.py": 'WARNING = "cluster node"\n',
    "facts.py": 'def says(node, text): return node.run("grep -q %s /etc/motd", text).ok\n',
}
OUR_HELPERS = {"chapter_50.py": CHAPTER % OURS, "test_50_motd.py": CHECK % OURS}


def course(folder: Path, files: dict[str, str]) -> Path:
    """A copy of the toy chapter with these files."""
    shutil.copytree(TOY, folder, ignore=shutil.ignore_patterns("__*"))
    for name, text in files.items():
        (folder / name).write_text(text)
    return folder
