"""checks/ as a package, and the bare names that teachers use (halab.our_checks)."""

import ast
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from halab import our_checks
from halab.core import manifests
from halab.core.paths import CHECKS, NOTEBOOKS
from halab.grading.report import Report
from halab.our_checks.common import facts
from halabctl.checker import runner, verdict
from tests import listing, teachers

FILES = sorted(CHECKS.rglob("*.py"))


def python(code):
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


def graded(names, path, **options):
    report = runner.run(names, path, **options)
    return {one.id: one.verdict for chapter in report.chapters for one in chapter.checks}


# -- our own code ----------------------------------------------------------------------------------


def test_the_top_has_a_folder_for_each_chapter_and_two_more():
    chapters = [our_checks.get_chapter_folder(name) for name in manifests.read(NOTEBOOKS)]
    assert sorted({file.parent for file in FILES}) == [
        CHECKS,
        *chapters,
        CHECKS / "common",
        CHECKS / "incidents",
    ]


@pytest.mark.parametrize("file", sorted(CHECKS.glob("*/*.py")), ids=lambda file: file.stem)
def test_a_file_imports_under_its_qualified_name_and_uses_no_bare_one(file):
    module = manifests.import_course_module(file)
    assert our_checks.get_module_file(module.__name__) == Path(module.__file__) == file
    imported = set()
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Import):
            imported |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and not node.level:
            imported.add(node.module)
    assert not imported & {one.stem for one in FILES}


@pytest.mark.lengthy
def test_the_checker_collects_all_our_checks_and_counts_none_as_held_back(about, path):
    argv = runner.pytest_command(runner._list_modules(runner.list_chapters(), None), path, None, ())
    status, output = runner.run_pytest([*argv, "--collect-only"], 200, verbose=False)
    assert status == 0, output
    found = [one for chapter in Report.load(path).chapters for one in chapter.checks]
    assert sorted(one.id for one in found) == sorted(listing.ids())
    assert not any(one.held_back for one in found)


@pytest.mark.parametrize(
    ("file", "expected"), [(facts.__file__, "failed"), (runner.__file__, "error")]
)
def test_an_assertion_is_a_finding_in_a_shared_helper_but_not_in_a_library(file, expected):
    item = SimpleNamespace(
        path=runner.find_module("05-apache"), config=SimpleNamespace(rootpath=CHECKS)
    )
    call = pytest.CallInfo.from_call(lambda: exec(compile("assert 0", file, "exec")), "call")
    assert verdict.judge_check(item, call)[0] == expected


def test_an_added_folder_or_package_replaces_none_of_our_modules(tmp_path, monkeypatch):
    (tmp_path / "common/facts").mkdir(parents=True)
    for name in ("__init__.py", "facts.py", "facts/__init__.py"):
        (tmp_path / "common" / name).touch()
    monkeypatch.setattr(our_checks, "CHECKS", tmp_path)
    find = our_checks.PackageFinder().find_spec
    assert find("halab.our_checks.common", []).origin is None
    assert find("halab.our_checks.common.facts", []).origin == str(tmp_path / "common/facts.py")


# -- bare names ------------------------------------------------------------------------------------


@pytest.mark.lengthy
def test_a_teachers_chapter_gets_its_own_helpers_and_our_chapters_keep_ours(tmp_path, monkeypatch):
    folder = teachers.course(tmp_path / "course", teachers.OWN_HELPERS)
    monkeypatch.setenv("HALAB_COURSE", str(folder))
    python("""import halab
before = halab.tools("15-storage")
theirs, after = halab.tools("50-motd"), halab.tools("13-membership")
assert theirs.drbd.WARNING and theirs.facts.says
assert before.drbd.PORT and after.member_boot.find_boot_problem""")


@pytest.mark.lengthy
def test_a_students_file_does_not_replace_a_helper_that_a_teacher_imports(tmp_path, monkeypatch):
    folder = teachers.course(tmp_path / "course", teachers.OWN_HELPERS)
    monkeypatch.setenv("HALAB_COURSE", str(folder))
    (tmp_path / "facts.py").write_text("raise SystemExit(1)")
    python("import halab; assert halab.tools('50-motd').facts.says")


@pytest.mark.parametrize("name", ["drbd", "facts", "trouble", "checks", "common"])
def test_a_teachers_check_gets_the_teachers_file(name, about, path, tmp_path, monkeypatch, request):
    if name != "checks":  # a fork has the top of our checkout in its search path
        request.getfixturevalue("forked_checker")
    check = f"import {name}\ndef test_it(): assert {name}.OWN\n"
    files = {f"{name}.py": "OWN = True\n", "test_50_motd.py": check}
    monkeypatch.setenv("HALAB_COURSE", str(teachers.course(tmp_path / "course", files)))
    assert graded(["50-motd"], path) == {"50-motd/it": "passed"}


@pytest.mark.usefixtures("forked_checker")
def test_held_back_checks_get_their_helpers_and_ours(about, path, tmp_path):
    more = tmp_path / "more"
    more.mkdir()
    (more / "facts.py").write_text("OWN = True\n")
    (more / "test_05_apache.py").write_text(
        "import facts\nfrom trouble import Trouble\ndef test_it(): assert facts.OWN\n"
    )
    only = ["05-apache/held-back/it"]
    assert graded(["05-apache"], path, more=more, only=only) == {only[0]: "passed"}
