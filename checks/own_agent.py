"""Try the student's agent of chapter 10 on a node, at a free port.

ocf-tester believes the agent's own monitor. So we also look at the port ourselves.
"""

import re
from contextlib import suppress
from typing import NamedTuple

from halab.core.errors import DeadlinePassed
from halab.core.timeouts import WAITS, eventually, seconds
from halab.lab.node import Node

AGENT = "/usr/lib/ocf/resource.d/course/Downloads"
PORT = 8099
#: The wait for one action. ocf-tester runs about `ACTIONS` of them, and has no limit as a whole.
WAIT, ACTIONS = "resource", 30
#: Prints ocf-tester's output and its trace, which has a line before each action. Ends the tester
#: when no line comes for so many seconds. Arguments: the port, the agent, the seconds.
TESTER = """cd /
exec 3< <(exec setsid sh -x "$(command -v ocf-tester)" -n halab-test -o port=%s %s 2>&1 </dev/null)
tester=$!
while :; do read -r -t %s line <&3 || { status=$?; break; }; echo "$line"; done
if [ $status -gt 128 ]; then kill -KILL -- -$tester; echo 'halab: silence'; fi"""
#: Runs one action as ocf-tester does. Arguments: the port, the seconds, the agent, the action.
ACTION = (
    "cd /; OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=halab-test OCF_RESKEY_port=%s "
    "OCF_RESKEY_CRM_meta_timeout=20000 timeout --kill-after 1 %s %s %s < /dev/null &> /dev/null"
)


class Flaw(NamedTuple):
    """What we saw, and a hint where the check's own hint would not help."""

    seen: str
    hint: str = ""


LEAVES_PROGRAM = Flaw(
    "stop reports success, and leaves the program running",
    "ocf-tester believes your monitor, so look at `ss -ltnp` after a stop\n"
    "compare the process that listens with the process that your stop ends",
)
IGNORES_PORT = Flaw(
    f"after a start with port={PORT}, nothing listens at that port",
    "the program must listen at the port that the parameter names\n"
    "the agent gets the parameter in the variable OCF_RESKEY_port",
)


def flaw(node: Node) -> Flaw | None:
    """The first flaw of the agent on this node. Leaves no program at the port."""
    if not node.run("test -x %s", AGENT).ok:
        return Flaw(f"{AGENT} is missing, or not executable")
    try:
        return _tested(node) or _observed(node)
    finally:
        node.run(f"fuser --kill {PORT}/tcp")


def complaint(output: str) -> Flaw | None:
    """The first complaint in the output of `TESTER`."""
    lines = output.splitlines()
    if any(line.endswith(" passed all tests") for line in lines):
        return None
    for line in lines:
        if line.startswith("* ") and "(optional)" not in line:
            return Flaw(line.removeprefix("* "))
    actions = re.findall(r"(?m)^\++ action=(\S+)", output)
    if actions and lines[-1] == "halab: silence":
        return Flaw(
            f"ocf-tester waits in vain for the end of the action {actions[-1]}",
            "ocf-tester waits until the action has ended, and until no program has its output "
            "open\nrun that action by hand with `| cat` after it, and look at `ps -ef` meanwhile",
        )
    said = [line for line in lines if not line.startswith("+")]
    return Flaw(f"ocf-tester ended with: {said[-1] if said else 'no output'}")


def _tested(node: Node) -> Flaw | None:
    limit = f"{seconds(WAIT):g}"
    return complaint(node.run(TESTER, PORT, AGENT, limit, timeout=ACTIONS * WAITS[WAIT]).stdout)


def _observed(node: Node) -> Flaw | None:
    """Compare the port with what the agent has reported. ocf-tester has stopped the agent."""
    if not _port_becomes(node, used=False):
        return LEAVES_PROGRAM
    _act(node, "start")
    listened = _port_becomes(node, used=True)
    _act(node, "stop")
    if not listened:
        return IGNORES_PORT
    return None if _port_becomes(node, used=False) else LEAVES_PROGRAM


def _act(node: Node, action: str) -> None:
    node.run(ACTION, PORT, f"{seconds(WAIT):g}", AGENT, action, timeout=2 * WAITS[WAIT])


def _port_becomes(node: Node, *, used: bool) -> bool:
    with suppress(DeadlinePassed):
        eventually(
            lambda: node.check_output(f"ss -Hltn sport = :{PORT}").strip(),
            lambda sockets: bool(sockets) == used,
            within=WAIT if used else "daemon",
            every=0.2,
        )
        return True
    return False
