"""Find the programs that cells, checks and halab call on the machine and in the lab host.

Two parsers read the source text: one reads shell (`%%host` cells), the other Python. The Python
parser finds calls like `run_here("ip", …)`, `subprocess.run([…])` and `host.run("ip …")`; `CALLS`
lists them. It looks up a name among the assignments of the same function or module, and gives
`UNKNOWN` where it cannot. It does not find programs that a library starts.
"""

import ast
import json
import re
from collections.abc import Iterator
from pathlib import Path

from tests.source import MODULES

ROOT = Path(__file__).parents[1]
UNKNOWN = "?"

# -- shell ----------------------------------------------------------------------------------------

KEYWORDS = set("if then else elif fi do done while until ! { }".split())
#: Words after which the rest of a simple command is not a command.
HEADS = {"for", "case", "select", "function"}
BUILTINS = {
    *(":", "[", ".", "break", "cd", "command", "continue", "echo", "exit", "export", "false"),
    *("kill", "printf", "read", "return", "set", "shift", "test", "trap", "true", "umask", "wait"),
}
#: Programs that run another program, and those of their options that take an argument.
PREFIXES: dict[str, set[str]] = {
    "env": {"-C", "-u"},
    "exec": set(),
    "nsenter": {"-t"},
    "setpriv": {"--pdeathsig"},
    "setsid": set(),
    "sudo": set(),
    "timeout": set(),
    "unshare": set(),
}


def in_shell(text: str) -> set[str]:
    """Return the programs that a shell script calls, UNKNOWN for one that a variable names."""
    commands: list[list[str]] = []
    _read(text, 0, "", commands)
    found: set[str] = set()
    for words in commands:
        found |= in_words(_without_redirections(words))
    return found


def in_words(words: list[str]) -> set[str]:
    """Return the programs that a command calls, given as a list of words."""
    while words and (words[0] in KEYWORDS or re.match(r"\w+=", words[0])):
        words = words[1:]
    if not words or words[0] in HEADS:
        return set()
    first = words[0]
    if re.search(r"\s", first):  # a script for a shell: no program's name has a blank
        return in_shell(first)
    if first in BUILTINS:
        return set()
    if first[:1] in f"$%{UNKNOWN}":
        return {UNKNOWN}
    program = first.rpartition("/")[2]
    found = set() if program == "exec" else {program}
    if program in ("sh", "bash") and words[1:2] == ["-c"]:
        return found | in_shell(words[2])
    if program in ("sh", "bash") and words[1:] == ["-s"]:
        return found | {UNKNOWN}
    if words[:3] == ["ip", "netns", "exec"]:
        return found | in_words(words[4:])
    if program in PREFIXES:
        found |= in_words(_command_of_prefix(words))
    return found


def _command_of_prefix(words: list[str]) -> list[str]:
    """Return the command that a program such as env(1) runs."""
    prefix, rest = words[0], words[1:]
    takes_argument = PREFIXES[prefix.rpartition("/")[2]]
    while rest and (rest[0].startswith("-") or re.match(r"\w+=", rest[0])):
        rest = rest[2:] if rest[0] in takes_argument else rest[1:]
    if prefix == "timeout":  # its first argument is the duration
        return rest[1:]
    return rest


def _without_redirections(words: list[str]) -> list[str]:
    """Leave out redirections, with the names of their files."""
    left: list[str] = []
    for word in words:
        if left and re.fullmatch(r"\d*(<|>|>>|<<-?)", left[-1]):
            left.pop()
        elif not re.match(r"\d*[<>]+[^<>]", word):
            left.append(word)
    return left


def _read(text: str, at: int, end: str, commands: list[list[str]]) -> int:
    """Add the simple commands of `text` from position `at` to `commands`.

    Stops after the character `end`, or at the end of the text. Returns the position after it.
    """
    words: list[str] = []
    word: str | None = None
    heredocs: list[str] = []
    while at < len(text):
        char = text[at]
        if char in " \t\n;|()" or (char == "&" and not (word or "").endswith(">")):
            if word is not None:
                words.append(word)
            word = None
            if char not in " \t" and words:
                commands.append(words)
                words = []
            at += 1
            if char == end:
                return at
            if char == "\n":
                at = _after_heredocs(text, at, heredocs)
        elif char == "#" and word is None:
            at = _find(text, "\n", at)
        elif char == "'":
            closing = _find(text, "'", at + 1)
            word = (word or "") + text[at + 1 : closing]
            at = closing + 1
        elif char == '"':
            at, quoted = _quoted(text, at + 1, commands)
            word = (word or "") + quoted
        elif text.startswith("$((", at):
            at = _find(text, "))", at) + 2
            word = (word or "") + UNKNOWN
        elif text.startswith("$(", at):
            at = _read(text, at + 2, ")", commands)
            word = (word or "") + UNKNOWN
        elif char == "\\":
            word = (word or "") + text[at + 1 : at + 2].strip("\n")
            at += 2
        else:
            heredoc = re.compile(r"<<-?\s*['\"]?(\w+)").match(text, at)
            if heredoc:
                heredocs.append(heredoc[1])
            word = (word or "") + char
            at += 1
    if word is not None:
        words.append(word)
    commands.append(words)
    return at


def _quoted(text: str, at: int, commands: list[list[str]]) -> tuple[int, str]:
    """Read a text in double quotes from position `at`.

    Returns the position after the closing quote, and the text. Adds commands inside `$(…)`.
    """
    word = ""
    while at < len(text) and text[at] != '"':
        if text.startswith("$(", at) and not text.startswith("$((", at):
            at = _read(text, at + 2, ")", commands)
            word += UNKNOWN
        elif text[at] == "\\":
            word += text[at + 1]
            at += 2
        else:
            word += text[at]
            at += 1
    return at + 1, word


def _after_heredocs(text: str, at: int, heredocs: list[str]) -> int:
    """Return the position after the here documents that end with these words."""
    while heredocs:
        closing = re.compile(rf"^\s*{heredocs.pop(0)}$", re.M).search(text, at)
        at = closing.end() if closing else len(text)
    return at


def _find(text: str, what: str, at: int) -> int:
    """Return the position of `what`, or the end of the text."""
    found = text.find(what, at)
    return len(text) if found < 0 else found


# -- Python ---------------------------------------------------------------------------------------

#: Function -> the number of the argument that is the program, or the list of a command's words.
#: Private functions are listed with their module.
CALLS = {
    "subprocess.run": 0,
    "subprocess.Popen": 0,
    "subprocess.call": 0,
    "subprocess.check_call": 0,
    "subprocess.check_output": 0,
    "subprocess.getoutput": 0,
    "asyncio.create_subprocess_exec": 0,
    "asyncio.create_subprocess_shell": 0,
    "os.system": 0,
    "os.popen": 0,
    "os.execv": 1,
    "os.execve": 1,
    "os.execvp": 1,
    "os.execvpe": 1,
    "pexpect.run": 0,
    "pexpect.spawn": 0,
    "run_here": 0,
    "host.run": 0,
    "host.check_output": 0,
    "access.arp.run": 0,
    "host.isolation.cgroups._run": 0,
    "host.daemons.self.spawn": 1,
    "host.daemons.self._until": 1,
    "lab.engines.ssh.run": 0,
    "host.broker.fence_daemon.self._spawn": 1,
    "host.images.machine_disk._run": 0,
    "host.supervisor._run": 0,
    "host.supervisor._answers": 0,
}
#: Functions that return the words of a command.
RETURNS = {"command_inside", "observer", "program"}


class Calls(ast.NodeVisitor):
    """Collect the programs that one module calls, in `found`: function -> programs."""

    def __init__(self, name: str, tree: ast.Module) -> None:
        self.name, self.found = name, dict[str, set[str]]()
        self.scopes: list[ast.AST] = [tree]
        self.visit(tree)

    def visit_FunctionDef(self, function: ast.FunctionDef) -> None:
        self._visit_scope(function)

    def visit_AsyncFunctionDef(self, function: ast.AsyncFunctionDef) -> None:
        self._visit_scope(function)

    def visit_ImportFrom(self, statement: ast.ImportFrom) -> None:
        # CALLS would not recognise the bare name of a function.
        if statement.module in ("subprocess", "pexpect"):
            self._add([UNKNOWN])

    def visit_Return(self, statement: ast.Return) -> None:
        function = getattr(self.scopes[-1], "name", "")
        if function in RETURNS and isinstance(statement.value, ast.List):
            self._add(self._words(statement.value))
        self.generic_visit(statement)

    def visit_Call(self, call: ast.Call) -> None:
        name = f"{self.name}.{ast.unparse(call.func)}"
        for known, first in CALLS.items():
            if name.endswith(f".{known}") or name == known:
                words: list[str] = []
                for argument in call.args[first:]:
                    words += self._words(argument)
                self._add(words or [UNKNOWN])
        self.generic_visit(call)

    def _visit_scope(self, function: ast.AST) -> None:
        self.scopes.append(function)
        self.generic_visit(function)
        self.scopes.pop()

    def _add(self, words: list[str]) -> None:
        """Add the programs of a command to those of the function around the call."""
        function = getattr(self.scopes[-1], "name", "")
        name = f"{self.name}.{function}" if function else self.name
        self.found.setdefault(name, set()).update(in_words(words))

    def _words(self, value: ast.expr) -> list[str]:
        """Return a command's words from an expression, UNKNOWN for a part that is not readable."""
        match value:
            case ast.Constant(value=str(text)):
                return [text]
            case ast.List() | ast.Tuple():
                return [word for element in value.elts for word in self._words(element)]
            case ast.Starred():
                return self._words(value.value)
            case ast.JoinedStr():
                return ["".join(part for piece in value.values for part in self._words(piece))]
            case ast.FormattedValue():
                return [" ".join(self._words(value.value))]
            case ast.BinOp(op=ast.Mod()):
                return self._words(value.left)
            case ast.BinOp(op=ast.Add(), left=ast.Constant() | ast.Name()):
                return ["".join(self._words(value.left) + self._words(value.right))]
            case ast.Call(func=ast.Name(id="quote") | ast.Attribute(attr="quote")):
                return self._words(value.args[0])
            case ast.Call(func=ast.Name(id="python")):
                return ["python"]
            case ast.Attribute() if ast.unparse(value) == "sys.executable":
                return ["python"]
            case ast.Name():
                return self._assigned(value.id)
        return [UNKNOWN]

    def _assigned(self, name: str) -> list[str]:
        """Return all words that the innermost scope assigns to a name, in order."""
        for scope in reversed(self.scopes):
            words: list[str] = []
            for target, value in _assignments(scope):
                if ast.unparse(target).partition("[")[0] == name:
                    words += [UNKNOWN] if _mentions(value, name) else self._words(value)
            if words:
                return words
        return [UNKNOWN]


def _assignments(scope: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Yield (target, value) of each assignment in a scope; `a, b = c, d` is two."""
    for node in ast.walk(scope):
        if not isinstance(node, ast.Assign | ast.AnnAssign | ast.AugAssign) or node.value is None:
            continue
        for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
            if isinstance(target, ast.Tuple) and isinstance(node.value, ast.Tuple):
                yield from zip(target.elts, node.value.elts, strict=True)
            else:
                yield target, node.value


def _mentions(value: ast.expr, name: str) -> bool:
    """Report whether an expression uses a name."""
    return any(isinstance(node, ast.Name) and node.id == name for node in ast.walk(value))


# -- both -----------------------------------------------------------------------------------------


def cells() -> Iterator[tuple[str, str]]:
    """Yield (where, text) of each code cell of the chapters."""
    for path in sorted((ROOT / "notebooks").glob("*.ipynb")):
        for number, cell in enumerate(json.loads(path.read_text())["cells"]):
            if cell["cell_type"] == "code":
                yield f"{path.stem} cell {number}", "".join(cell["source"])


#: A program that runs on the nodes, and so calls nothing on the machine.
ON_NODES = ROOT / "checks" / "common" / "at_boot.py"


def called() -> dict[str, set[str]]:
    """Return where -> the programs called there, UNKNOWN included, of cells, checks and halab."""
    found: dict[str, set[str]] = {}
    for where, text in cells():
        magic, _, script = text.partition("\n")
        if magic.split()[:1] == ["%%host"]:
            found[where] = in_shell(script)
        elif not magic.startswith("%%"):
            python = "\n".join(line for line in text.splitlines() if not line.startswith("%"))
            found[where] = set().union(*Calls(where, ast.parse(python)).found.values())
    for path in sorted([*MODULES, *(ROOT / "checks").rglob("*.py")]):
        if path == ON_NODES:
            continue
        name = ".".join(path.relative_to(ROOT).with_suffix("").parts[1:])
        found |= Calls(name, ast.parse(path.read_text())).found
    return {where: programs for where, programs in found.items() if programs}
