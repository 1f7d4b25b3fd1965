"""Each public function and class of a release is still found under its name."""

import ast
import io
import subprocess
import tarfile
from importlib import import_module

import pytest

from halab.core.paths import ROOT
from tools.inputs import GIT

#: halab 0.1 promised only what its course used; see `test_moved_names`.
RELEASES = ["e6bc82b", "797b6cf", "3b76499", "b62ba21", "26c1355c"]


def public_modules(commit):
    """Yield the name and the source of each public module of `halab/` at a commit."""
    git = [*GIT, "-C", ROOT, "archive", commit, "halab"]
    done = subprocess.run(git, capture_output=True, check=False)
    if done.returncode:
        pytest.skip(f"this clone lacks commit {commit}; `git fetch --unshallow` gets it")
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        for file in archive:
            name = file.name.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
            if file.name.endswith(".py") and "._" not in name:
                yield name, archive.extractfile(file).read()


@pytest.mark.lengthy
@pytest.mark.parametrize("commit", RELEASES)
def test_no_function_or_class_has_gone(commit):
    found = {}
    for module, source in public_modules(commit):
        for one in ast.parse(source).body:
            if isinstance(one, ast.FunctionDef | ast.ClassDef) and not one.name.startswith("_"):
                found[f"{module}.{one.name}"] = hasattr(import_module(module), one.name)
    assert found
    assert [name for name, there in found.items() if not there] == []


def test_advice_keeps_its_labels(monkeypatch):
    verdict = import_module("halab.grading.verdict")
    monkeypatch.setattr(verdict, "_with_values", str)
    mark = {"hint": "look", "more": "mend", "read": "motd(5)"}
    assert verdict.advice(mark, 1) == ["hint: look", "read: motd(5)"]
    assert verdict.advice(mark, 2, hint="see\ntry") == ["hint: see", "do: try", "read: motd(5)"]
