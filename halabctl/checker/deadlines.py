"""A check has run out of time on a node. Is that the lab's fault, or the student's?

The class of the error cannot tell: a command or a wait ends in the same way on an overloaded
machine, and on a cluster whose configuration makes an agent hang. So we look at the lab.
"""

import textwrap
from contextlib import suppress
from pathlib import Path

import pytest

from halab.core import answers
from halab.core.errors import DeadlinePassed, HalabError
from halab.core.machine_load import is_overloaded
from halab.core.paths import PACKAGE
from halab.core.timeouts import CHECK_WAITS, seconds
from halab.grading.expect import Mismatch
from halab.lab.lab import Lab
from halab.lab.node import Node

#: In the error of a command that did not end, this follows the node's name (`halab.access.ssh`).
COMMAND = ": `"
#: What waits in this code waits for the lab host or the hypervisor, not for a node.
LABS_CODE = ("host", "lab/engines", "core/command.py", "access/hypervisor.py")


def judged(lab: Lab | None, error: pytest.ExceptionInfo) -> pytest.ExceptionInfo:
    """Return a finding in place of a timeout that is the student's fault; else `error` itself."""
    timeout = error.value
    if lab is None or not isinstance(timeout, DeadlinePassed):
        return error

    def is_student_error() -> bool:
        are_waits_shortened = seconds(1) < CHECK_WAITS
        if is_overloaded() or are_waits_shortened or _waited_for_lab(error):
            return False
        return _is_well(lab)

    try:
        # Record the decision with the answers, because a regrade has no lab to look at.
        if answers.ask(
            is_student_error, bool, "lab is well", answers.recording.check, timeout.expected
        ):
            raise _finding(timeout)  # pytest makes an ExceptionInfo only of what was raised
    except Mismatch:
        return pytest.ExceptionInfo.from_current()
    except answers.NotRecorded:
        pass
    return error


def _waited_for_lab(error: pytest.ExceptionInfo) -> bool:
    if any(entry.name == "wait_for_ssh" for entry in error.traceback):
        return True  # a node that answers now has only booted slowly
    paths = [Path(entry.path) for entry in error.traceback]
    return any(path.is_relative_to(PACKAGE / part) for path in paths for part in LABS_CODE)


def _is_well(lab: Lab) -> bool:
    """Whether the network is whole, and every node runs, is seen and answers at once."""

    def prompt(node: Node) -> bool:
        if node.state != "running" or node.seen_addresses is None:
            return False
        return node.answers and node.run("true", timeout=1).ok  # the first command may connect

    with answers.recording.paused(), suppress(HalabError):
        faults = lab.network.faults(node.name for node in lab)
        return not faults and all(lab.each(prompt).values())
    return False


def _finding(passed: DeadlinePassed) -> Mismatch:
    node, ran, rest = passed.expected.partition(COMMAND)
    if not ran:
        finding = Mismatch.about_value(passed.expected, passed.seen, "crm_mon -1rf")
        return finding.explain(lambda: f"The check waited in vain until {passed.expected}.")
    command, _, ending = rest.rpartition("` ")
    command = textwrap.shorten(command, 80, placeholder=" …")
    finding = Mismatch("the command ends", f"it {ending}", "ps -ef --forest")
    return finding.explain(lambda: f"On {node}, `{command}` hangs, although the node answers.")
