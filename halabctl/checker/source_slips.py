"""Find the slips that only the source of a teacher's checks shows, such as one that never runs."""

import ast
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from types import CodeType
from typing import TypeGuard

from halabctl.checker import conditions
from halabctl.checker.slips import Harmless, at, last_name, own_nodes

Function = ast.FunctionDef | ast.AsyncFunctionDef
Definition = Function | ast.ClassDef


@cache
def tree(file: Path) -> ast.Module:
    """The code of a file; none if it cannot be read, which its import reports."""
    try:
        return ast.parse(file.read_bytes())
    except (OSError, SyntaxError, ValueError):
        return ast.Module([], [])


def definition(code: CodeType) -> Function | None:
    """The source of a function."""
    for node in ast.walk(tree(Path(code.co_filename))):
        if isinstance(node, Function):
            first = min(one.lineno for one in [node, *node.decorator_list])
            if first == code.co_firstlineno:
                return node
    return None


def returns(function: Function) -> list[ast.Return]:
    """The statements with which a function returns a value."""
    return [node for node in own_nodes(function) if isinstance(node, ast.Return) and node.value]


def of(module: Path) -> Iterator[str]:
    """The slips in a module of checks, and in the teacher's helpers that it imports."""
    files = _with_helpers(module)
    code = [node for file in files for node in ast.walk(tree(file))]
    for file in files:
        functions = functions_of(file)
        found: list[tuple[int, str]] = []
        for node in ast.walk(tree(file)):
            if isinstance(node, Function):
                found += conditions.Scope(node, functions).slips()
                is_check = node.name.startswith("test" if file == module else "test_")
                found += _in_check(node) if is_check else ()
            if isinstance(node, ast.Module | ast.ClassDef):
                found += _twice(node)
            if isinstance(node, ast.Expr) and _is_marker(node.value, tree(file)):
                found.append((node.lineno, "this marker marks nothing; write @ before it"))
        found += _never_run(tree(file), code) if file == module else ()
        yield from (at(file, line, slip) for line, slip in sorted(set(found)))


def of_other_files(folder: Path, modules: Iterable[Path]) -> Iterator[str]:
    """A warning for each file with checks that is none of these modules, nor imported by one."""
    used = {file for module in modules for file in _with_helpers(module)}
    for file in sorted({*folder.glob("*.py"), *folder.glob("[!.]*/*.py")} - used):
        for node in _marked(tree(file))[:1]:
            slip = "these checks never run; put them into the test_NN_name.py of their chapter"
            yield at(file, node.lineno, Harmless(slip))


def _imported(file: Path) -> list[Path]:
    names = []
    for node in ast.walk(tree(file)):
        match node:
            case ast.alias(name=name) | ast.ImportFrom(module=str(name)):
                names.append(name)
    return [path for name in names if (path := file.parent / f"{name}.py").is_file()]


def _with_helpers(module: Path) -> list[Path]:
    files = [module]
    for file in files:
        files += sorted(set(_imported(file)) - set(files))
    return files


def functions_of(file: Path) -> dict[str, list[ast.FunctionDef]]:
    """The teacher's functions by the names that they have in this file, such as `facts.active`."""
    nodes = list(ast.walk(tree(file)))
    found = defaultdict(list)
    for node in filter(_is_plain, nodes):
        found[node.name].append(node)
    aliases = {one.name for one in nodes if isinstance(one, ast.alias) and not one.asname}
    for helper in _imported(file):
        for node in filter(_is_plain, tree(helper).body):
            found[node.name if node.name in aliases else f"{helper.stem}.{node.name}"].append(node)
    names = [one for one in nodes if isinstance(one, ast.Name)]
    variables = {one.id for one in names if isinstance(one.ctx, ast.Store)}
    variables |= {one.arg for one in nodes if isinstance(one, ast.arg)}
    return {name: found[name] for name in found if name.partition(".")[0] not in variables}


def _is_plain(node: ast.AST) -> TypeGuard[ast.FunctionDef]:
    """A decorator may make anything of a function."""
    return isinstance(node, ast.FunctionDef) and not node.decorator_list


def _in_check(check: Function) -> Iterator[tuple[int, str]]:
    if any(last_name(one) in ("fixture", "contextmanager") for one in check.decorator_list):
        return
    for node in returns(check):
        is_plain = ast.unparse(node) in ("return True", "return None")
        if not (is_plain or conditions.judges(node.value)):
            slip = "a check cannot fail by what it returns; use assert or require"
            yield node.lineno, Harmless(slip)


def _twice(scope: ast.Module | ast.ClassDef) -> Iterator[tuple[int, str]]:
    """Python keeps only the last of two checks with one name."""
    seen: dict[str, ast.stmt] = {}
    for node in scope.body:
        names = [node.name] if isinstance(node, Definition) else []
        if isinstance(node, ast.ImportFrom):
            names = [one.asname or one.name for one in node.names]
        elif isinstance(node, ast.Assign) and isinstance(node.value, ast.Attribute | ast.Call):
            used = {last_name(one) for one in ast.walk(node.value) if isinstance(one, ast.Name)}
            names = [one.id for one in node.targets if isinstance(one, ast.Name)]
            names = [name for name in names if name.startswith("test_") and name not in used]
        for name in names:
            if name.startswith(("test", "Test")) and name in seen:
                slip = f"two checks have the name {name}, here and in line {seen[name].lineno}"
                yield node.lineno, f"{slip}; rename one"
            seen[name] = node


def _is_marker(node: ast.expr, module: ast.Module) -> bool:
    """Whether this is the marker of a check, also under another name, and given no function."""
    if isinstance(node, ast.Call):
        if any(isinstance(one, ast.Name) for one in node.args):
            return False
        node = node.func
    name = ast.unparse(node)
    return name.endswith("mark.check") or name in _aliases(module)


def _aliases(module: ast.Module) -> set[str]:
    names: set[str] = set()
    for node in module.body:
        if isinstance(node, ast.Assign) and "mark.check" in ast.unparse(node.value):
            names |= set(map(last_name, node.targets))
    return names


def _marked(module: ast.Module) -> list[Definition]:
    """The functions and classes with the marker of a check, also under another name."""
    names = {"check", *_aliases(module)}
    found = [node for node in ast.walk(module) if isinstance(node, Definition)]
    return [node for node in found if names & set(map(last_name, node.decorator_list))]


def _collected(scope: ast.AST) -> Iterator[Definition]:
    """What pytest takes as checks ("Conventions for Python test discovery")."""
    for node in own_nodes(scope):
        if isinstance(node, Function) and node.name.startswith("test"):
            yield node
        elif isinstance(node, ast.ClassDef):
            is_named = node.name.startswith("Test") or "TestCase" in map(last_name, node.bases)
            has_init = any(getattr(one, "name", "") == "__init__" for one in node.body)
            if is_named and not has_init:
                yield from (node, *_collected(node))


def _never_run(module: ast.Module, code: list[ast.AST]) -> Iterator[tuple[int, str]]:
    """The checks whose code pytest does not run. `code` may hand one on under another name."""
    collected = list(_collected(module))
    for node in collected:
        pauses = any(isinstance(one, ast.Yield | ast.YieldFrom) for one in own_nodes(node))
        is_fixture = "fixture" in map(last_name, node.decorator_list)
        is_async = isinstance(node, ast.AsyncFunctionDef)
        is_wrapped = any("mark" not in ast.unparse(one) for one in node.decorator_list)
        if is_fixture and node in _marked(module):
            yield node.lineno, f"{node.name} never runs as a check, because it is a fixture"
        elif (pauses or is_async) and not is_wrapped:
            yield node.lineno, f"{node.name} never runs; write it without async and yield"
    called = {node.func for node in code if isinstance(node, ast.Call)}
    handed_on = {last_name(one) for one in set(code) - called if isinstance(one, ast.Name)}
    for base in ast.walk(module):
        if isinstance(base, ast.ClassDef) and base.name in handed_on:
            collected += _collected(base)
    for node in _marked(module):
        if node not in collected and node.name not in handed_on:
            slip = (
                f"{node.name} never runs as a check; a check is named test_…, and stands at the "
                "top of its module, or in a class Test… without __init__"
            )
            yield node.lineno, Harmless(slip) if node.name in map(last_name, called) else slip
