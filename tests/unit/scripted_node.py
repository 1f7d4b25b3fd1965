"""A node that answers from a script: a command, and the output that a real node gave for it.

    node = ScriptedNode({"crm_mon": captured("crm_mon.xml"), "test -e": fails()})

It stands in for any `Shell`. `ScriptedLab` has several of them, for code that asks every node.
"""

from dataclasses import dataclass

from halab.core.capabilities import NodeState
from halab.core.command import Result, quote
from halab.core.settings import load


@dataclass(frozen=True)
class Reply:
    """How a command ends. In a script, a plain text stands for its output and the status 0."""

    stdout: str = ""
    stderr: str = ""
    status: int = 0


def fails(stderr="", status=1, stdout=""):
    return Reply(stdout, stderr, status)


class ScriptedNode:
    """`script` maps a part of a command to its reply; the first part that occurs counts.

    A reply is a text, a `Reply`, or an exception to raise. A list gives its replies in turn, and
    repeats the last one. A command that the script lacks fails the test. `commands` has all that
    ran, and `inputs` what they read.
    """

    state = NodeState.RUNNING
    answers = True

    def __init__(self, script=None, number=1):
        self.script = {
            part: list(reply) if isinstance(reply, list) else [reply]
            for part, reply in (script or {}).items()
        }
        self.identity = load().identity(number)
        self.number, self.name, self.address = number, self.identity.name, self.identity.address
        self.commands, self.inputs = [], []

    def run(self, command, *args, timeout=60, input=None, login=False):
        line = quote(command, *args)
        self.commands.append(line)
        self.inputs.append(input)
        replies = next((self.script[part] for part in self.script if part in line), None)
        assert replies, f"the script of {self.name} has no reply to: {line}"
        reply = replies.pop(0) if len(replies) > 1 else replies[0]
        if isinstance(reply, BaseException):
            raise reply
        reply = Reply(reply) if isinstance(reply, str) else reply
        return Result(self.name, line, reply.status, reply.stdout, reply.stderr)

    def check_output(self, command, *args, **options):
        return self.run(command, *args, **options).check()


class ScriptedLab:
    """A lab with one `ScriptedNode` for each script."""

    def __init__(self, *scripts):
        self.settings = load()
        self.virtual_ip = self.settings.virtual_ip
        self.nodes = tuple(ScriptedNode(script, k) for k, script in enumerate(scripts, 1))
        for node in self.nodes:
            node.lab = self

    def __iter__(self):
        return iter(self.nodes)

    def node(self, which):
        return next(node for node in self.nodes if which in (node.number, node.name))

    __getitem__ = node

    def each(self, action, nodes=None):
        return {node.name: action(node) for node in (self.nodes if nodes is None else nodes)}
