"""A teacher's slip in a check earns no point, and a right check earns its points."""

import re

import pytest

from halab.core.errors import UsageError
from halabctl.checker import runner
from halabctl.editions import examination

pytestmark = pytest.mark.usefixtures("forked_checker")
HEAD = """import re, pytest, facts
from facts import *
from halab.core.errors import StudentError
from halab.grading.expect import *
check = pytest.mark.check
"""
#: A lab of two nodes, on which only the command `true` succeeds.
FACTS = """import pytest
from halab.core.command import Result
class Node:
    name = state = "off"
    run = lambda self, command: Result("node", command, int(command != "true"), "out", "")
class Lab(list):
    get = lambda self, command: node.run(command).check()
    def node(self, name): return self[0]
    each = lambda self, ask: {str(n): ask(one) for n, one in enumerate(self)}
node = Node()
GOOD, BAD = node.run("true"), node.run("false")
WORDS = {"expected": "", "observed": "", "command": ""}
@pytest.fixture
def lab(): return Lab([node, node])
def active(node): return node.run("false")
def demand(result): assert result.ok; return []
"""


def in_a_check(*bodies):
    return [f"def test_a(lab):\n  {body}" for body in bodies]


RETURNED = ["BAD.ok", "0", "''", "BAD", "Finding('no')", "False, 'why'", "[GOOD, BAD]", "lambda: 1"]
RETURNED += ["re.search('a', 'b')", "None if BAD.ok else 'it is missing'", "BAD.status", "['a']"]
RETURNED += ["require_soon(lambda: BAD.stdout, within=0) == 'other'"]
MARKERS = [
    *("check(points=True)", "check(points=-1)", "check(points='three')", "check(2, points=3)"),
    *("check(pionts=3)", "check(score=3)", "check(level='warn')", "check(partial='no')"),
    *("check(hnit='a')", "check('a note', points=2)", "check(points=3)\n@check(hint='a')"),
    *("pytest.mark.chek(points=3)", "pytest.mark.points(3)", "pytest.mark.skip"),
    *("pytest.mark.xfail", "pytest.mark.parametrize('lab', [])"),
]
REFUSED = [
    *in_a_check(*(f"assert GOOD; return {value}" for value in RETURNED)),
    *in_a_check(
        "if not BAD.ok: return 'it is missing'",
        "m = re.search('a', 'b'); return m",
        "pass",
        "node.run('false')",
        "for one in lab: print(one.run('false').stdout.strip())",
        "lab.each(lambda one: one.run('false'))",
        "lab.each(facts.active)",
        "node.run('false').ok",
        "assert GOOD; node.name == 'a'",
        "assert GOOD; StudentError('a')",
        "assert GOOD; stays(lambda: BAD)",
        "try: assert BAD.ok\n  except Exception: pass",
        "def inner(): assert BAD.ok",
        "assert (False, 'why')",
        "assert (0, 'why')",
        "assert node.name == 'a' or 'b'",
        "require('node.run(1).ok', **WORDS)",
        "assert node.run('a') is not None",
        "if not lab.each(lambda one: one.run('false').ok): pytest.fail('no')",
        "up = [one.run('false').ok for one in lab]\n  if not up: pytest.fail('no')",
        "if not facts.active: pytest.fail('no')",
        "r = node.run('false')\n  if r: assert r.ok",
        "assert all(lab.each(lambda one: one.run('false')).items())",
        "assert all(one.run('false').check for one in lab)",
        "assert node.run('false') != False",
        "if not node.run('false').check: pytest.fail('no')",
        "r = BAD\n  if r and not r.ok: pytest.fail('no')",
    ),
    *(f"@{marker}\ndef test_a(lab): assert GOOD" for marker in MARKERS),
    "@check(2)\ndef test_a(): BAD.ok",
    "def test_a(lab, cib): node.run('false')",
    *(f"def test_a({fixtures}): pass" for fixtures in ("cib", "lab, cib", "lab, tmp_path", "")),
    "def test_a(cib): cib.findall('primitive')",
    "def test_a(cib): assert True",
    "def test_a(cib): 'Only a title'",
    "@pytest.mark.parametrize('port', [80])\ndef test_a(lab, port): pass",
    "def test_a(): assert GOOD\n@check(needs=['a'])\ndef test_b(lab): node.run('false')",
    "pytest.mark.check(points=5)\ndef test_a(): assert GOOD.ok",
    "def test_a(labs): assert labs",
    "def test_a(): assert BAD\ndef test_a(): pass",
    "from facts import demand as test_a\ndef test_a(): pass",
    "class TestA: pass\nclass TestA: pass",
    "@pytest.mark.check(points=2)\ndef unit(): pass",
    "@pytest.mark.check\nclass Unit:\n  def test_a(self): pass",
    "@pytest.mark.check\nclass TestUnit:\n  def __init__(self): pass",
    "def test_a():\n  @check\n  def test_b(): pass",
    "async def test_a(): pass",
    "def make():\n  def one(): return BAD.ok\n  return one\ntest_a = make()",
]
FAILED = in_a_check(
    "ok = {'a': BAD.ok}; assert ok, f'seen {ok}'",
    "ok = {'a': BAD.ok}; assert all(ok)",
    "assert all([GOOD.ok, BAD])",
    "assert all(map(lambda one: one, [BAD]))",
    "assert (r := (lambda: BAD)()), r.stderr",
    "require_soon(lambda: [BAD], within=0)",
    "assert node.run('false')",
    "found = node.run('false'); assert found, found.stderr",
    "assert facts.active(node) and True",
    "one = lab.node('a'); assert one.run('false')",
    "assert all(lab.each(lambda one: one.run('false').ok))",
    "assert all(one.run('false') for one in lab)",
    "assert all(lab.each(facts.active).values())",
    "assert lab.each(lambda one: one.run('false').ok)",
    "assert [one.state == 'running' for one in lab]",
    "assert [one.run('false') for one in lab if one.name]",
    "assert not any([r for r in (GOOD, BAD) if not r.ok])",
    "for result in [one.run('false') for one in lab]: assert result",
    "if not node.run('false'): pytest.fail('no')",
    "r = node.run('true'); assert r.ok; r = node.run('b'); assert r",
    "r = node.run('a'); assert r; print(r.stdout)",
)
ERRORS = [
    *in_a_check(
        "require(BAD.check, **WORDS)",
        "assert facts.active",
        "assert node.run('false').check",
        "assert (one.run('false').ok for one in lab)",
    ),
    "test_a = lambda lab: BAD.ok",
]
RIGHT = [
    *in_a_check(
        "r = node.run('X'); assert r.ok and r.stdout and r.check()",
        "r = node.run('X'); assert r and r.ok",
        "r = node.run('X'); assert r is not None and r.ok",
        "if not node.run('X').ok: raise StudentError('a', 'b')",
        "demand(node.run('X'))",
        "facts.demand(node.run('X'))",
        "def inner(one): demand(one.run('X'))\n  lab.each(inner)",
        "node.run('X').check()",
        "lab.get('X')",
        "def check(one): one.run('X').check()\n  check(node)",
        "try: node.run('X').check()\n  except Exception: pytest.fail('no')",
        "require(node.run('X'), **WORDS); return True",
        "return require_soon(lambda: node.run('X').status, lambda n: n == 0, within=0)",
        "assert [n for n in lab if n.run('X').ok]",
        "a = [n.run('X').ok for n in lab]; assert a and all(a)",
        "a = lab.each(lambda n: n.run('X')) or {}; assert a",
        "failed = [r for r in [node.run('X')] if not r.ok]; assert not failed",
        "failed = []\n  if not (r := node.run('X')).ok: failed.append(r)\n  assert not failed",
        "require_soon(lambda: [r for r in [BAD] if r.status > node.run('X').status], within=0)",
        "assert getattr(facts, 'active', None) and node.run('X').ok",
    ),
    "if GOOD:\n  @check\n  def test_a(): demand(node.run('X'))\n"
    "else:\n  @check\n  def test_a(): assert BAD",
    "def make():\n  @check\n  def one(): return demand(node.run('X')) or None\n  return one\n"
    "test_a = make()",
    "class Base:\n  @check\n  def test_a(self): assert node.run('X').ok\nclass TestA(Base): pass",
    "@pytest.fixture\ndef up(): demand(node.run('X'))\ndef test_a(lab, up): pass",
]


@pytest.fixture
def graded(write, path):
    def run(text):
        write(FACTS, "facts")
        write(HEAD + text)
        return runner.run(["02-corosync"], path).chapter("02-corosync")

    return run


@pytest.mark.parametrize("text", [*REFUSED, *FAILED, *ERRORS])
def test_a_slip_earns_no_point(graded, text):
    if text in REFUSED:
        with pytest.raises(UsageError, match=r"test_02_corosync.py"):
            graded(text)
    else:
        (check,) = graded(text).checks
        assert (check.points, check.verdict) == (0, "failed" if text in FAILED else "error")


@pytest.mark.parametrize("text", RIGHT)
def test_a_right_check_follows_the_cluster(graded, text):
    for command, verdict in (("true", "passed"), ("false", "failed")):
        assert [one.verdict for one in graded(text.replace("X", command)).checks] == [verdict]


@pytest.mark.parametrize(
    "text", ["def test_a(): yield", "@check\n@pytest.fixture\ndef test_a(): 1"]
)
def test_a_check_that_pytest_would_not_call_is_refused(tmp_path, text):
    (tmp_path / "test_02_a.py").write_text(f"import pytest\ncheck = pytest.mark.check\n{text}")
    with pytest.raises(UsageError, match=r"test_02_a.py"):
        examination.examine_teachers_checks(["02-corosync"], tmp_path)


def test_a_slip_shows_with_its_line(graded):
    with pytest.raises(UsageError, match=r"test_02_corosync.py, line 8: a check cannot fail by"):
        graded("def test_a():\n  assert GOOD\n  return BAD")
    (check,) = graded("def test_a():\n  assert facts.active").checks
    assert re.search("crashed in test_02_corosync.py, line 7: .* always true", check.message)


def test_a_marker_with_one_meaning_is_accepted(graded):
    text = """
@check(3)
def test_a(): assert GOOD
@check(points="2", needs="a", week=5)
def test_b(lab): pass
@check(points=0.5, needs=[test_a, "test_b"])
@pytest.mark.slow
def test_c(): pass
"""
    assert [check.score for check in graded(text).checks] == ["3/3", "2/2", "0.5/0.5"]


def test_held_back_checks_are_examined_without_a_lab(tmp_path):
    (tmp_path / "facts.py").write_text(f"{FACTS}@pytest.mark.check\ndef test_shared(): pass")
    head = HEAD.replace("from facts import *", "")
    (tmp_path / "test_02_a.py").write_text(f"{head}def test_a(): return facts.BAD.ok")
    (tmp_path / "test_02_b.py").write_text(f"{head}@check(needs=['b'])\ndef test_a(): pass")
    (tmp_path / "test_2_c.py").write_text(f"{head}@check\ndef test_c(): pass")
    with pytest.raises(UsageError) as refused:
        examination.examine_teachers_checks(["02-corosync"], tmp_path)
    said = refused.value.expected
    assert re.search(r'(?s)line 6: two checks.*test_02_a.py.*needs "b"', said)
    assert "test_02_a.py, line 6: a check cannot fail" in said
    assert "test_2_c.py, line 6: these checks never run" in said and "facts.py" not in said
