"""A place on a node where the student's agent cannot disturb the instance that the cluster runs.

An agent may use one fixed pid file, or end its program by name. So a sandbox has its own processes,
and its own /run and /tmp with the node's folders but without their files (unshare(1)). It shares
the node's network and disk.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from halab.core.command import Result, quote
from halab.core.errors import LabError
from halab.core.timeouts import WAITS, seconds
from halab.lab.node import Node

#: The folders that a boot empties (file-hierarchy(7)).
VOLATILE = "/run /tmp"
#: The first process of a sandbox. It reaps orphans, and ends by itself if the checker dies.
#: /run/systemd has the journal's socket.
INIT = f"""set -e
for top in {VOLATILE}; do
    cd $top; mount -t tmpfs trial $top
    find . -xdev -type d -print0 | tar -c --null --no-recursion -T - 2> /dev/null | tar -xp -C $top
    if [ $top = /run ]; then mount --no-canonicalize --bind -o ro systemd /run/systemd; fi
done
cd /; echo prepared; exec &> /dev/null; sleep %s & wait $!"""
#: Starts `INIT` in new namespaces, and prints its pid and the first line of its output.
OPEN = """exec 3< <(
    exec setsid unshare --pid --mount-proc --fork --kill-child bash -c %s 2>&1 < /dev/null
)
echo $!; head -n 1 <&3"""
ENTER = "nsenter --target %s --mount --pid=/proc/%s/ns/pid_for_children bash -c %s"
#: Seconds for a command: more than the one action of the agent that it may wait for.
LIMIT = 2 * WAITS["resource"]
#: Seconds after which a forgotten sandbox ends.
LIFETIME = 60 * WAITS["resource"]


@dataclass(frozen=True)
class Sandbox:
    """Runs commands in the namespaces of the process `pid`; without one, on the node itself."""

    node: Node
    pid: str = ""

    def run(self, command: str, *args: object, timeout: float = LIMIT) -> Result:
        """Run a command in the sandbox. It takes the same arguments as `Node.run`."""
        if not self.pid:
            return self.node.run(command, *args, timeout=timeout)
        return self.node.run(ENTER, self.pid, self.pid, quote(command, *args), timeout=timeout)


@contextmanager
def open_sandbox(node: Node) -> Iterator[Sandbox]:
    """Give the block a sandbox, and end whatever has started in it afterwards.

    Raises LabError if the node cannot make one.
    """
    answer = node.check_output(OPEN, quote(INIT, f"{seconds(LIFETIME):.0f}"))
    pid, _, first_line = answer.strip().partition("\n")
    try:
        if first_line != "prepared":
            raise LabError(f"a trial of the agent can be isolated on {node.name}", first_line)
        yield Sandbox(node, pid)
    finally:
        node.run("kill -KILL %s", pid)
