"""Find the conditions in a teacher's code that cannot fail. No run with the solution shows them."""

import ast
import re
from collections import defaultdict
from collections.abc import Iterator

from halab.core.command import Result
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.checker.slips import Harmless, last_name, own_nodes

#: What an expression gives, as far as its source tells.
RESULT = "the result of a command is always true here; add .ok"
RESULTS = "several results are always true here; write all(one.ok for one in …)"
ANSWERS = "several answers are always true here; put them into all(), a dictionary as its values()"
FUNCTION = "a function is always true; call it"
GENERATOR = "a generator is always true; put it into all() or any()"
PAIR = "a tuple is always true; write `assert condition, message` without parentheses"
#: The usual names of objects whose methods somebody may forget to call.
CLASSES = {"lab": Lab, "node": Node, "stdout": str, "stderr": str}


class Scope:
    """The names of one function. `functions` are the teacher's own, by name."""

    def __init__(self, code: ast.AST, functions: dict[str, list[ast.FunctionDef]]) -> None:
        self.code, self.functions = code, functions
        #: Name -> what may be stored in it. None: unknown. `*x`: a member of x.
        self.values: dict[str, list[ast.expr | None]] = defaultdict(list)
        sources: dict[ast.AST, ast.expr] = {}
        for node in own_nodes(code):
            match node:
                case ast.Assign(targets=[target]) | ast.NamedExpr(target=target):
                    sources[target] = node.value
                case ast.AnnAssign(target=target, value=ast.expr() as value):
                    sources[target] = value
                case ast.withitem(value, ast.Name() as target):
                    sources[target] = value
                case ast.For(target=target) | ast.comprehension(target=target):
                    if isinstance(target, ast.Tuple) and last_name(node.iter) == "items":
                        target = target.elts[-1]
                    sources[target] = ast.Starred(node.iter)
                case ast.Name(id=name, ctx=ast.Store()) | ast.arg(arg=name):
                    self.values[name].append(sources.get(node))

    def kind(self, node: ast.AST | None, depth: int = 0) -> str:
        """One of the sentences above if this expression is always true; else empty."""
        if depth > 8:  # names may refer to each other
            return ""
        depth += 1
        match node:
            case ast.Name(id=name) if name in self.values:
                return _common([self.kind(one, depth) for one in self.values[name]])
            case ast.Lambda():
                return FUNCTION
            case ast.Name() | ast.Attribute() if ast.unparse(node) in self.functions:
                return FUNCTION
            case ast.Attribute(value=owner, attr=name):
                cls = Result if self.kind(owner, depth) == RESULT else CLASSES.get(last_name(owner))
                return FUNCTION if cls and callable(getattr(cls, name, None)) else ""
            case ast.Starred(value=several) | ast.Subscript(several, ast.Constant() | ast.Name()):
                return RESULT if self.kind(several, depth) == RESULTS else ""
            case ast.GeneratorExp():
                return GENERATOR
            case ast.Tuple(elts=[_, *_]):
                return RESULTS if self.several(node.elts, depth) == RESULTS else PAIR
            case ast.List(elts=members):
                return self.several(members, depth)
            case ast.ListComp(elt=member) | ast.SetComp(elt=member) | ast.DictComp(value=member):
                is_filtered = any(loop.ifs for loop in node.generators)
                return "" if is_filtered else self.several([member], depth)
            case ast.Call():
                return self.returned(node, depth)
        return ""

    def several(self, members: list[ast.expr], depth: int) -> str:
        """The kind of a collection with these members."""
        if _common([self.kind(member, depth) for member in members]) == RESULT:
            return RESULTS
        return ANSWERS if members and all(map(is_answer, members)) else ""

    def returned(self, call: ast.Call, depth: int) -> str:
        """The kind of what a call returns."""
        name = ast.unparse(call.func)
        if name in self.functions:
            found = []
            for function in self.functions[name]:
                inner = Scope(function, self.functions)
                if not isinstance(function.body[-1], ast.Return):
                    return ""
                returns = [one for one in own_nodes(function) if isinstance(one, ast.Return)]
                found += [inner.kind(one.value, depth) for one in returns]
            return _common(found)
        match call:
            case ast.Call(ast.Attribute(owner, "run"), [_, *_]):
                made = self.values.get(owner.id, []) if isinstance(owner, ast.Name) else [owner]
                return "" if any(map(is_no_node, made)) else RESULT
            case ast.Call(ast.Attribute(attr="each"), [ask]):
                answer = ask.body if isinstance(ask, ast.Lambda) else ast.Call(ask, [], [])
                return self.several([answer], depth) or ANSWERS
            case ast.Call(ast.Attribute(owner, "values" | "items")):
                return self.kind(owner, depth)
        return ""

    def conditions(self) -> Iterator[ast.expr]:
        """The expressions whose truth Python itself tests."""
        for node in own_nodes(self.code):
            match node:
                case ast.Assert(test=test) | ast.If(test=test) | ast.IfExp(test=test):
                    yield from test.values if isinstance(test, ast.BoolOp) else [test]
                case ast.While(test=test) | ast.UnaryOp(ast.Not(), test):
                    yield test
                case ast.BoolOp(values=values):
                    yield from values[:-1]
                case ast.comprehension(ifs=tests):
                    yield from tests
                case ast.Call(ast.Name("bool"), [test]):
                    yield test
                case ast.Call(ast.Name("all" | "any"), [ast.GeneratorExp() as members]):
                    yield members.elt
                case ast.Call(ast.Name("all" | "any"), [members]) if last_name(members) == "each":
                    yield members  # a dictionary gives its keys
                case ast.Call(ast.Name("all" | "any"), [members]):
                    yield ast.copy_location(ast.Starred(members), members)

    def slips(self) -> Iterator[tuple[int, str]]:
        """Each line with a condition that decides nothing, and what is wrong with it."""
        tests = list(self.conditions())
        parts = [node for test in tests for node in ast.walk(test)]
        # As in `if result and result.ok`: the real condition follows.
        read = {last_name(node.value) for node in parts if isinstance(node, ast.Attribute)}
        code = list(own_nodes(self.code))
        # As in `assert answers and all(answers)`: the test is whether there are any.
        looked_into = {
            last_name(part)
            for node in code
            if isinstance(node, ast.Call | ast.For | ast.comprehension)
            for part in ast.walk(getattr(node, "iter", node))
        }
        for test in tests:
            slip, name = self.kind(test), test.id if isinstance(test, ast.Name) else None
            if slip and not (slip in (RESULTS, ANSWERS) and name in looked_into):
                yield test.lineno, Harmless(slip) if name in read else slip
        can_fail = any(isinstance(node, ast.Assert | ast.Raise) or judges(node) for node in code)
        for node in code:
            if isinstance(node, ast.Expr) and is_verdict(node.value):
                slip = "nothing uses this value; write assert, require or raise before it"
                is_pause = last_name(node.value) == "stays"
                if not is_pause or getattr(self.code, "name", "").startswith("test"):
                    yield node.lineno, Harmless(slip) if can_fail else slip


def is_no_node(made: ast.expr | None) -> bool:
    """Whether a call makes another thing with a method `run`, such as a database's connection."""
    if not isinstance(made, ast.Call):
        return False
    name = last_name(made)
    return name[:1].isupper() or "connect" in name or not re.search("lab|node", ast.unparse(made))


def is_answer(node: ast.expr) -> bool:
    """Whether an expression says yes or no."""
    is_negation = isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not)
    is_ok = isinstance(node, ast.Attribute) and node.attr == "ok"
    return is_negation or is_ok or isinstance(node, ast.Compare)


def is_verdict(node: ast.expr) -> bool:
    """Whether an expression is there only for its value."""
    is_call = isinstance(node, ast.Call)
    return is_answer(node) or (is_call and last_name(node) in ("Finding", "StudentError", "stays"))


def judges(node: ast.AST | None) -> bool:
    """Whether this is a call that raises an error by itself if its condition does not hold."""
    if not isinstance(node, ast.Call):
        return False
    name = last_name(node)
    is_wait = isinstance(node.func, ast.Attribute) and last_name(node.func.value) == "until"
    return is_wait or name.startswith("require") or name in ("eventually", "check", "raises")


def _common(kinds: list[str]) -> str:
    return kinds[0] if len(set(kinds)) == 1 else ""
