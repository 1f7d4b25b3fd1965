"""`make proof` asks again for what a change can alter, and for nothing else."""

import ast
import json
import shutil
import subprocess
import sys

import pytest

from halab.core.paths import ROOT
from tests import proof
from tests.mutants import ALTERNATIVES, MUTANTS
from tests.results import Results, digest
from tests.source import MAKEFILE
from tools import inputs

DIGESTS = """
import json
from halab.course._incident_files import catalogue
from tests import incidents
from tests.mutants import matrix, stages
found = {f"incident {name}": incidents.digest(one) for name, one in catalogue().items()}
for stage in stages():
    found |= matrix.codes(stage)
print(json.dumps(found))
"""


def digests(root):
    return json.loads(subprocess.check_output([sys.executable, "-c", DIGESTS], cwd=root))


@pytest.fixture(scope="module")
def before():
    return digests(ROOT)


class Copy:
    """A copy of the project, to edit."""

    def __init__(self, root, before):
        self.root, self.before = root, before
        shutil.copy(ROOT / "pyproject.toml", root)
        left_out = shutil.ignore_patterns("unit", "golden")
        for folder in ("halab", "halabctl", "checks", "notebooks", "tests", "tools"):
            shutil.copytree(ROOT / folder, root / folder, ignore=left_out)

    def replace(self, file, old, new):
        (path,) = self.root.glob(file)
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))

    def switch_off(self, file, name):
        """Let a function return at once."""
        (path,) = self.root.glob(file)
        lines = path.read_text().splitlines()
        (function,) = [f for f in ast.parse(path.read_text()).body if vars(f).get("name") == name]
        first = function.body[bool(ast.get_docstring(function))]
        lines.insert(first.lineno - 1, "    return []")
        path.write_text("\n".join(lines))

    def outdated(self):
        return {name for name, code in digests(self.root).items() if code != self.before[name]}


@pytest.fixture
def copy(tmp_path, before):
    return Copy(tmp_path, before)


def turning_red(*checks):
    return {name for name, one in MUTANTS.items() if one.fails & set(checks)}


@pytest.mark.lengthy
def test_wording_and_other_parts_of_halab_outdate_nothing(copy):
    copy.replace("checks/**/test_01_environment.py", "forwarding is off", "nothing is passed on")
    copy.replace("checks/**/test_01_environment.py", "Every node runs", "All nodes run")
    copy.replace("checks/**/test_01_environment.py", 'expected="', 'expected="surely ')
    copy.replace("checks/common/facts.py", 'command=f"crm ', 'command=f"sudo crm ')
    copy.replace("tests/mutants/messages.py", '"NODE"', '"HOST"')
    copy.replace("checks/**/outcome.py", "looking at the service", "watching the service")
    copy.replace("halabctl/run/incident_service.py", "your ticket is on its way", "nearly ready")
    copy.replace("notebooks/incidents/aarhus.toml", 'ticket = """', 'ticket = """Help! ')
    copy.replace("tests/mutants/environment.py", "has lost its default route", "has no gateway")
    copy.replace("halabctl/checker/export.py", "\n\n\ndef ", "\n\nX = 1\n\n\ndef ")
    assert copy.outdated() == set()


@pytest.mark.lengthy
def test_a_check_or_its_helper_outdates_its_mutants_and_its_chapters_alternatives(copy):
    copy.switch_off("checks/**/test_01_environment.py", "test_forwarding")
    copy.switch_off("checks/**/packets.py", "lost")
    mutants = turning_red("01-environment/forwarding", "02-corosync/packets")
    others = {name for name in ALTERNATIVES if {"01", "02"} & set(MUTANTS[name].chapters)}
    assert "no-forwarding" in mutants and "secauth" in others and "a-group" not in others
    assert copy.outdated() == mutants | others | {"healthy-05"}


@pytest.mark.lengthy
def test_a_mutant_or_an_incident_outdates_itself_and_what_contains_it(copy):
    copy.replace("notebooks/incidents/bergen.toml", "resource clear", "resource unban")
    copy.replace("tests/mutants/environment.py", "ip route del default", "ip route del 'default'")
    copy.replace("tests/mutants/unforeseen.py", 'shows="+ DocumentRoot', 'shows="DocumentRoot')
    (reworded,) = [name for name, one in MUTANTS.items() if "+ DocumentRoot" in one.shows]
    assert copy.outdated() == {"no-gateway", reworded, "incident bergen", "incident bristol"}


@pytest.mark.lengthy
def test_the_comparison_outdates_every_mutant(copy):
    copy.switch_off("tests/mutants/__main__.py", "differences")
    assert copy.outdated() == {name for name in copy.before if not name.startswith("incident ")}


@pytest.mark.lengthy
def test_the_judge_outdates_every_incident(copy):
    copy.switch_off("checks/**/outcome.py", "_test")
    assert copy.outdated() == {name for name in copy.before if name.startswith("incident ")}


def test_the_quotes_of_a_shell_count_and_those_of_python_do_not():
    assert digest(["""run('echo "$x"')"""]) != digest(["""run("echo '$x'")"""])
    assert digest(['''f"{x['a']}"''']) == digest(["f'{x['a']}'"])


def test_results_say_where_their_sweep_ran_and_what_was_retried(monkeypatch, tmp_path):
    results, codes = Results(tmp_path / "results.json"), {"one": "1", "two": "2", "new": "3"}
    results.save("one", "1", "older")
    monkeypatch.setattr(inputs, "commit", lambda: "aaa")
    results.begin_sweep(["one", "two"])
    assert results.stale(codes) == ["one", "two", "new"] and results.history(codes) == ""
    results.save("one", "1", "aaa")
    results.save("two", "outdated", "aaa")
    assert results.stale(codes) == ["two", "new"] and results.history(codes) == "swept on aaa"
    assert proof.tried("all", results, codes, "make it").why == "2 of 3 to try: two, new"
    results.save("two", "2", "bbb")
    results.save("new", "3", "bbb")
    assert results.stale(codes) == []
    assert results.history(codes) == "swept on aaa; 2 retried on bbb"


def git(root, *words):
    name = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
    subprocess.run(["git", *name, *words], cwd=root, check=True, capture_output=True)


def test_a_record_names_its_commit_and_ages(tmp_path):
    assert inputs.commit(tmp_path) == ""
    (tmp_path / "halab").mkdir()
    (tmp_path / "halab/script.sh").write_text("exit 0")
    git(tmp_path, "init")
    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "-m", "first")
    first = inputs.commit(tmp_path)
    (tmp_path / "halab/page.md").write_text("Prose.")
    assert inputs.commit(tmp_path) == first and inputs.is_present(first, tmp_path)
    (tmp_path / "halab/script.sh").write_text("exit 1")
    assert inputs.commit(tmp_path) == f"{first}-dirty"
    git(tmp_path, "commit", "-am", "second")
    assert not inputs.is_present(first, tmp_path)
    assert inputs.age(first, tmp_path) == "0 days and 1 commit old"
    assert inputs.age("1234567", tmp_path) == ""


def test_a_measurement_never_fails_for_its_age(monkeypatch):
    monkeypatch.setattr(inputs, "age", lambda commit: "900 days and 9000 commits old")
    rows = [*proof.long_runs(), *proof.speed(), *proof.classes()]
    measured = [row for row in rows if row.about]  # `make proof` itself asks for a missing one
    assert measured and [row for row in measured if row.why or "900 days" not in row.about] == []
    targets = {row.renew.partition("make ")[2].partition(" ")[0] for row in rows} - {""}
    assert [one for one in targets if f"\n{one}:" not in MAKEFILE] == []


@pytest.mark.parametrize(
    ("rounds", "failures", "why"),
    [(2, {}, "it has fewer than 3 rounds"), (3, {"up": "timeout"}, "its run failed"), (3, {}, "")],
)
def test_a_benchmark_that_failed_or_ended_early_is_no_proof(monkeypatch, rounds, failures, why):
    record = {"about": {"commit": "abcdef0", "rounds": rounds}, "failures": failures}
    monkeypatch.setattr(proof, "_data", lambda path: record)
    assert next(proof.speed()).why == why


@pytest.mark.parametrize(
    ("commits", "stale"), [("", [True]), ("aa", [False, False]), ("ab", [True, True])]
)
def test_the_classes_must_exist_and_come_from_one_commit(monkeypatch, commits, stale):
    runs = [{"labs": 1, "students": 4, "dask": False, "about": {"commit": c}} for c in commits]
    monkeypatch.setattr(proof, "_data", lambda path: runs)
    assert [bool(row.why) for row in proof.classes()] == stale


@pytest.mark.parametrize(("end", "why"), [("", ""), (inputs.FAILED, "its run failed")])
def test_the_page_of_a_run_that_failed_is_no_proof(monkeypatch, tmp_path, end, why):
    (tmp_path / "tests/soak").mkdir(parents=True)
    (tmp_path / "tests/soak/RESULT.md").write_text(f"Commit abcdef0, 60 minutes.\n{end}")
    monkeypatch.setattr(proof, "ROOT", tmp_path)
    row = proof._of_page("soak", "soak")
    assert (row.about, row.why) == ("abcdef0, not in this clone", why)


def test_the_report_names_the_command_only_for_what_must_run():
    rows = [
        proof.Row("soak", "abc", "", "make soak"),
        proof.Row("drills", "", "it names no commit", "make drills"),
    ]
    assert "make drills" in proof.report(rows) and "make soak" not in proof.report(rows)


@pytest.mark.parametrize(
    ("changed", "why"),
    [
        ({"a": "new"}, ""),
        ({"a": "new", "b": "new"}, "fewer than 3 are current"),
        ({"a": "new", "never-tried": "new"}, "1 of 4 to try: never-tried"),
    ],
)
def test_mutants_on_machines_may_be_old_beside_a_current_sample(tmp_path, changed, why):
    kept = Results(tmp_path / "results.json")
    for name in "abcd":
        kept.save(name, "code", "1234567")
    row = proof.sampled("mutants", kept, dict.fromkeys("abcd", "code") | changed, "make")
    assert row.why == why
    assert row.about.endswith("are old")
