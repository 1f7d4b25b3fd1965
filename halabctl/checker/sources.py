"""Collect the source code that a check may depend on, without comments and docstrings.

`halabctl.checker.evidence` takes a digest of it, so that a regrade knows which checks have changed.
We collect too much rather than too little: a check that runs again in vain costs only time, but one
that does not run again keeps a wrong verdict.
"""

import ast
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import NamedTuple


class _Statement(NamedTuple):
    """A statement at the top of a module."""

    #: The name of the function that it defines, if that runs only when it is called by name.
    function: str
    text: str


def collect_sources(module: ModuleType, function: str, folders: tuple[Path, ...]) -> list[str]:
    """Return a check's module without the other checks, and what it imports from these folders."""
    needed_names = {"", function, *_list_used_names(module)}
    statements = _list_statements(module)
    texts = [statement.text for statement in statements if statement.function in needed_names]
    return texts + _collect_helpers(module, folders)


@cache
def _collect_helpers(module: ModuleType, folders: tuple[Path, ...]) -> list[str]:
    """Return the source of each module in these folders that `module` imports, even indirectly."""
    visited, queue = {module}, [module]
    while queue:
        for helper in _list_imports(queue.pop()):
            file = Path(getattr(helper, "__file__", None) or "/")
            is_in_folders = file.suffix == ".py" and set(folders) & set(file.parents)
            if is_in_folders and helper not in visited:
                visited.add(helper)
                queue.append(helper)
    return sorted(
        "\n".join(statement.text for statement in _list_statements(helper))
        for helper in visited - {module}
    )


def _list_imports(module: ModuleType) -> Iterator[ModuleType]:
    """Yield the modules that a module imports, also inside its functions."""
    names = []
    for node in ast.walk(_parse_without_docstrings(module)):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            source = "." * node.level + (node.module or "")
            prefix = f"{source}." if node.module else source
            names += [source, *(prefix + alias.name for alias in node.names)]
    for name in names:
        with suppress(ImportError):  # the name of a function or of a constant
            yield import_module(name, module.__package__)


@cache
def _list_statements(module: ModuleType) -> list[_Statement]:
    tree = _parse_without_docstrings(module)
    return [_Statement(_get_function_name(node), ast.unparse(node)) for node in tree.body]


@cache
def _list_used_names(module: ModuleType) -> set[str]:
    tree = _parse_without_docstrings(module)
    return {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)}


def _get_function_name(node: ast.stmt) -> str:
    """Return the name of a check or a plain function; empty for a fixture, a hook or other code."""
    if not isinstance(node, ast.FunctionDef) or node.name.startswith(("setup", "pytest_")):
        return ""
    return node.name if node.name.startswith("test") or not node.decorator_list else ""


@cache
def _parse_without_docstrings(module: ModuleType) -> ast.Module:
    tree = ast.parse(Path(str(module.__file__)).read_bytes())
    for node in ast.walk(tree):
        if not isinstance(node, ast.FunctionDef | ast.ClassDef | ast.Module):
            continue
        if ast.get_docstring(node):
            node.body = node.body[1:] or [ast.Pass()]
    return tree
