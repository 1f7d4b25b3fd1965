"""From the end of a check to its verdict: the earned share of its points, and the message.

The class of an error says whose it is (`halab.core.errors`). An error that is not the student's
never counts against the student.
"""

from pathlib import Path

import pytest

from halab import our_checks
from halab.cluster.errors import Unobserved
from halab.core.conditions import NoCondition
from halab.core.errors import HalabError, HostKeyRefused, StudentError, Unreachable
from halab.core.plain_values import in_words
from halab.grading.expect import Mismatch, describe
from halab.grading.redaction import from_prose
from halab.grading.report import CRASHED
from halab.grading.verdict_parts import Parts, Row
from halab.lab.lab import Lab, current
from halabctl.code_folders import PACKAGES


class Overrun(BaseException):
    """A check took too long.

    Not an Exception: a check that catches every Exception must not catch this one.
    """


def of(item: pytest.Item, call: pytest.CallInfo) -> tuple[str, float, str]:
    """(verdict, earned share of the points from 0 to 1, message) of a check that has ended."""
    if call.excinfo is None:
        return "passed", 1, ""
    error = call.excinfo.value
    if isinstance(error, pytest.skip.Exception):
        return "skipped", 0, str(error.msg)
    if isinstance(error, (Unreachable, HostKeyRefused)):
        faults = _network_faults()
        if faults:
            return "skipped", 0, f"needs the network of chapter 01: {describe(faults)}"
    if isinstance(error, Unobserved):
        return "skipped", 0, f"could not be checked: {describe(error)}"
    if isinstance(error, Mismatch) and error.unobserved:
        seen = in_words({row.of: row.text for row in error.as_rows}).removeprefix(": ")
        return "skipped", error.share, f"could not be checked: {seen}"
    if isinstance(error, (StudentError, pytest.fail.Exception)):
        return "failed", getattr(error, "share", 0), str(error)
    if isinstance(error, AssertionError) and _from_check(item, call):
        return "failed", 0, str(error)
    if isinstance(error, HalabError):
        return "error", 0, f"the lab, not you: {error}"
    if isinstance(error, Overrun):
        return "error", 0, f"the checker, not you: {error}"
    crash = f"{type(error).__name__}: {error}"
    return "error", 0, f"the checker, not you: {_place(item, call.excinfo)}{crash}"


def parts(error: BaseException | None, word: str, message: str) -> Parts:
    """The fields of a message. They come from the error itself, whatever its texts contain."""
    if word == "skipped" or not isinstance(error, HalabError):
        return Parts(sentence=_shown(message))
    if isinstance(error, Mismatch):
        return Parts(
            sentence=_shown(error.sentence),
            expected=_shown(error.expected),
            observed=[Row(of=_shown(row.of), text=_shown(row.text)) for row in error.as_rows],
            right=list(error.right_nodes),
            command=_shown(error.fix),
        )
    found = Parts(fix=_shown(error.fix))
    if word == "error":
        found.sentence = _shown(f"the lab, not you: {error.one_line}")
    elif error.seen == "":
        found.sentence = _shown(error.expected)
    else:
        seen = error.seen_in_words
        found.expected, found.observed = _shown(error.expected), [Row(text=_shown(seen))]
    return found


def _shown(value: object) -> str:
    """A text without passwords, and without the bytes that JSON cannot hold."""
    return from_prose(str(value)).encode(errors="backslashreplace").decode()


def _place(item: pytest.Item, error: pytest.ExceptionInfo[BaseException]) -> str:
    """Name the last line of a check or of its helpers that ran before a crash; else empty."""
    line, words = "", CRASHED
    for entry in error.traceback:
        path = Path(entry.path)
        if our_checks.top_of(path) in (item.path.parent, item.config.rootpath):
            line, words = f"{path.name}, line {entry.lineno + 1}", CRASHED
        elif any(map(path.is_relative_to, PACKAGES)):  # the lab may be at fault: try again
            words = "halab crashed in a call from"
    if isinstance(error.value, NoCondition):
        words = CRASHED
    return f"{words} {line}: " if line else ""


def _network_faults() -> dict[str, str]:
    """name -> what the student did to the network of the lab, for which a node may be unreachable.

    That is a fault of the bridge, a cable, an address, or a node's own interface or sshd.
    """
    try:
        lab = current()
        running = [node for node in lab if node.state == "running"]
        faults = {}
        for node in running:
            if lab.engine.runs(node.identity, "sshd") is False:
                faults[node.name] = "sshd does not run"
        places = {}
        for node in running:
            # A virtual machine whose kernel hangs tells nothing, and that is no missing address.
            if (seen := node.seen_addresses) is not None:
                places[node.name] = seen.get(str(node.address))
        for name, place in places.items():
            if not place or not place.up:
                faults[name] = f"its address {place or 'is missing'}"
        return faults | _duplicate_addresses(lab) | lab.network.faults(places)
    except HalabError:
        return {}


def _duplicate_addresses(lab: Lab) -> dict[str, str]:
    """The nodes whose address another machine has too: a request may reach the wrong one."""
    addresses = {"the host": lab.network.addresses}
    addresses |= {node.name: node.seen_addresses or {} for node in lab}
    faults = {}
    for node in lab:
        for machine, held in addresses.items():
            if machine != node.name and str(node.address) in held:
                faults[node.name] = f"its address {node.address} is on {machine} too"
    return faults


def _from_check(item: pytest.Item, call: pytest.CallInfo) -> bool:
    """Whether the check or one of its helpers made the assertion: a library's is no finding."""
    if call.excinfo is None:
        return False
    folder = our_checks.top_of(Path(call.excinfo.traceback[-1].path))
    return folder in (item.path.parent, item.config.rootpath)


def help_for(mark: dict, failures: int, hint: str) -> list[str]:
    """A hint, more from the second failure on, and what to read. Each may be empty.

    `hint` is the finding's own, if it has one (`halab.grading.expect.hinted`).
    """
    if hint:
        hint, _, more = hint.partition("\n")
    else:
        hint, more = mark.get("hint", ""), mark.get("more", "")
    texts = hint, more if failures > 1 else "", mark.get("read", "")
    return [_shown(_with_values(str(text))) if text else "" for text in texts]


def _with_values(line: str) -> str:
    """The line with the lab's values for $VIP and similar names, which a shell does not know."""
    for name, value in current().settings.names.items():
        line = line.replace(f"${name}", str(value))
    return line
