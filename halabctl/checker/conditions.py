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
CONSTANT = "a constant is always true; write the whole condition, without quotes"
NEVER_NONE = "the result of a command is never None, True or False; use its .ok"
#: What a result says about its command.
OUTCOME = ("ok", "status", "stdout", "stderr")
#: Calls that raise nothing if the student's cluster is wrong.
QUIET = ("run", "node", "print", "sleep")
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
            case ast.NamedExpr(value=value):
                return self.kind(value, depth)
            case ast.Compare(left, [ast.IsNot() | ast.NotEq()], [ast.Constant(None | False)]):
                is_command = isinstance(left, ast.Call) and self.kind(left, depth) == RESULT
                return NEVER_NONE if is_command else ""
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
                return self.several([answer], depth)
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
                case ast.BoolOp(ast.Or(), [*_, ast.Dict() | ast.List() | ast.Constant()]):
                    pass  # a default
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
        guarding = guards(self.code)
        alone = [one.test for one in own_nodes(self.code) if isinstance(one, ast.Assert)]
        for test in self.conditions():
            if (slip := self.kind(test)) and getattr(test, "target", test) not in guarding:
                yield test.lineno, slip
            elif slip == RESULT and test in alone:
                yield test.lineno, Harmless(slip)
        code = list(effective(self.code))
        for node in own_nodes(self.code):
            match node:
                case (
                    ast.Assert(ast.BoolOp(ast.Or(), [*_, last]))
                    | ast.Call(ast.Name("require"), [ast.BoolOp(ast.Or(), [*_, last]), *_])
                    | ast.Assert(last)
                    | ast.Call(ast.Name("require") | ast.Attribute(attr="require"), [last, *_])
                ) if isinstance(last, ast.Constant | ast.JoinedStr):
                    value = getattr(last, "value", "a text")
                    if value and value is not True:
                        yield node.lineno, CONSTANT
        actions = [one.value for one in code if isinstance(one, ast.Expr)]
        can_fail = self.asserts() or any(
            isinstance(one, ast.Call) and last_name(one) not in QUIET and not is_verdict(one)
            for one in actions
        )
        is_check = getattr(self.code, "name", "").startswith("test")
        unused = [one for one in actions if is_verdict(one)]
        for one in unused:
            slip = "nothing uses this value; write assert, require or raise before it"
            if is_check or last_name(one) != "stays":
                yield one.lineno, Harmless(slip) if can_fail else slip
        if is_check and not unused and isinstance(self.code, ast.FunctionDef):
            yield from _without_failure(self.code, code)

    def asserts(self, depth: int = 0) -> bool:
        """Whether this function, or one of the teacher's that it calls, can raise a finding."""
        for node in effective(self.code):
            if isinstance(node, ast.Assert | ast.Raise) or judges(node):
                return True
            if isinstance(node, ast.Call) and depth < 3:
                for function in self.functions.get(ast.unparse(node.func), ()):
                    if Scope(function, self.functions).asserts(depth + 1):
                        return True
        return False


def _without_failure(check: ast.FunctionDef, code: list[ast.AST]) -> Iterator[tuple[int, str]]:
    """The slip of a check that passes whatever the cluster does. `code` is its effective code."""
    for node in code:
        is_call = isinstance(node, ast.Call) and last_name(node) not in QUIET
        if is_call or isinstance(node, ast.Assert | ast.Raise | ast.Return):
            return
    fixtures = [one.arg for one in check.args.args if one.arg != "self"]
    decorators = [ast.unparse(one) for one in check.decorator_list]
    elsewhere = any(re.search("needs|fixture", one) or "check" not in one for one in decorators)
    has_assert = any(
        isinstance(one, ast.Assert) or judges(one)
        for one in ast.walk(check)
        if one not in check.decorator_list
    )
    if not elsewhere and (fixtures == ["lab"] or has_assert):
        slip = (
            f"nothing can make {check.name} fail; let an assert or require run, and not be caught"
        )
        # `run` fails on a node that is down, which may be all that the check asks.
        reaches = not has_assert and any(last_name(one) == "run" for one in code)
        yield check.lineno, Harmless(slip) if reaches else slip


def effective(function: ast.AST) -> Iterator[ast.AST]:
    """The code of a function and of the inner ones that it uses, unless it drops their errors."""
    used = {one.id for one in ast.walk(function) if isinstance(one, ast.Name)}
    waiting: list[ast.AST] = list(getattr(function, "body", ()))
    for node in waiting:
        if isinstance(node, ast.FunctionDef) and node.name not in used and not node.decorator_list:
            continue
        yield node
        dropped = node.body if isinstance(node, ast.Try) and _drops_errors(node) else []
        waiting += [one for one in ast.iter_child_nodes(node) if one not in dropped]


def _drops_errors(attempt: ast.Try) -> bool:
    for handler in attempt.handlers[:1]:
        name = last_name(handler.type) if handler.type else "Exception"
        only_asserts = all(isinstance(one, ast.Assert) for one in attempt.body)
        return name in ("Exception", "BaseException") or (name == "AssertionError" and only_asserts)
    return False


def guards(function: ast.AST) -> set[ast.Name]:
    """The names that only ask whether there is a value, as the first in `assert r and r.ok`.

    Later code looks into that value. A message does not count, nor output that nothing asserts.
    """
    code = list(own_nodes(function))
    aside: set[ast.AST] = set()
    asserted: set[ast.AST] = set()
    for node in code:
        if isinstance(node, ast.Assert):
            aside.update(ast.walk(node.msg) if node.msg else ())
            asserted.update(ast.walk(node.test))
        elif isinstance(node, ast.BoolOp) or judges(node):
            asserted.update(ast.walk(node))
        elif isinstance(node, ast.Return) and isinstance(node.value, ast.Name):
            aside.add(node.value)
        elif isinstance(node, ast.Call) and last_name(node) == "print":
            aside.update(ast.walk(node))
        elif isinstance(node, ast.Attribute) and node.attr in ("stdout", "stderr"):
            aside.update({node.value} - asserted)
    names = [one for one in code if isinstance(one, ast.Name) and one not in aside]
    names.sort(key=lambda one: (one.lineno, one.col_offset))
    found = set()
    previous: dict[str, ast.Name] = {}
    for name in names:
        if name.id in previous and isinstance(name.ctx, ast.Load):
            found.add(previous[name.id])
        previous[name.id] = name
    return found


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
    return (
        is_wait or name.startswith("require") or name in ("eventually", "check", "raises", "fail")
    )


def _common(kinds: list[str]) -> str:
    return kinds[0] if len(set(kinds)) == 1 else ""
