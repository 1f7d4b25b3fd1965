"""Try the student's agent of chapter 10 on a node, at a free port.

ocf-tester believes the agent's own monitor. So we also look at the port ourselves.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from halab.cluster import pacemaker
from halab.core.errors import DeadlinePassed, StudentError
from halab.core.timeouts import WAITS, eventually, seconds
from halab.lab.node import Node

from ..common.facts import search_boot_scripts
from .agent_sandbox import VOLATILE, Sandbox, open_sandbox

AGENT = "/usr/lib/ocf/resource.d/course/Downloads"
#: A port that neither the student's resource nor anything else uses.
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
META_DATA = "cd /; OCF_ROOT=/usr/lib/ocf timeout --kill-after 1 %s %s meta-data < /dev/null"
#: An agent that lets systemd run its program needs the node's own processes and /run.
USES_SYSTEMD = re.compile(r"(?m)^[^#\n]*\b(systemctl|systemd-run)\b")
#: Lists the folders that a boot would empty, two levels deep.
FOLDERS = f"find {VOLATILE} -mindepth 1 -maxdepth 2 -path /run/systemd -prune -o -type d -print"
#: Removes a folder, and lets systemd-tmpfiles(8) run as at boot. Succeeds if the folder stays gone.
AS_AFTER_BOOT = """folder=%s; rm -rf --one-file-system "$folder"
systemd-tmpfiles --create --boot --prefix="$folder"; test ! -e "$folder" """


class Flaw(NamedTuple):
    """A mistake of the agent.

    Attributes:
        symptom: what the agent did.
        hint, more: the first and the second hint, where those of the check would not help.
        after_death: the mistake shows only when the program has died.
    """

    symptom: str
    hint: str = ""
    more: str = ""
    after_death: bool = False


LEAVES_PROGRAM = Flaw(
    "stop reports success, and leaves the program running",
    "stop must end the process that listens: compare its id in `ss -ltnp` with the one you stop",
    "after a list of commands in the background, `$!` is the id of a subshell",
)
IGNORES_PORT = Flaw(
    f"after a start with port={PORT}, nothing listens at that port",
    "let start pass the value of the parameter `port` to the program",
    "the agent gets the parameter in the variable OCF_RESKEY_port",
)
NEEDS_TESTER = Flaw(
    "start works in ocf-tester, and fails without it",
    "run start by hand, with only OCF_ROOT, OCF_RESOURCE_INSTANCE and OCF_RESKEY_port",
)
HIDES_PORT = Flaw(
    "its meta-data names no parameter port",
    "declare `port` in the meta-data; `crm ra info ocf:course:Downloads` shows the result",
)
MISSES_DEATH = Flaw(
    "the program is dead, and monitor reports success",
    "let monitor test the program itself: the cluster restarts it only when monitor fails",
    "let monitor look for the process, or ask it for a page",
    after_death=True,
)
STOP_FAILS = Flaw(
    "after the death of the program, stop fails",
    "let stop succeed when the program is gone already, or the cluster fences the node",
    "stop must return 0 whenever nothing of the service is left",
    after_death=True,
)


def find_flaw(node: Node) -> Flaw | None:
    """Return the first flaw of the agent on this node. No program stays at the port."""
    agent_file = node.run("test -x %s && cat %s", AGENT, AGENT)
    if not agent_file.ok:
        return Flaw(
            f"{AGENT} is missing, or not executable", "put the agent on every node, with mode 755"
        )
    if USES_SYSTEMD.search(agent_file.stdout):
        try:
            return _try_agent(Sandbox(node))
        finally:
            _run_action(Sandbox(node), "stop")
            node.run(f"fuser --kill {PORT}/tcp")
    with open_sandbox(node) as box:
        return _try_agent(box, agent_file.stdout)


def _try_agent(box: Sandbox, text: str = "") -> Flaw | None:
    """Return the first flaw that shows in use. With the agent's `text`, also imitate a boot."""
    flaw = _check_meta_data(box) or _run_tester(box) or _check_port(box)
    # A flaw that shows only after the program's death is reported last, if nothing else is wrong.
    if flaw and not flaw.after_death:
        return flaw
    return _check_after_boot(box, text) or flaw


def parse_complaint(output: str) -> Flaw | None:
    """Return the first complaint in the output of `TESTER`; None if the agent has passed."""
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
            "ocf-tester waits until the action has ended, and until no program has its output open",
            "run that action by hand with `| cat` after it, and look at `ps -ef` meanwhile",
        )
    messages = [line for line in lines if not line.startswith("+")]
    return Flaw(f"ocf-tester ended with: {messages[-1] if messages else 'no output'}")


def _check_meta_data(box: Sandbox) -> Flaw | None:
    """Return a flaw of the action meta-data, if it has one.

    ocf-tester is of no help here: it blames the file's mode for any failure, and passes any
    parameter.
    """
    result = box.run(META_DATA, f"{seconds(WAIT):g}", AGENT)
    if not result.ok:
        error = result.stderr.strip().partition("\n")[0] or f"exit status {result.status}"
        hint = "run the agent with the argument `meta-data`, and correct that error"
        if error.startswith("timeout:") and "No such file" in error:  # execve(2), ENOENT
            hint = "the file exists, but the interpreter after `#!` does not: correct line 1"
        return Flaw(f"meta-data fails: {error}", hint)
    with suppress(StudentError):  # ocf-tester complains about broken XML
        described = pacemaker.parse(result.stdout, "resource-agent")
        if described.find(".//parameter[@name='port']") is None:
            return HIDES_PORT
    return None


def _run_tester(box: Sandbox) -> Flaw | None:
    """Run ocf-tester, and return its first complaint."""
    limit = f"{seconds(WAIT):g}"
    flaw = parse_complaint(
        box.run(TESTER, PORT, AGENT, limit, timeout=ACTIONS * WAITS[WAIT]).stdout
    )
    if flaw and flaw.symptom.startswith("rc=") and _outlives_stop(box):
        # The old program has kept the port, so the next one died, and ocf-tester blamed monitor.
        return LEAVES_PROGRAM
    return flaw


def _outlives_stop(box: Sandbox) -> bool:
    """Tell whether ocf-tester has left a program behind because stop does not end it."""
    if not box.run(f"fuser --kill {PORT}/tcp").ok or not _await_port(box, used=False):
        return False
    works = _run_action(box, "start") and _await_port(box, used=True) and _await_good_monitor(box)
    return works and _run_action(box, "stop") and not _await_port(box, used=False)


def _check_port(box: Sandbox) -> Flaw | None:
    """Start, kill and stop the program, and compare the port with what the agent reports.

    ocf-tester has run before, so the agent should be stopped.
    """
    if not _await_port(box, used=False):
        return LEAVES_PROGRAM
    started = _run_action(box, "start")
    if not _await_port(box, used=True):
        return IGNORES_PORT if started else NEEDS_TESTER
    flaw = _check_death(box)
    return flaw if _await_port(box, used=False) else LEAVES_PROGRAM


def _check_after_boot(box: Sandbox, text: str) -> Flaw | None:
    """Return a flaw if the agent needs a folder in /run or /tmp that a boot would not make.

    In the sandbox, we remove each such folder that the agent's source, `text`, names. Then we try a
    start, a monitor and a stop. Without `text`, nothing is tested.
    """
    if not text:
        return None
    removed: list[str] = []
    for folder in box.run(FOLDERS).stdout.splitlines():
        name = re.escape(folder.rpartition("/")[2])
        is_named = re.search(rf"(?m)^[^#\n]*/{name}(?![\w.-])", text)  # not only in a comment
        if not is_named or _is_inside(folder, removed):
            continue
        if not search_boot_scripts(box.node, name) and box.run(AS_AFTER_BOOT, folder).ok:
            removed.append(folder)
    if not removed:
        return None
    works = _run_action(box, "start") and _await_port(box, used=True) and _await_good_monitor(box)
    if works and _run_action(box, "stop") and _await_port(box, used=False):
        return None
    return Flaw(
        f"it works only while {' and '.join(removed)} is there, and nothing makes that at boot",
        "a boot empties /run and /tmp, so let start make the folder, or use `$HA_RSCTMP`",
    )


def _is_inside(folder: str, others: list[str]) -> bool:
    return any(folder.startswith(f"{other}/") for other in others)


def _check_death(box: Sandbox) -> Flaw | None:
    """Kill the program, and return a flaw of the monitor or the stop that the cluster would run.

    This covers every node, whereas the drill with the real resource tries only one.
    """
    killed = set(box.run(f"fuser --kill {PORT}/tcp").stdout.split())

    def is_revived() -> bool:
        """Tell whether a supervisor that the agent has started has brought the program back."""
        return bool(set(box.run(f"fuser {PORT}/tcp").stdout.split()) - killed)

    noticed = _holds_soon(lambda: not _run_action(box, "monitor") or is_revived(), "daemon")
    stopped = _run_action(box, "stop")
    if not noticed:
        return MISSES_DEATH
    return None if stopped else STOP_FAILS


def _run_action(box: Sandbox, action: str) -> bool:
    """Run one action of the agent, and tell whether it has succeeded."""
    return box.run(ACTION, PORT, f"{seconds(WAIT):g}", AGENT, action).ok


def _await_good_monitor(box: Sandbox) -> bool:
    return _holds_soon(lambda: _run_action(box, "monitor"), "daemon")


def _await_port(box: Sandbox, *, used: bool) -> bool:
    """Wait until the port is in use, or free, and tell whether that has happened in time."""

    def is_as_wanted() -> bool:
        return bool(box.node.check_output(f"ss -Hltn sport = :{PORT}").strip()) == used

    return _holds_soon(is_as_wanted, WAIT if used else "daemon")


def _holds_soon(state: Callable[[], bool], within: str) -> bool:
    with suppress(DeadlinePassed):
        return eventually(state, within=within, every=0.2)
    return False
