"""Decide whether a timeout in a check is the lab's fault or the student's.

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

#: A timeout in these parts of `halab/` concerns the lab host or the hypervisor, and no node.
LAB_MODULES = ("host", "lab/engines", "core/command.py", "access/hypervisor.py")


def assign_blame(lab: Lab | None, error: pytest.ExceptionInfo) -> pytest.ExceptionInfo:
    """Return a finding in place of a timeout that is the student's fault; else `error` itself.

    A finding (`Mismatch`) makes the check fail. Any other timeout remains an error of the lab,
    which does not count against the student.
    """
    timeout = error.value
    if lab is None or not isinstance(timeout, DeadlinePassed):
        return error

    def is_student_error() -> bool:
        # `seconds(1)` is the factor by which this process multiplies every wait. In the checker,
        # that is normally `CHECK_WAITS`. A smaller one means that somebody has lowered
        # HALAB_TIMEOUT_SCALE, and then even a correct cluster may be too slow.
        are_waits_shortened = seconds(1) < CHECK_WAITS
        if is_overloaded() or are_waits_shortened or _waited_for_lab(error):
            return False
        return _is_lab_healthy(lab)

    try:
        # A regrade has no lab to look at. So `answers.ask` calls `is_student_error` and records the
        # bool, or in a regrade returns the recorded one. Its last three arguments are the key of
        # that record: a fixed label, the id of the running check, and what the check waited for.
        if answers.ask(
            is_student_error, bool, "lab is well", answers.recording.check, timeout.expected
        ):
            raise _make_finding(timeout)  # pytest makes an ExceptionInfo only of what was raised
    except Mismatch:
        return pytest.ExceptionInfo.from_current()
    except answers.NotRecorded:
        pass  # a regrade has met a timeout that the first grading had not, so we blame no student
    return error


def _waited_for_lab(error: pytest.ExceptionInfo) -> bool:
    """Tell whether the timeout happened in a wait for the lab host, the hypervisor or a boot."""
    if any(entry.name == "wait_for_ssh" for entry in error.traceback):
        return True  # even if the node is reachable by now, it has only booted slowly
    paths = [Path(entry.path) for entry in error.traceback]
    return any(path.is_relative_to(PACKAGE / part) for path in paths for part in LAB_MODULES)


def _is_lab_healthy(lab: Lab) -> bool:
    """Tell whether the network is intact, and every node runs and responds over SSH at once.

    Each node's addresses must also be visible from outside. An error during these tests means no.
    They are not the check's own questions, so they stay out of the recording for a regrade.
    """

    def responds_at_once(node: Node) -> bool:
        if node.state != "running" or node.seen_addresses is None:
            return False
        # `node.answers` tries SSH, and has time to connect. A second command must then be quick.
        return node.answers and node.run("true", timeout=1).ok

    with answers.recording.paused(), suppress(HalabError):
        faults = lab.network.faults(node.name for node in lab)
        return not faults and all(lab.each(responds_at_once).values())
    return False


def _make_finding(timeout: DeadlinePassed) -> Mismatch:
    """Return the finding for a wait that was in vain, or for a command that did not end."""
    if not timeout.command:
        finding = Mismatch.about_value(timeout.expected, timeout.seen, "crm_mon -1rf")
        return finding.explain(lambda: f"The check waited in vain until {timeout.expected}.")
    node, line, limit = timeout.command
    command = textwrap.shorten(line, 80, placeholder=" …")
    finding = Mismatch("the command ends", f"it did not end within {limit:g} s", "ps -ef --forest")
    return finding.explain(lambda: f"On {node}, `{command}` hangs, although the node answers.")
