"""Find slips in a teacher's checks by reading their source, for `halabctl.checker.listing`.

Running such a check would show nothing, because any cluster passes it. Examples are a condition
that is always true, a comparison without `assert`, and a check that pytest never collects.
"""

import ast
import builtins
import inspect
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from halab.core.command import Result
from halabctl.checker.slips import add_location

#: Calls that raise nothing if the student's cluster is wrong. `node.get` does raise.
NEVER_RAISING = {"run", "lab", "node", "each", "sleep", "stays", "items", "values", "keys"}
NEVER_RAISING |= {"findall", "findtext", "iterfind", "xpath"}  # these only search the CIB
NEVER_RAISING |= {*dir(builtins), *dir(str), *dir(list)}
#: The functions whose value a check may return, because they raise if the cluster is wrong.
RAISING = r"([\w.]+\.)?(require\w*|eventually|until\.\w+|fail)"

Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef
#: The name of a teacher's function, with and without its module -> its statements.
type Helpers = dict[str, list[ast.stmt]]
#: The number of a line, and what is wrong there.
type Slip = tuple[int, str]


def find_in_modules(
    modules: list[Path], imported: list[Path], items: list[pytest.Item]
) -> Iterator[str]:
    """Yield the slips in modules of checks and in the files that they have imported.

    `items` are the checks that pytest has collected from these modules.
    """
    trees = {file: ast.parse(file.read_bytes()) for file in [*modules, *imported]}
    helpers = _collect_helpers(trees)
    checks = [item for item in items if isinstance(item, pytest.Function)]
    for file, tree in trees.items():
        slips = [*_find_unused_values(tree), *_find_duplicate_names(tree)]
        collected = []
        for node in ast.walk(tree):
            if not isinstance(node, Definition):
                continue
            slips += _find_constant_conditions(node, set(helpers))
            first_line = min(part.lineno for part in [node, *node.decorator_list])
            for item in checks:
                if locate_check(item) == (file, first_line):
                    slips += _find_in_check(node, item, helpers)
                    collected.append(node)
        if file in modules:
            slips += _find_uncollected(tree, collected, checks)
        yield from (add_location(file, line, slip) for line, slip in sorted(set(slips)))


def find_in_other_files(folder: Path, modules: Iterable[Path]) -> Iterator[str]:
    """Yield a slip for each file with checks that is not among `modules`, and is not imported."""
    files = sorted({*folder.glob("*.py"), *folder.glob("[!.]*/*.py")})
    texts = {file: file.read_text(errors="replace") for file in files if file.is_file()}
    import_lines = re.findall(r"(?m)^\s*(?:from|import) .*", "\n".join(texts.values()))
    imported_names = set(re.findall(r"\w+", "\n".join(import_lines)))
    for file in sorted(texts.keys() - set(modules)):
        marker = re.search(r"(?m)^[ \t]*@(\w+\.)*check\b", texts[file])
        if marker and file.stem not in imported_names:
            slip = "these checks never run; put them into the test_NN_name.py of their chapter"
            yield add_location(file, texts[file].count("\n", 0, marker.start()) + 1, slip)


def locate_check(item: pytest.Item) -> tuple[Path, int]:
    """Return the file and the first line of a check."""
    code = getattr(inspect.unwrap(getattr(item, "function", locate_check)), "__code__", None)
    return (Path(code.co_filename), code.co_firstlineno) if code else (item.path, 1)


def _collect_helpers(trees: dict[Path, ast.Module]) -> Helpers:
    """Collect the functions without a decorator. One with a decorator may do anything."""
    helpers: Helpers = defaultdict(list)
    for file, tree in trees.items():
        for node in ast.walk(tree):
            if isinstance(node, ast.FunctionDef) and not node.decorator_list:
                helpers[node.name] += node.body
                helpers[f"{file.stem}.{node.name}"] += node.body
    return helpers


# -- checks that cannot fail -----------------------------------------------------------------------


def _find_in_check(check: Definition, item: pytest.Function, helpers: Helpers) -> Iterator[Slip]:
    """Yield the slips by which a collected check would pass on any cluster."""
    code = list(_walk_scope(check))
    is_generator = any(isinstance(node, ast.Yield | ast.YieldFrom) for node in code)
    is_wrapped = hasattr(item.function, "__wrapped__")
    if (is_generator or isinstance(check, ast.AsyncFunctionDef)) and not is_wrapped:
        yield check.lineno, f"{check.name} never runs; write it without async and yield"
    for node in code:
        if isinstance(node, ast.Return) and check.name.startswith("test") and _may_mean_no(node):
            yield node.lineno, "a check cannot fail by what it returns; use assert or require"
        if isinstance(node, ast.Expr) and _get_name(node.value) == "stays":
            yield node.lineno, "stays raises nothing; write assert before it"
    if is_wrapped or _has_teachers_fixture(item) or _can_fail(check, helpers):
        return
    # A check without code is no slip if it only gives points for the checks that it needs.
    has_needs = any("needs" in mark.kwargs for mark in item.iter_markers("check"))
    body = "\n".join(map(ast.unparse, check.body))
    tries_to_test = re.search(r"\bassert |\.run\(|\brequire", body)
    if tries_to_test or not has_needs:
        slip = f"nothing can make {check.name} fail; let an assert or require run, uncaught"
        yield check.lineno, slip


def _has_teachers_fixture(item: pytest.Function) -> bool:
    """Tell whether a check has a teacher's fixture, which may fail in its place.

    pytest's own fixtures do not judge a cluster, and neither do the values of `parametrize`.
    """
    for name, definitions in item._fixtureinfo.name2fixturedefs.items():
        if name not in ("lab", "cib") and not definitions[-1].func.__module__.startswith("_pytest"):
            return True
    return False


def _may_mean_no(statement: ast.Return) -> bool:
    """Tell whether the returned value could be meant as a failure."""
    if isinstance(statement.value, ast.Call):
        return not re.fullmatch(RAISING, ast.unparse(statement.value.func))
    return ast.unparse(statement) not in ("return", "return None", "return True")


def _can_fail(function: Definition, helpers: Helpers) -> bool:
    """Tell whether a function, or a helper that it names, has code that can raise."""
    queue: list[ast.AST] = list(function.body)
    for node in queue:  # the queue grows during the loop
        if isinstance(node, ast.Assert) and ast.unparse(node.test) == "True":
            continue
        if isinstance(node, ast.Assert | ast.Raise):
            return True
        if isinstance(node, ast.Call) and _may_raise(node, helpers):
            return True
        # The body of an inner function counts only where its name is used.
        is_inner_function = isinstance(node, ast.FunctionDef) and not node.decorator_list
        children = [] if is_inner_function else list(ast.iter_child_nodes(node))
        if isinstance(node, ast.Try) and _catches_all(node):
            children = [child for child in children if child not in node.body]
        children += helpers.get(_get_name(node), [])
        queue += [child for child in children if child not in queue]
    return False


def _may_raise(call: ast.Call, helpers: Helpers) -> bool:
    """Tell whether a call runs a function that is neither harmless nor one of the teacher's."""
    functions = [call.func]
    if _get_name(call) in ("each", "map", "stays") and call.args:
        functions.append(call.args[0])  # these call their first argument
    return any(
        _get_name(function) not in {"", *NEVER_RAISING} and ast.unparse(function) not in helpers
        for function in functions
    )


def _catches_all(statement: ast.Try) -> bool:
    """Tell whether the first handler of a `try` catches every failure of its body."""
    if not statement.handlers:
        return False
    exception = statement.handlers[0].type
    caught = _get_name(exception) if exception else "Exception"
    if caught == "AssertionError":
        return all(isinstance(line, ast.Assert) for line in statement.body)
    return caught in ("Exception", "BaseException")


# -- statements without an effect ------------------------------------------------------------------


def _find_unused_values(module: ast.Module) -> Iterator[Slip]:
    """Yield a slip for each comparison, finding or marker that stands alone as a statement."""
    for node in ast.walk(module):
        if not isinstance(node, ast.Expr):
            continue
        if _is_only_a_value(node.value):
            yield node.lineno, "nothing uses this value; put assert, require or raise before it"
        arguments = getattr(node.value, "args", [])
        marks_function = any(isinstance(argument, ast.Name) for argument in arguments)
        if _is_marker(node.value, module) and not marks_function:  # as `check(test_a)` does
            yield node.lineno, "this marker marks nothing; write @ before it"


def _find_duplicate_names(module: ast.Module) -> Iterator[Slip]:
    """Yield a slip for each check that replaces an earlier one of the same name."""
    for scope in ast.walk(module):
        if not isinstance(scope, ast.Module | ast.ClassDef):
            continue
        names: set[str] = set()
        for statement in scope.body:
            for name in _list_defined_names(statement):
                if name.startswith(("test", "Test")) and name in names:
                    yield statement.lineno, f"two checks have the name {name}; rename one"
                names.add(name)


def _list_defined_names(statement: ast.stmt) -> list[str]:
    """Return the names that a statement gives to functions and classes."""
    if isinstance(statement, ast.ImportFrom):
        return [alias.asname or alias.name for alias in statement.names]
    if isinstance(statement, ast.Assign) and isinstance(statement.value, ast.Attribute | ast.Call):
        # `test_a = marker(test_a)` only wraps a check, and defines no second one.
        used = {node.id for node in ast.walk(statement.value) if isinstance(node, ast.Name)}
        targets = map(_get_name, statement.targets)
        return [name for name in targets if name.startswith("test_") and name not in used]
    return [statement.name] if isinstance(statement, Definition) else []


def _is_only_a_value(node: ast.expr) -> bool:
    """Tell whether an expression has no effect: a comparison, a `not`, `.ok`, or a finding."""
    is_negation = isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not)
    is_outcome = _get_name(node) in ("ok", "Finding", "StudentError")
    return is_negation or is_outcome or isinstance(node, ast.Compare)


# -- conditions that are the same for every cluster ------------------------------------------------


def _find_constant_conditions(scope: Definition, functions: set[str]) -> Iterator[Slip]:
    """Yield a slip for each condition whose truth is the same on every cluster.

    Those that `halabctl.checker.judging` repairs by rewriting the module are no slips. `functions`
    are the names of the teacher's functions, which are true unless they are called. The comment
    above each `case` shows the mistake that it finds.
    """
    code = list(_walk_scope(scope))
    used_names = [node.id for node in code if isinstance(node, ast.Name)]
    values = {
        _get_name(node.targets[0]): node.value for node in code if isinstance(node, ast.Assign)
    }
    targets = [node for node in code if isinstance(getattr(node, "ctx", None), ast.Store)]
    parameters = [node.arg for node in ast.walk(scope) if isinstance(node, ast.arg)]
    functions = functions - {*map(_get_name, targets), *parameters}  # a local name hides one

    def is_command_result(name: str) -> bool:
        return name in values and _get_name(values[name]) == "run"

    for node in code:
        match node:
            # assert "text", assert (a, "text"), require(a or "text", …)
            case ast.Assert(test) | ast.Call(ast.Name("require"), [test, *_]):
                last = test.values[-1] if isinstance(test, ast.BoolOp) else test
                is_literal = (
                    isinstance(last, ast.Constant) and last.value and last.value is not True
                )
                is_tuple = isinstance(last, ast.Tuple) and isinstance(node, ast.Assert)
                is_constant = is_literal or is_tuple or isinstance(last, ast.JoinedStr)
            # if result: assert result.stdout …
            case ast.If(ast.Name(name) as test, [ast.Assert(asserted)], []) if is_command_result(
                name
            ) and f"{name}." in ast.unparse(asserted):
                yield test.lineno, f"a failed command skips this assert; remove `if {name}:`"
                continue
            # all(answers.items()), any((a, b) for …)
            case ast.Call(ast.Name("all" | "any"), [members]):
                member = getattr(members, "elt", node)
                test, is_constant = node, _get_name(members) == "items" or _is_always_true(member)
            # if lab.each(…), not helper
            case ast.If(test) | ast.IfExp(test) | ast.While(test) | ast.UnaryOp(ast.Not(), test):
                # Look through a name that is only set and then tested. If the code uses it again,
                # the test may merely ask whether it has a value.
                is_alias = isinstance(test, ast.Name) and used_names.count(test.id) == 2
                value = values.get(_get_name(test), test) if is_alias else test
                is_constant = _is_always_true(value) or ast.unparse(value) in functions
            # node.run(…) is not None
            case ast.Compare(left, [ast.IsNot() | ast.NotEq()], [ast.Constant()]):
                test, is_constant = node, isinstance(left, ast.Call) and _get_name(left) == "run"
            # result and not result.ok
            case ast.BoolOp(ast.And(), [ast.Name(name), ast.UnaryOp(ast.Not(), negated), *_]):
                test, is_constant = node, ast.unparse(negated) == f"{name}.ok"
            case _:
                continue
        if is_constant:
            yield test.lineno, f"no cluster can change the truth of `{ast.unparse(test)}`"


def _is_always_true(test: ast.expr) -> bool:
    """Tell whether Python takes an expression for true, whatever the nodes answer."""
    match test:
        # [node.run(…) for node in lab] has a member for each node.
        case ast.ListComp(member, [loop]) | ast.DictComp(_, ast.expr() as member, [loop]):
            return not loop.ifs and (_is_only_a_value(member) or _get_name(member) == "run")
        # result.stdout.strip is a method that nobody calls.
        case ast.Attribute(owner, method):
            owner_type = {"run": Result, "stdout": str, "stderr": str}.get(_get_name(owner))
            return bool(owner_type) and callable(getattr(owner_type, method, None))
    return isinstance(test, ast.GeneratorExp | ast.Tuple) or _get_name(test) == "each"


# -- checks that pytest does not collect -----------------------------------------------------------


def _find_uncollected(
    module: ast.Module, collected: list[Definition], checks: list[pytest.Function]
) -> Iterator[Slip]:
    """Yield a slip for each function or class that has a marker, but that never runs."""
    # These run too, although `collected` lacks them: the classes of checks, and wrapped checks.
    running_names: set[str] = set()
    for item in checks:
        if item.cls:
            running_names.update(base.__name__ for base in item.cls.__mro__)
        if item.function.__name__ != item.originalname:
            running_names.add(item.originalname)
    queue: list[ast.AST] = [module]
    for node in queue:  # the queue grows during the loop
        # A check below an `if` may be left out on purpose.
        queue += [child for child in ast.iter_child_nodes(node) if not isinstance(child, ast.If)]
        if not isinstance(node, Definition) or node in collected or node.name in running_names:
            continue
        if any(_is_marker(decorator, module) for decorator in node.decorator_list):
            rule = "name it test_…, at the top of its module or in a class Test… without __init__"
            yield node.lineno, f"{node.name} never runs as a check; {rule}"


def _is_marker(node: ast.expr, module: ast.Module) -> bool:
    """Tell whether this is `pytest.mark.check`, also under a name that the module gives it."""
    name = ast.unparse(node.func if isinstance(node, ast.Call) else node)
    for statement in module.body:
        if isinstance(statement, ast.Assign) and name in map(_get_name, statement.targets):
            return "mark.check" in ast.unparse(statement.value)
    return name.endswith("mark.check")


def _get_name(node: ast.AST) -> str:
    """Return `run` for `run`, `node.run` and `node.run()`; an empty text for other code."""
    node = node.func if isinstance(node, ast.Call) else node
    return str(getattr(node, "attr", getattr(node, "id", "")))


def _walk_scope(scope: ast.AST) -> Iterator[ast.stmt | ast.expr]:
    """Yield the code of a function or class, without that of the functions and classes in it."""
    for node in ast.iter_child_nodes(scope):
        if isinstance(node, ast.stmt | ast.expr):
            yield node
        if not isinstance(node, Definition):
            yield from _walk_scope(node)
