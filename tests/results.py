"""The good results of `make mutants` and `make incidents`.

A result names the commit on which it ran (`commit`), the commit on which its last sweep began
(`sweep`), and a digest of the code that decides it (`code`). It counts until that code changes.
"""

import ast
import hashlib
import json
import re
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from threading import Lock

from halab.core.files import write_text
from tools import inputs

#: A line with a string inside an f-string's braces. Each version of Python quotes it differently.
NESTED_QUOTES = re.compile(r"""\bf['"].*\{[^{}\n]*['"].*""")
_writing = Lock()


def digest(code, data=()):
    """Return a digest of pieces of Python code and of other texts, each in any order."""
    pieces = {NESTED_QUOTES.sub(_one_kind_of_quotes, piece) for piece in code}
    return hashlib.sha256("\n".join(sorted({*pieces, *data})).encode()).hexdigest()[:12]


def _one_kind_of_quotes(line):
    return re.sub(r"""(\\?['"])+""", '"', line[0])


@cache
def functions_in(path, *, sentences=True):
    """Return name -> code of a file's functions, without docstrings and perhaps sentences."""
    found = {}
    for function in ast.parse(path.read_bytes()).body:
        if isinstance(function, ast.FunctionDef):
            if ast.get_docstring(function):
                del function.body[0]
            for node in ast.walk(function):
                if not sentences and isinstance(node, ast.Constant) and " " in str(node.value):
                    node.value = ""
            found[function.name] = ast.unparse(function)
    return found


@dataclass(frozen=True)
class Results:
    """A file of results: name -> result."""

    path: Path

    def load(self):
        return json.loads(self.path.read_text()) if self.path.exists() else {}

    def stale(self, codes):
        """Return the names that have no result with their code; `codes` maps names to digests."""
        kept = self.load()
        return [name for name, code in codes.items() if kept.get(name, {}).get("code") != code]

    def begin_sweep(self, names):
        """Drop these results, so that an interrupted sweep can go on."""
        self._write(self.load() | {name: {"sweep": inputs.commit()} for name in names})

    def save(self, name, code, commit, **measured):
        """Keep a good result. The labs of one command may do so at the same time."""
        with _writing:
            kept = self.load()
            sweep = kept.get(name, {}).get("sweep", "")
            self._write(kept | {name: {"sweep": sweep, "commit": commit, "code": code, **measured}})

    def history(self, names):
        """Say on which commits the sweep of these names ran, and what was tried since."""
        kept, swept, since = self.load(), set(), {}
        for name in names:
            one = kept.get(name, {})
            if "code" not in one:
                continue
            if one["commit"] == one["sweep"]:
                swept.add(one["sweep"])
            else:
                since.setdefault(one["commit"], []).append(name)
        parts = [f"swept on {', '.join(sorted(swept))}"] if swept else []
        parts += [f"{len(tried)} retried on {commit}" for commit, tried in sorted(since.items())]
        return "; ".join(parts)

    def _write(self, found):
        """Write one line for each result, so that git can merge the results of two branches."""
        lines = [f"{json.dumps(name)}: {json.dumps(found[name])}" for name in sorted(found)]
        self.path.parent.mkdir(exist_ok=True)
        write_text(self.path, "{\n" + ",\n".join(lines) + "\n}\n")
