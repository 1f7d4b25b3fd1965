"""The pytest plugin that makes a teacher's `assert` look at each node's result, as `require` does.

To Python, `{"pacemaker01": False}` is true. So is `all()` of it, which looks only at the keys. So
we rewrite a teacher's modules on import, and apply `halab.core.conditions` to such values.
"""

import ast
import re
import sys
from collections.abc import Iterable
from importlib.machinery import ModuleSpec, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any

import pytest
from _pytest.assertion.rewrite import rewrite_asserts

from halab import our_checks
from halab.core.conditions import SelectedDict, SelectedList, is_answer, is_true

#: The teacher's files that this process has imported.
loaded_files: list[Path] = []


def pytest_configure(config: pytest.Config) -> None:
    """Take over the import of the modules in the teacher's folders."""
    folders = {file.parent for file in map(Path, config.args) if not our_checks.is_ours(file)}
    if folders:
        sys.meta_path.insert(0, Finder({folder.resolve() for folder in folders}))


class Finder:
    """Finds what the other finders find, but gives a teacher's module our loader."""

    def __init__(self, folders: set[Path]) -> None:
        self.folders = folders

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        """Return the module's spec, if there is such a module."""
        for finder in sys.meta_path:
            if not isinstance(finder, Finder) and (spec := finder.find_spec(name, path, target)):
                file = Path(spec.origin or "")
                if file.suffix == ".py" and file.parent.resolve() in self.folders:
                    spec.loader = Loader(spec.name, str(file))
                return spec
        return None


class Loader(SourceFileLoader):
    """Loads a teacher's module, after `Judging` has rewritten it."""

    def get_code(self, fullname: str) -> CodeType:
        """Compile the module with our changes, and checks with pytest's messages too."""
        loaded_files.append(Path(self.path))
        source = self.get_data(self.path)
        tree = ast.fix_missing_locations(Judging().visit(ast.parse(source, self.path)))
        if Path(self.path).name.startswith("test_"):
            rewrite_asserts(tree, source, self.path)
        return compile(tree, self.path, "exec", dont_inherit=True)

    def exec_module(self, module: ModuleType) -> None:
        """Run the module with the names that our changes use."""
        vars(module).update(_judged=judge_value, _answers=unpack_answers)
        vars(module).update(_ListComp=SelectedList, _DictComp=SelectedDict)
        super().exec_module(module)


class Judging(ast.NodeTransformer):
    """Rewrites a module's syntax tree: wraps each value that may hold several answers in a call."""

    def visit_Assert(self, node: ast.Assert) -> ast.Assert:
        """Turn `assert x` into `assert _judged(x)`."""
        self.generic_visit(node)
        node.test = _wrap_condition(node.test)
        return node

    def visit_Call(self, node: ast.Call) -> ast.Call:
        """Turn `all(x)` into `all(_answers(x))`, and `any(x)` likewise."""
        self.generic_visit(node)
        if ast.unparse(node.func) in ("all", "any"):
            node.args = [_make_call("_answers", argument) for argument in node.args]
        return node

    def visit_ListComp(self, node: ast.ListComp | ast.DictComp) -> ast.expr:
        """Mark a comprehension that selects results by their outcome.

        An example is `[result for result in results if not result.ok]`. Its members are false, but
        the teacher means "are there any?", so it becomes a `SelectedList` or a `SelectedDict`.
        """
        element = (node.value or node.key) if isinstance(node, ast.DictComp) else node.elt
        name = re.escape(ast.unparse(element))
        # `result.ok`, `(result := …).stdout` and the like, or a plain `not result`.
        tests_outcome = rf"(?m)\b{name}( := .*\))?\.(ok|status|stdout|stderr)\b|^not {name}$"
        filters = "\n".join(ast.unparse(test) for loop in node.generators for test in loop.ifs)
        self.generic_visit(node)
        if re.search(tests_outcome, filters):
            return _make_call(f"_{type(node).__name__}", node)
        return node

    visit_DictComp = visit_ListComp


def _wrap_condition(test: ast.expr) -> ast.expr:
    """Wrap the condition of an `assert`, or each operand of its `and` and `or`, in `_judged`."""
    if isinstance(test, ast.BoolOp):
        test.values = [_wrap_condition(operand) for operand in test.values]
    # pytest explains a comparison only if it sees it. `getattr` asks whether a function exists.
    is_plain = isinstance(test, ast.BoolOp | ast.Compare | ast.UnaryOp)
    return (
        test
        if is_plain or ast.unparse(test).startswith("getattr(")
        else _make_call("_judged", test)
    )


def _make_call(name: str, argument: ast.expr) -> ast.Call:
    """Return the syntax tree of `name(argument)`."""
    return ast.copy_location(ast.Call(ast.Name(name, ast.Load()), [argument], []), argument)


def judge_value(value: object) -> object:
    """Return False for a value that only looks true; else the value, for pytest's message."""
    return value if not value or is_true(value) else False


def unpack_answers(collection: Iterable[object]) -> Iterable[object]:
    """Return what `all` and `any` should look at, such as a dictionary's values, not its keys."""
    if isinstance(collection, SelectedList | SelectedDict):
        return [True] * len(collection)
    if isinstance(collection, dict) and all(map(is_answer, collection.values())):
        return collection.values()
    return collection
