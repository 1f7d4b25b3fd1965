"""Which files a piece of code imports or names."""

import pytest

from halab.core.paths import CHECKS
from halabctl.digest import imports
from halabctl.folders import APPLICATION

HERE = CHECKS / "ch12_database"
FILES = {
    "hba": HERE / "hba.py",
    "writer": HERE / "writer.py",
    "facts": CHECKS / "common/facts.py",
    "export": APPLICATION / "checker/export.py",
}


@pytest.mark.parametrize(
    ("code", "used"),
    [
        ("import hba", "hba"),
        ("import os, hba as rules, writer", "hba writer"),
        ("import os, \\\n    hba", "hba"),
        ("def late():\n    from hba import RULES", "hba"),
        ("from . import (\n    hba,\n    writer,\n)", "hba writer"),
        ("from .writer import query", "writer"),
        ("from ..common import facts", "facts"),
        ("from ..common.facts import watched", "facts"),
        ("from halab._checks.common import facts", "facts"),
        ("from halabctl.checker import export", "export"),
        ("import halabctl.checker.export", "export"),
        ('Path(__file__).with_name("hba.py")', "hba"),
        ("from csv import writer", ""),
        ("facts = export(hba)  # important: the writer", ""),
    ],
)
def test_code_names_its_files(code, used):
    found = imports.named_in(code, HERE, set(FILES.values()))
    assert found == {FILES[name] for name in used.split()}


def test_imports_are_followed_to_their_end_and_around_a_circle(tmp_path):
    for name, code in {"a": "import b", "b": "import c", "c": "import a", "d": "import a"}.items():
        (tmp_path / f"{name}.py").write_text(code)
    found = imports.closure({tmp_path / "a.py", tmp_path / "absent.py"}, set(tmp_path.iterdir()))
    assert {path.stem for path in found} == {"a", "b", "c", "absent"}
