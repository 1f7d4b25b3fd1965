"""A teacher's slip in a check earns no point, and shows with its file and line."""

import re

import pytest

from halab.core.errors import UsageError
from halabctl.checker import runner, source_slips
from halabctl.checker.slips import Harmless
from halabctl.editions import examination

pytestmark = pytest.mark.usefixtures("forked_checker")
HEAD = """import re, pytest
from halab.core.command import Result
from halab.grading.expect import *
GOOD, BAD = (Result("node", "command", status, "", "") for status in (0, 1))
check = pytest.mark.check
"""


def graded(write, path, text):
    write(HEAD + text)
    return runner.run(["02-corosync"], path).chapter("02-corosync")


def test_a_returned_failure_is_an_error_with_its_line(write, path):
    values = ["BAD.ok", "0", "''", "BAD", "Finding('no')", "False, 'why'", "[GOOD, BAD]"]
    values += ["lambda: 1", "re.search('a', 'b')", "None if BAD.ok else 'it is missing'"]
    bodies = [f"return {value}" for value in values]
    bodies += ["if not BAD.ok: return 'it is missing'"]
    bodies += ["require(BAD.check, expected='', observed='', command='')"]
    text = "".join(f"def test_{n}():\n    {one}\n    return True\n" for n, one in enumerate(bodies))
    chapter = graded(write, path, text)
    assert chapter.points == 0 and chapter._crash and len(chapter.checks) == len(bodies)
    for number, check in enumerate(chapter.checks):
        assert check.verdict == "error"
        assert f"crashed in test_02_corosync.py, line {7 + 3 * number}: " in check.message


def test_a_returned_success_still_passes(write, path):
    values = ["", "True", "GOOD", "GOOD.ok", "'node'", "[GOOD]", "print()"]
    values += ["require_soon(lambda: 0, lambda count: count == 0)"]
    text = "".join(f"def test_{n}(): return {value}\n" for n, value in enumerate(values))
    assert graded(write, path, text).points == len(values)


@pytest.mark.parametrize(
    "verdict, bodies",
    [
        (
            "failed",
            [
                "ok = {'a': BAD.ok}; assert ok, f'seen {ok}'",
                "ok = {'a': BAD.ok}; assert all(ok)",
                "assert all([GOOD.ok, BAD])",
                "assert all(map(lambda one: one, [BAD]))",
                "assert (r := (lambda: BAD)()), r.stderr",
                "require_soon(lambda: [BAD], within=0)",
            ],
        ),
        ("error", ["return BAD.status", "return ['a']", "m = re.search('a', 'b'); return m"]),
        (
            "passed",
            [
                "assert GOOD.ok; return GOOD.stdout",
                "r = BAD; assert r and not r.ok; return r",
                "return helper()",
                "with open(__file__): assert GOOD; return 'ok'",
                "require_soon(lambda: [r for r in (GOOD, BAD) if not r.ok], within=0)",
            ],
        ),
    ],
)
def test_a_value_is_judged_wherever_it_comes_from(write, path, verdict, bodies):
    text = "def helper(): assert GOOD.ok; return []\n"
    text += "".join(f"def test_{n}():\n    {one}\n" for n, one in enumerate(bodies))
    assert [one.verdict for one in graded(write, path, text).checks] == [verdict] * len(bodies)


@pytest.mark.parametrize(
    "text",
    [
        "@check(2)\ndef test_a(lab): pass",
        "@check(2)\ndef test_a(): BAD.ok",
        "def test_a():\n  try: assert BAD.ok\n  except Exception: pass",
        "def test_a():\n  def inner(): assert BAD.ok",
        "pytest.mark.check(points=5)\ndef test_a(): assert GOOD.ok",
        "def test_a(labs): assert labs",
    ],
)
def test_a_check_that_cannot_judge_is_refused(write, path, text):
    with pytest.raises(UsageError, match=r"test_02_corosync.py, line [67]: "):
        graded(write, path, text)


def test_a_marker_with_one_meaning_is_accepted(write, path):
    text = """
@check(3)
def test_a(): pass
@check(points="2", needs="a", week=5)
def test_b(): pass
@check("a note", points=0.5, needs=[test_a, "test_b"])
@pytest.mark.slow
def test_c(): pass
"""
    assert [check.score for check in graded(write, path, text).checks] == ["3/3", "2/2", "0.5/0.5"]


@pytest.mark.parametrize(
    "marker",
    [
        "check(points=True)",
        "check(points=-1)",
        "check(points='three')",
        "check(2, points=3)",
        "check(pionts=3)",
        "check(score=3)",
        "check(level='warn')",
        "check(partial='no')",
        "pytest.mark.chek(points=3)",
        "pytest.mark.points(3)",
        "check(points=3)\n@check(hint='a')",
    ],
)
def test_a_marker_that_would_falsify_a_grade_is_refused(write, path, marker):
    with pytest.raises(UsageError, match=r"test_02_corosync.py, line 6: "):
        graded(write, path, f"@{marker}\ndef test_a(): pass")


def slips(tmp_path, text):
    (tmp_path / "facts.py").write_text("def active(node): return node.run('true')")
    (tmp_path / "test_50_a.py").write_text(f"{text}\nimport facts")
    return list(source_slips.of(tmp_path / "test_50_a.py"))


@pytest.mark.parametrize(
    "text",
    [
        "def test_a(): pass\ndef test_a(): pass",
        "from facts import test_a\ndef test_a(): pass",
        "class TestA: pass\nclass TestA: pass",
        "@pytest.mark.check(points=2)\ndef unit(): pass",
        "@pytest.mark.check\nclass Unit:\n  def test_a(self): pass",
        "@pytest.mark.check\nclass TestUnit:\n  def __init__(self): pass",
        "def test_a():\n  @mark.check\n  def test_b(): pass",
        "\nasync def test_a(): pass",
        "\ndef test_a(): yield",
    ],
)
def test_a_check_that_would_vanish_is_refused(tmp_path, text):
    (slip,) = slips(tmp_path, text)
    assert re.search(r"test_50_a.py, line [23]: ", slip) and not isinstance(slip, Harmless)


@pytest.mark.parametrize(
    "body",
    [
        "assert node.run('false')",
        "assert (False, 'why')",
        "found = node.run('false'); assert found, found.stderr",
        "assert facts.active(node) and True",
        "assert facts.active",
        "one = lab.node('a'); assert one.run('false')",
        "assert all(lab.each(lambda one: one.run('false').ok))",
        "assert node.run('false').check",
        "assert all(one.run('false') for one in lab)",
        "assert all(lab.each(facts.active).values())",
        "assert lab.each(lambda one: one.run('false').ok)",
        "assert [one.state == 'running' for one in lab]",
        "assert (one.run('false').ok for one in lab)",
        "for result in [one.run('false') for one in lab]: assert result",
        "if not node.run('false'): pytest.fail('no')",
        "node.run('false').ok",
        "r = node.run('a'); assert r.ok; r = node.run('b'); assert r",
        "r = node.run('a'); assert r; print(r.stdout)",
        "assert node.name == 'a' or 'b'",
        "require('node.run(1).ok')",
        "assert node.run('a') is not None",
    ],
)
def test_a_condition_that_cannot_fail_is_refused(tmp_path, body):
    (slip,) = slips(tmp_path, f"def test_a(lab, node):\n  {body}")
    assert "test_50_a.py, line 2: " in slip and not isinstance(slip, Harmless)


@pytest.mark.parametrize(
    "text",
    [
        "def test_a(n): assert n.run('a').ok and n.run('a').stdout and n.run('a').check()",
        "def test_a(n): r = n.run('a') if n else None; assert r",
        "def test_a(lab): assert [n for n in lab if n.run('a').ok]",
        "def test_a(ops): a = [op.name == 'b' for op in ops]; assert a and all(a)",
        "def find(): return 1, 2\ndef test_a(text): assert text.find('a') and text.active",
        "def test_a(node):\n  with connect(node) as link: assert link.run('SELECT 1')",
        "def test_a(lab): a = lab.each(lambda n: n.check_output('x')) or {}; assert a",
        "def test_a(n): r = n.run('a'); assert r and r.ok",
        "def test_a(n): require(n.run('a')); return True",
        "if A:\n  def test_a(): pass\nelse:\n  def test_a(): pass",
        "def make():\n  @mark.check\n  def one(): pass\n  return one\ntest_a = make()",
        "class Base:\n  @mark.check\n  def test_a(self): pass\nclass TestA(Base): pass",
    ],
)
def test_sound_code_has_no_slip(tmp_path, text):
    assert slips(tmp_path, text) == []


def test_held_back_checks_are_examined_without_a_lab(tmp_path, capsys):
    (tmp_path / "test_02_a.py").write_text(f"{HEAD}def test_a(): return BAD.ok")
    (tmp_path / "test_02_b.py").write_text(f"{HEAD}@check(needs=['b'])\ndef test_a(): pass")
    (tmp_path / "test_2_c.py").write_text(f"{HEAD}@check\ndef test_c(): pass")
    with pytest.raises(UsageError, match=r'(?s)line 6: two checks.*test_02_a.py.*needs "b"'):
        examination.examine_teachers_checks(["02-corosync"], tmp_path)
    said = capsys.readouterr().err
    assert "test_02_a.py, line 6: a check cannot fail" in said
    assert "test_2_c.py, line 7: these checks never run" in said
