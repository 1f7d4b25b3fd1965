"""Find the slips that only the source of a teacher's checks shows, since any cluster would pass."""

import ast
import builtins
import inspect
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from halab.core.command import Result
from halabctl.checker.slips import at

#: Calls that raise nothing if the student's cluster is wrong. `node.get` does raise.
QUIET = {"run", "lab", "node", "each", "sleep", "stays", "items", "values", "keys"}
QUIET |= {"findall", "findtext", "iterfind", "xpath"}  # these only search the CIB
QUIET |= {*dir(builtins), *dir(str), *dir(list)}
#: The functions whose value a check may return, because they raise if the cluster is wrong.
RAISING = r"([\w.]+\.)?(require\w*|eventually|until\.\w+|fail)"
Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef
#: The name of a teacher's function, also with its module -> its statements.
Helpers = dict[str, list[ast.stmt]]


def of(modules: list[Path], imported: list[Path], items: list[pytest.Item]) -> Iterator[str]:
    """The slips in modules of checks and in their helpers. pytest has collected `items`."""
    trees = {file: ast.parse(file.read_bytes()) for file in [*modules, *imported]}
    helpers: Helpers = defaultdict(list)
    for file, tree in trees.items():
        for node in ast.walk(tree):
            # A decorator may make anything of a function.
            if isinstance(node, ast.FunctionDef) and not node.decorator_list:
                helpers[node.name] += node.body
                helpers[f"{file.stem}.{node.name}"] += node.body
    checks = [item for item in items if isinstance(item, pytest.Function)]
    for file, tree in trees.items():
        found, running = list(_in_statements(tree)), []
        for node in (one for one in ast.walk(tree) if isinstance(one, Definition)):
            found += _in_conditions(node, set(helpers))
            for item in checks:
                if place(item) == (file, min(one.lineno for one in [node, *node.decorator_list])):
                    found += _in_check(node, item, helpers)
                    running.append(node)
        if file in modules:
            found += _never_run(tree, running, checks)
        yield from (at(file, line, slip) for line, slip in sorted(set(found)))


def of_other_files(folder: Path, modules: Iterable[Path]) -> Iterator[str]:
    """A slip for each file with checks that is none of these modules, and that no file imports."""
    files = sorted({*folder.glob("*.py"), *folder.glob("[!.]*/*.py")})
    texts = {file: file.read_text(errors="replace") for file in files if file.is_file()}
    imports = re.findall(r"(?m)^\s*(?:from|import) .*", "\n".join(texts.values()))
    imported = set(re.findall(r"\w+", "\n".join(imports)))
    for file in sorted(texts.keys() - set(modules)):
        marker = re.search(r"(?m)^[ \t]*@(\w+\.)*check\b", texts[file])
        if marker and file.stem not in imported:
            slip = "these checks never run; put them into the test_NN_name.py of their chapter"
            yield at(file, texts[file].count("\n", 0, marker.start()) + 1, slip)


def place(item: pytest.Item) -> tuple[Path, int]:
    """The file and the first line of a check."""
    code = getattr(inspect.unwrap(getattr(item, "function", place)), "__code__", None)
    return (Path(code.co_filename), code.co_firstlineno) if code else (item.path, 1)


def _in_check(
    check: Definition, item: pytest.Function, helpers: Helpers
) -> Iterator[tuple[int, str]]:
    code = list(_own_nodes(check))
    pauses = any(isinstance(one, ast.Yield | ast.YieldFrom) for one in code)
    is_wrapped = hasattr(item.function, "__wrapped__")
    if (pauses or isinstance(check, ast.AsyncFunctionDef)) and not is_wrapped:
        yield check.lineno, f"{check.name} never runs; write it without async and yield"
    for node in code:
        if isinstance(node, ast.Return) and check.name.startswith("test") and _may_mean_no(node):
            yield node.lineno, "a check cannot fail by what it returns; use assert or require"
        if isinstance(node, ast.Expr) and _name(node.value) == "stays":
            yield node.lineno, "stays raises nothing; write assert before it"
    if is_wrapped or _uses_own_fixture(item) or _can_fail(check, helpers):
        return
    # A check without code may give points for what it needs.
    needs = any("needs" in mark.kwargs for mark in item.iter_markers("check"))
    looks = re.search(r"\bassert |\.run\(|\brequire", "\n".join(map(ast.unparse, check.body)))
    if looks or not needs:
        slip = f"nothing can make {check.name} fail; let an assert or require run, uncaught"
        yield check.lineno, slip


def _uses_own_fixture(item: pytest.Function) -> bool:
    """Whether a check has a teacher's fixture, which may fail in its place.

    pytest's own fixtures do not judge a cluster, and neither do the values of `parametrize`.
    """
    for name, definitions in item._fixtureinfo.name2fixturedefs.items():
        if name not in ("lab", "cib") and not definitions[-1].func.__module__.startswith("_pytest"):
            return True
    return False


def _may_mean_no(statement: ast.Return) -> bool:
    """Whether the returned value could be meant as a failure."""
    if isinstance(statement.value, ast.Call):
        return not re.fullmatch(RAISING, ast.unparse(statement.value.func))
    return ast.unparse(statement) not in ("return", "return None", "return True")


def _can_fail(function: Definition, helpers: Helpers) -> bool:
    """Whether this function, or a helper that it names, asserts, raises, or calls what may."""
    waiting: list[ast.AST] = list(function.body)
    for node in waiting:
        if isinstance(node, ast.Assert) and ast.unparse(node.test) == "True":
            continue
        if isinstance(node, ast.Assert | ast.Raise):
            return True
        if isinstance(node, ast.Call):
            passed = node.args[:1] if _name(node) in ("each", "map", "stays") else []
            for one in [node.func, *passed]:
                if _name(one) not in {"", *QUIET} and ast.unparse(one) not in helpers:
                    return True
        is_inner = isinstance(node, ast.FunctionDef) and not node.decorator_list
        following = [] if is_inner else list(ast.iter_child_nodes(node))
        if isinstance(node, ast.Try) and _catches_all(node):
            following = [one for one in following if one not in node.body]
        following += helpers.get(_name(node), [])
        waiting += [one for one in following if one not in waiting]
    return False


def _catches_all(attempt: ast.Try) -> bool:
    caught = {_name(one.type) if one.type else "Exception" for one in attempt.handlers[:1]}
    if all(isinstance(one, ast.Assert) for one in attempt.body) and "AssertionError" in caught:
        return True
    return bool(caught & {"Exception", "BaseException"})


def _in_statements(module: ast.Module) -> Iterator[tuple[int, str]]:
    """A value that nothing uses, and a check that replaces another one of its name."""
    for node in ast.walk(module):
        if isinstance(node, ast.Expr):
            if _is_verdict(node.value):
                yield node.lineno, "nothing uses this value; put assert, require or raise before it"
            given = getattr(node.value, "args", [])  # `check(test_a)` does mark
            if _is_marker(node.value, module) and not any(isinstance(a, ast.Name) for a in given):
                yield node.lineno, "this marker marks nothing; write @ before it"
        seen: set[str] = set()
        for line in node.body if isinstance(node, ast.Module | ast.ClassDef) else ():
            for name in _bound(line):
                if name.startswith(("test", "Test")) and name in seen:
                    yield line.lineno, f"two checks have the name {name}; rename one"
                seen.add(name)


def _bound(line: ast.stmt) -> list[str]:
    """The names that a statement gives to functions and classes."""
    if isinstance(line, ast.ImportFrom):
        return [one.asname or one.name for one in line.names]
    if isinstance(line, ast.Assign) and isinstance(line.value, ast.Attribute | ast.Call):
        used = {one.id for one in ast.walk(line.value) if isinstance(one, ast.Name)}
        return [one for one in map(_name, line.targets) if one[:5] == "test_" and one not in used]
    return [line.name] if isinstance(line, Definition) else []


def _in_conditions(scope: Definition, functions: set[str]) -> Iterator[tuple[int, str]]:
    """The conditions that are the same for every cluster, and that `is_true` cannot put right."""
    code = list(_own_nodes(scope))
    names = [one.id for one in code if isinstance(one, ast.Name)]
    values = {_name(one.targets[0]): one.value for one in code if isinstance(one, ast.Assign)}
    stored = [one for one in code if isinstance(getattr(one, "ctx", None), ast.Store)]
    arguments = [one.arg for one in ast.walk(scope) if isinstance(one, ast.arg)]
    functions = functions - {*map(_name, stored), *arguments}
    for node in code:
        match node:
            case ast.Assert(test) | ast.Call(ast.Name("require"), [test, *_]):
                last = test.values[-1] if isinstance(test, ast.BoolOp) else test
                is_text = isinstance(last, ast.Constant) and last.value and last.value is not True
                is_pair = isinstance(last, ast.Tuple) and isinstance(node, ast.Assert)
                is_same = is_text or is_pair or isinstance(last, ast.JoinedStr)
            case ast.If(ast.Name(name) as test, [ast.Assert(asked)], []) if _name(
                values.get(name, test)
            ) == "run" and f"{name}." in ast.unparse(asked):
                yield test.lineno, f"a failed command skips this assert; remove `if {name}:`"
                continue
            case ast.Call(ast.Name("all" | "any"), [members]):
                member = getattr(members, "elt", node)
                test, is_same = node, _name(members) == "items" or _is_always_true(member)
            case ast.If(test) | ast.IfExp(test) | ast.While(test) | ast.UnaryOp(ast.Not(), test):
                # A name that the code uses again may only be asked whether it has a value.
                is_alias = isinstance(test, ast.Name) and names.count(test.id) == 2
                value = values.get(_name(test), test) if is_alias else test
                is_same = _is_always_true(value) or ast.unparse(value) in functions
            case ast.Compare(left, [ast.IsNot() | ast.NotEq()], [ast.Constant()]):
                test, is_same = node, isinstance(left, ast.Call) and _name(left) == "run"
            case ast.BoolOp(ast.And(), [ast.Name(name), ast.UnaryOp(ast.Not(), result), *_]):
                test, is_same = node, ast.unparse(result) == f"{name}.ok"
            case _:
                continue
        if is_same:
            yield test.lineno, f"no cluster can change the truth of `{ast.unparse(test)}`"


def _is_always_true(test: ast.expr) -> bool:
    """Whether Python takes this for true, whatever the nodes answer."""
    match test:
        case ast.ListComp(member, [loop]) | ast.DictComp(_, ast.expr() as member, [loop]):
            return not loop.ifs and (_is_verdict(member) or _name(member) == "run")
        case ast.Attribute(owner, method):
            kind = {"run": Result, "stdout": str, "stderr": str}.get(_name(owner))
            return bool(kind) and callable(getattr(kind, method, None))
    return isinstance(test, ast.GeneratorExp | ast.Tuple) or _name(test) == "each"


def _is_verdict(node: ast.expr) -> bool:
    """Whether an expression is there only for its value."""
    is_negation = isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not)
    is_named = _name(node) in ("ok", "Finding", "StudentError")
    return is_negation or is_named or isinstance(node, ast.Compare)


def _never_run(
    module: ast.Module, running: list[Definition], checks: list[pytest.Function]
) -> Iterator[tuple[int, str]]:
    """The functions and classes with a marker that pytest has not collected."""
    names = {one.__name__ for item in checks if item.cls for one in item.cls.__mro__}
    names |= {item.originalname for item in checks if item.function.__name__ != item.originalname}
    waiting: list[ast.AST] = [module]
    for node in waiting:
        waiting += [one for one in ast.iter_child_nodes(node) if not isinstance(one, ast.If)]
        if not isinstance(node, Definition) or node in running or node.name in names:
            continue
        if any(_is_marker(one, module) for one in node.decorator_list):
            rule = "name it test_…, at the top of its module or in a class Test… without __init__"
            yield node.lineno, f"{node.name} never runs as a check; {rule}"


def _is_marker(node: ast.expr, module: ast.Module) -> bool:
    """Whether this is the marker of a check, also under another name."""
    name = ast.unparse(node.func if isinstance(node, ast.Call) else node)
    for line in module.body:
        if isinstance(line, ast.Assign) and name in map(_name, line.targets):
            return "mark.check" in ast.unparse(line.value)
    return name.endswith("mark.check")


def _name(node: ast.AST) -> str:
    """`run` for `run`, `node.run` and `node.run()`; empty for other code."""
    node = node.func if isinstance(node, ast.Call) else node
    return str(getattr(node, "attr", getattr(node, "id", "")))


def _own_nodes(scope: ast.AST) -> Iterator[ast.stmt | ast.expr]:
    """The code of a function, without that of the functions and classes in it."""
    for node in ast.iter_child_nodes(scope):
        if isinstance(node, ast.stmt | ast.expr):
            yield node
        if not isinstance(node, Definition):
            yield from _own_nodes(node)
