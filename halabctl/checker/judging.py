"""The pytest plugin that lets `assert`, `all` and `any` in a teacher's code judge like `require`.

The source does not tell what a helper or a variable holds, so we look at the value itself.
"""

import ast
import sys
from collections.abc import Iterable, Iterator
from importlib.machinery import ModuleSpec, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any

import pytest
from _pytest.assertion.rewrite import rewrite_asserts

from halab import _checks
from halab.core import _truth
from halab.core.command import Result
from halabctl.checker import conditions
from halabctl.checker.slips import last_name


def pytest_configure(config: pytest.Config) -> None:
    """Take over the import of the modules in the teacher's folders."""
    folders = {file.parent for file in map(Path, config.args) if not _checks.is_ours(file)}
    _truth.sees_selections = True
    if folders:
        sys.meta_path.insert(0, Finder({folder.resolve() for folder in folders}))


class Finder:
    """Finds what the other finders find, but gives a teacher's module our loader."""

    def __init__(self, folders: set[Path]) -> None:
        self.folders = folders

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        """The module's spec, if there is such a module."""
        for finder in sys.meta_path:
            if not isinstance(finder, Finder) and (spec := finder.find_spec(name, path, target)):
                file = Path(spec.origin or "")
                if file.suffix == ".py" and file.parent.resolve() in self.folders:
                    spec.loader = Loader(spec.name, str(file))
                return spec
        return None


class Loader(SourceFileLoader):
    """Loads a teacher's module."""

    def get_code(self, fullname: str) -> CodeType:
        """The module's code with our changes, and with pytest's messages in a module of checks."""
        source = self.get_data(self.path)
        tree = ast.parse(source, self.path)
        tree = ast.fix_missing_locations(Judging(tree).visit(tree))
        if Path(self.path).name.startswith("test_"):
            rewrite_asserts(tree, source, self.path)
        return compile(tree, self.path, "exec", dont_inherit=True)

    def exec_module(self, module: ModuleType) -> None:
        """Run the module with the names that our changes use."""
        vars(module).update(
            _judged=judged,
            _selected=_truth.selected,
            all=lambda several: all(answers(several)),
            any=lambda several: any(answers(several)),
        )
        super().exec_module(module)


class Judging(ast.NodeTransformer):
    """Passes asserted values through `_judged`, and chosen results through `_selected`."""

    def __init__(self, module: ast.Module) -> None:
        functions = [one for one in ast.walk(module) if isinstance(one, ast.FunctionDef)]
        self.guards = {name for one in functions for name in conditions.guards(one)}

    def visit_Assert(self, node: ast.Assert) -> ast.Assert:
        """Judge what is asserted."""
        self.generic_visit(node)
        node.test = self.judge(node.test)
        return node

    def judge(self, test: ast.expr) -> ast.expr:
        """The condition with a call around each part that may be more than a yes or a no."""
        if isinstance(test, ast.BoolOp):
            test.values = [self.judge(one) for one in test.values]
        elif not (conditions.is_answer(test) or getattr(test, "target", test) in self.guards):
            return _call("_judged", test)
        return test

    def visit_ListComp(self, node: ast.ListComp | ast.DictComp) -> ast.expr:
        """Mark a choice by outcome, as in `[one for one in results if not one.ok]`."""
        self.generic_visit(node)
        member = node.value if isinstance(node, ast.DictComp) else node.elt
        for test in (test for loop in node.generators for test in loop.ifs):
            for part in ast.walk(test):
                if last_name(part) in conditions.OUTCOME and isinstance(part, ast.Attribute):
                    owner = getattr(part.value, "target", part.value)
                    if ast.unparse(owner) == ast.unparse(member):
                        return _call("_selected", node)
        return node

    visit_DictComp = visit_ListComp


def _call(name: str, argument: ast.expr) -> ast.Call:
    return ast.copy_location(ast.Call(ast.Name(name, ast.Load()), [argument], []), argument)


def judged(value: object) -> object:
    """False for a value that only looks true; else the value, which pytest's message shows."""
    # `assert getattr(module, "name", None)` asks whether there is such a function.
    return value if not value or callable(value) or _truth.is_true(value) else False


def answers(several: Iterable[object]) -> Iterator[object]:
    """The members, with each command's success in place of its result."""
    if isinstance(several, _truth.Selection):
        return iter(several)
    if isinstance(several, dict) and all(map(_truth.is_answer, several.values())):
        several = several.values()
    return (one.ok if isinstance(one, Result) else one for one in several)
