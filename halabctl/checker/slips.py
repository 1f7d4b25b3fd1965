"""A slip: a mistake in a teacher's check or chapter, as a sentence that begins with its place."""

import ast
from collections.abc import Collection, Iterator
from difflib import get_close_matches
from pathlib import Path

FIX = "correct this, and run the command again; see docs/check-reference.md"


class Harmless(str):
    """A slip that changes no grade and shows no solution. It gives only a warning."""


def at(file: Path | str, line: int, slip: str) -> str:
    """The slip with its place. A harmless one stays harmless."""
    return type(slip)(f"{file}, line {line}: {slip}")


def misspelt(given: Collection[str], known: Collection[str]) -> Iterator[str]:
    """The keys that nearly are known ones. Any other key is its author's own note."""
    for key in given:
        if key not in known and (near := get_close_matches(key.lower(), known, cutoff=0.75)):
            yield f'unknown key "{key}"; did you mean "{near[0]}"?'


def last_name(node: ast.AST) -> str:
    """`run` for `run`, `node.run` and `node.run()`; empty for other code."""
    node = node.func if isinstance(node, ast.Call) else node
    return str(getattr(node, "attr", getattr(node, "id", "")))


def own_nodes(scope: ast.AST) -> Iterator[ast.AST]:
    """The code of a function or a module, without that of the functions and classes in it."""
    for node in ast.iter_child_nodes(scope):
        yield node
        if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield from own_nodes(node)
