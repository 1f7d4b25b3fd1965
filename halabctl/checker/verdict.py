"""Turn the exception with which a check ends into its verdict and its message.

The class of an error says whose it is (`halab.core.errors`). An error that is not the student's
never counts against the student.
"""

from pathlib import Path
from typing import NamedTuple

import pytest

from halab import our_checks
from halab.cluster.errors import Unobserved
from halab.cluster.redaction import redact_prose
from halab.core.conditions import NoCondition
from halab.core.errors import HalabError, HostKeyRefused, StudentError, Unreachable
from halab.core.plain_values import in_words
from halab.grading.expect import Mismatch, describe
from halab.grading.finding import PlacedCommand
from halab.grading.verdict_parts import Parts, Row
from halab.lab.lab import Lab, get_current_lab
from halabctl.code_folders import PACKAGES


class Overrun(BaseException):
    """A check took too long.

    Not an Exception: a check that catches every Exception must not catch this one.
    """


class Outcome(NamedTuple):
    """How a check has ended."""

    #: "passed", "failed", "skipped", "error" or "warning".
    verdict: str
    #: The share of its points that it has earned, from 0 to 1.
    share: float
    message: str
    #: Where and how the check's own code crashed, if it did.
    crash: str = ""
    #: What has kept a skipped check from observing the cluster.
    obstacle: str = ""


def judge_check(item: pytest.Item, call: pytest.CallInfo) -> Outcome:
    """Return the outcome of a check that has ended, from the exception that it raised."""
    if call.excinfo is None:
        return Outcome("passed", 1, "")
    error = call.excinfo.value
    if isinstance(error, pytest.skip.Exception):
        return Outcome("skipped", 0, str(error.msg))
    if isinstance(error, (Unreachable, HostKeyRefused)) and (faults := _find_network_faults()):
        return Outcome("skipped", 0, f"needs the network of chapter 01: {describe(faults)}")
    if isinstance(error, Unobserved):
        return _skip_unobserved(describe(error), share=0)
    if isinstance(error, Mismatch) and error.unobserved:
        texts = {row.of: row.text for row in error.as_rows}
        observed = (texts[""] or "nothing") if "" in texts else in_words(texts)
        return _skip_unobserved(observed, error.share)
    if isinstance(error, (StudentError, pytest.fail.Exception)):
        return Outcome("failed", getattr(error, "share", 0), str(error))
    if isinstance(error, AssertionError) and _is_raised_by_check(item, call):
        return Outcome("failed", 0, str(error))
    if isinstance(error, HalabError):
        return Outcome("error", 0, f"the lab, not you: {error}")
    if isinstance(error, Overrun):
        return Outcome("error", 0, f"the checker, not you: {error}")
    return _describe_crash(item, call.excinfo)


def _skip_unobserved(obstacle: str, share: float) -> Outcome:
    """Return the outcome of a check that got no answer from a node or a daemon."""
    message = f"could not be checked: {obstacle}"
    return Outcome("skipped", share, message, obstacle=_make_printable(obstacle))


def make_parts(error: BaseException | None, verdict: str, message: str) -> Parts:
    """Return the fields of a check's message, taken from the error that it raised."""
    if verdict == "skipped" or not isinstance(error, HalabError):
        return Parts(sentence=_make_printable(message))
    if isinstance(error, Mismatch):
        command, place = error.fix or "", ""
        if isinstance(error.fix, PlacedCommand):
            command, place = error.fix.line, error.fix.place
        return Parts(
            sentence=_make_printable(error.sentence),
            expected=_make_printable(error.expected),
            observed=[
                Row(of=_make_printable(row.of), text=_make_printable(row.text))
                for row in error.as_rows
            ],
            right=list(error.right_nodes),
            command=_make_printable(command),
            place=place,
            cause=error.cause,
        )
    fields = Parts(fix=_make_printable(error.fix or ""))
    if verdict == "error":
        fields.sentence = _make_printable(f"the lab, not you: {error.one_line}")
    elif error.seen == "":
        fields.sentence = _make_printable(error.expected)
    else:
        observed = error.seen_in_words
        fields.expected, fields.observed = (
            _make_printable(error.expected),
            [Row(text=_make_printable(observed))],
        )
    return fields


def _make_printable(value: object) -> str:
    """Return a value in words, without passwords, and without bytes that JSON cannot hold."""
    return redact_prose(in_words(value)).encode(errors="backslashreplace").decode()


def _describe_crash(item: pytest.Item, error: pytest.ExceptionInfo[BaseException]) -> Outcome:
    """Return the outcome of an unexpected exception, with the last line of the check that ran."""
    place, is_in_halab = "", False
    for entry in error.traceback:
        path = Path(entry.path)
        if our_checks.get_import_root(path) in (item.path.parent, item.config.rootpath):
            place, is_in_halab = f"{path.name}, line {entry.lineno + 1}", False
        elif any(map(path.is_relative_to, PACKAGES)):
            is_in_halab = True
    text = f"{type(error.value).__name__}: {error.value}"
    crash = ""
    # halab raises NoCondition for a mistake in the check. After any other crash in halab, the lab
    # may be at fault, so that a second attempt is worthwhile.
    if place and is_in_halab and not isinstance(error.value, NoCondition):
        text = f"halab crashed in a call from {place}: {text}"
    elif place:
        text = f"a check crashed in {place}: {text}"
        crash = _make_printable(text).splitlines()[0]
    return Outcome("error", 0, f"the checker, not you: {text}", crash)


def _find_network_faults() -> dict[str, str]:
    """Return machine name -> what the student has done that may make a node unreachable.

    That is a fault of the bridge, a cable, an address, or a node's own interface or sshd.
    """
    try:
        lab = get_current_lab()
        running = [node for node in lab if node.state == "running"]
        faults = {}
        for node in running:
            if lab.engine.runs(node.identity, "sshd") is False:
                faults[node.name] = "sshd does not run"
        places = {}
        for node in running:
            # A virtual machine whose kernel hangs tells nothing, and that is no missing address.
            if (addresses := node.seen_addresses) is not None:
                places[node.name] = addresses.get(str(node.address))
        for name, place in places.items():
            if not place or not place.up:
                faults[name] = f"its address {place or 'is missing'}"
        return faults | _find_duplicate_addresses(lab) | lab.network.faults(places)
    except HalabError:
        return {}


def _find_duplicate_addresses(lab: Lab) -> dict[str, str]:
    """Return node name -> fault, for each node whose address another machine has too."""
    addresses = {"the host": lab.network.addresses}
    addresses |= {node.name: node.seen_addresses or {} for node in lab}
    faults = {}
    for node in lab:
        for machine, held in addresses.items():
            if machine != node.name and str(node.address) in held:
                faults[node.name] = f"its address {node.address} is on {machine} too"
    return faults


def _is_raised_by_check(item: pytest.Item, call: pytest.CallInfo) -> bool:
    """Tell whether the failed assertion is the check's or its helpers', and not a library's."""
    if call.excinfo is None:
        return False
    folder = our_checks.get_import_root(Path(call.excinfo.traceback[-1].path))
    return folder in (item.path.parent, item.config.rootpath)


def choose_advice(mark: dict, failures: int, hint: str, more: str) -> list[str]:
    """Return the hint, further help from the second failure on, and what to read.

    Each may be empty. `mark` has the arguments of the check's marker. `hint` and `more` are the
    finding's own. If it has a hint (`halab.grading.expect.hinted`), both replace the marker's.
    """
    if not hint:
        hint, more = mark.get("hint", ""), mark.get("more", "")
    texts = hint, more if failures > 1 else "", mark.get("read", "")
    return [_make_printable(_fill_in_values(str(text))) if text else "" for text in texts]


def _fill_in_values(line: str) -> str:
    """Replace $VIP and similar names by the lab's values, because a shell does not know them."""
    for name, value in get_current_lab().settings.names.items():
        line = line.replace(f"${name}", str(value))
    return line
