"""`make proof` calls a record stale if, and only if, something that decides it has changed."""

import json
import subprocess

import pytest

from halab.core.paths import ROOT
from tests import proof
from tools import inputs

CHECK = '''"""A module."""
@pytest.mark.check(points=1, hint="look", more="here", read="ip(8)")
def test_one():
    """A title"""
    assert 1  # why
@check(2, "first hint", "second hint", "a manual", "one")
def test_two(): ...
'''
CELLS = [
    {"cell_type": "markdown", "source": ["Some prose."]},
    {
        "cell_type": "code",
        "source": ["crm status"],
        "outputs": ["Online"],
        "metadata": {"halab": {"undo": "crm erase"}},
    },
]
FILES = {
    "checks/test.py": CHECK,
    "notebooks/01.ipynb": json.dumps({"cells": CELLS}),
    "notebooks/a.toml": 'ticket = "It is down."\nfault = "reboot"\n',
    "notebooks/map.md": "A map.",
    "halab/script.sh": "exit 0",
    "pyproject.toml": 'version = "0.3.0"',
}


def git(root, *words):
    name = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
    subprocess.run(["git", *name, *words], cwd=root, check=True, capture_output=True)


@pytest.fixture
def root(tmp_path):
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    git(tmp_path, "init")
    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "-m", "first")
    return tmp_path


def why(root, commit):
    return proof.compared("a record", commit, set(inputs.PRODUCT), "make it", root).why


def replace(root, old, new):
    (name,) = [name for name, text in FILES.items() if old in text]
    (root / name).write_text(FILES[name].replace(old, new))
    return name


@pytest.mark.parametrize(
    "old",
    ["A module", "look", "A title", "why", "second hint", "prose", "Online", "It is", "map", "0.3"],
)
def test_prose_outputs_and_the_version_stale_nothing(root, old):
    commit = inputs.commit(root)
    replace(root, old, "other")
    assert why(root, commit) == "" and inputs.commit(root) == commit


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("assert 1", "assert 0"),
        ("points=1", "points=2"),
        ('"one"', '"three"'),
        ("def test_two", "def ("),
        ("crm status", "pcs status"),
        ("crm erase", "true"),
        ("reboot", "halt"),
        ("exit 0", "exit 1"),
    ],
)
def test_a_change_of_code_stales_a_record_before_and_after_its_commit(root, old, new):
    commit = inputs.commit(root)
    name = replace(root, old, new)
    assert why(root, commit) == f"changed: {name}"
    assert "uncommitted" in why(root, inputs.commit(root))
    git(root, "commit", "-am", "second")
    assert (why(root, commit), why(root, inputs.commit(root))) == (f"changed: {name}", "")


def test_a_new_or_lost_file_stales_only_the_records_that_name_its_folder(root):
    commit = inputs.commit(root)
    (root / "halab/script.sh").rename(root / "halab/new.sh")
    assert why(root, commit) == "changed: halab/new.sh"
    assert inputs.first_change(commit, ["checks"], root) == ""


def test_a_record_without_a_known_commit_is_stale(root):
    assert "no commit" in why(root, "") and "lacks" in why(root, "1234567")


def test_a_copy_without_git_names_no_commit(tmp_path):
    assert inputs.commit(tmp_path) == ""


def test_the_inputs_of_a_chapter_are_those_on_its_way():
    found = inputs.of_chapters("14")
    assert {"notebooks/01-environment.ipynb", "checks/pair.py", "checks/further.py"} <= found
    assert not {"notebooks/07-fencing.ipynb", "checks/drbd.py"} & found


def test_each_declared_input_exists_and_each_command_is_known(monkeypatch):
    declared = set()
    monkeypatch.setattr(inputs, "first_change", lambda since, files, _: declared.update(files))
    rows = [*proof.mutants(), *proof.incidents(), *proof.long_runs(), *proof.speed()]
    rows += proof.classes()
    assert declared and [name for name in declared if not (ROOT / name).exists()] == []
    targets = {row.renew.partition("make ")[2].partition(" ")[0] for row in rows} - {""}
    assert [one for one in targets if f"\n{one}:" not in (ROOT / "Makefile").read_text()] == []


@pytest.mark.parametrize(("changed", "again"), [("", False), ("halab/grading/runner.py", True)])
def test_mutants_with_a_valid_digest_are_stale_after_a_change_of_halab(monkeypatch, changed, again):
    kept = {"one": {"code": "123", "commit": "abcdef0"}}
    monkeypatch.setattr(proof.results, "load", lambda release: kept)
    monkeypatch.setattr(proof.matrix, "codes", lambda stage: {"one": "123"})
    monkeypatch.setattr(inputs, "first_change", lambda *_: changed)
    assert {(bool(row.why), "AGAIN=1" in row.renew) for row in proof.mutants()} == {(again, again)}


@pytest.mark.parametrize(("rounds", "why"), [(2, "it has fewer than 3 rounds"), (3, "")])
def test_a_benchmark_that_ended_early_is_stale(monkeypatch, rounds, why):
    record = {"about": {"commit": "abcdef0", "rounds": rounds}, "failures": {}}
    monkeypatch.setattr(proof, "_data", lambda path: record)
    monkeypatch.setattr(inputs, "first_change", lambda *_: "")
    assert next(proof.speed()).why == why


@pytest.mark.parametrize(
    ("commits", "stale"), [("", [True]), ("aa", [False, False]), ("ab", [True, True])]
)
def test_the_classes_must_exist_and_come_from_one_commit(monkeypatch, commits, stale):
    runs = [{"labs": 1, "students": 4, "dask": False, "about": {"commit": c}} for c in commits]
    monkeypatch.setattr(proof, "_data", lambda path: runs)
    monkeypatch.setattr(inputs, "first_change", lambda *_: "")
    assert [bool(row.why) for row in proof.classes()] == stale


@pytest.mark.parametrize(("end", "why"), [("", ""), (inputs.FAILED, "its run failed")])
def test_the_page_of_a_run_that_failed_is_no_proof(monkeypatch, tmp_path, end, why):
    (tmp_path / "tests/soak").mkdir(parents=True)
    (tmp_path / "tests/soak/RESULT.md").write_text(f"Commit abcdef0, 60 minutes.\n{end}")
    monkeypatch.setattr(proof, "ROOT", tmp_path)
    monkeypatch.setattr(inputs, "first_change", lambda *_: "")
    row = proof._of_page("soak", "soak", set(), "make soak")
    assert (row.commit, row.why) == ("abcdef0", why)


def test_the_report_names_the_command_only_for_a_stale_record():
    rows = [
        proof.Row("soak", "abc", "", "make soak"),
        proof.Row("drills", "", "old", "make drills"),
    ]
    assert "make drills" in proof.report(rows) and "make soak" not in proof.report(rows)
