"""A user's own command as the client of a drill. It runs on a node, where their packages are."""

import re
import time
from ipaddress import IPv4Address

from halab.cluster import redaction
from halab.core.errors import HalabError, StudentError, UsageError
from halab.drills.target import Reply
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Seconds after which halab ends a command, and counts it as unanswered.
TIMEOUT = 5
#: What timeout(1) returns if it has ended its command.
TIMED_OUT = (124, 137)
#: Runs a command with the counter in $N, and in root's own environment.
RUN = f"N=%s timeout --kill-after=1 {TIMEOUT} bash -c %s </dev/null"
#: Seconds after which halab stops looking for further lost writes, once it has found one. Many
#: commands only give up on a missing write after a timeout, so counting them all could take hours.
COUNTING_TIME = 60
#: Reads numbers, and prints those for which a command fails three times. If its time is up before
#: the last number, it prints "unchecked".
LIST_MISSING = f"""while read -r number; do
    if test -n "$has_loss" && test $SECONDS -ge %s; then echo unchecked; cat >/dev/null; break; fi
    for try in 1 2 3; do
        N=$number timeout --kill-after=1 {TIMEOUT} bash -c %s </dev/null &>/dev/null && continue 2
    done
    echo $number
    has_loss=yes
done"""

_last_number = 0


def take_number() -> int:
    """Return the number for the next write, which the user's command gets in $N.

    The numbers follow the clock in tenths of a second, so that they differ from those of an earlier
    drill. Otherwise `verify` could find an old write, and miss that the new one is lost. They stay
    small enough for a 32-bit column of a database.
    """
    global _last_number
    _last_number = max(_last_number + 1, int(time.time() * 10) % 2_000_000_000)
    return _last_number


class CommandClient:
    """Runs `command` with a new number in $N for each request, and `verify` for each success.

    Attributes:
        acknowledged: the numbers with which `command` has succeeded.
        has_unchecked_writes: the last search for lost writes has found some, and ended early.
    """

    def __init__(self, lab: Lab, address: IPv4Address, command: str, verify: str = "") -> None:
        self._command, self._verify = command, verify
        self.node = _choose_bystander(lab, address)
        self.acknowledged: list[int] = []
        self.has_unchecked_writes = False

    def ask(self, timeout: float = TIMEOUT) -> Reply:
        """Run the command once. It has its own time limit, whatever `timeout` says."""
        number = take_number()
        try:
            result = self.node.run(RUN, number, self._command, timeout=TIMEOUT + 5, login=True)
        except HalabError:  # its text quotes the command, which may contain a password
            return Reply(f"no answer from {self.node.name}, where it runs", is_answer=False)
        if result.ok:
            self.acknowledged.append(number)
            return Reply()
        if result.status in TIMED_OUT:
            return Reply(f"no answer within {TIMEOUT} s", is_answer=False)
        lines = (result.stderr.strip() or result.stdout.strip()).splitlines()
        words = f" ({self._hide_command(lines[-1])})" if lines else ""
        return Reply(f"exit status {result.status}{words}")

    def find_lost_writes(self) -> list[int]:
        """Return the acknowledged numbers that `verify` does not find. Raises StudentError."""
        return self._list_missing(self.acknowledged) if self._verify else []

    def require_working_verify(self) -> None:
        """Raise UsageError unless `verify` tells the last write from one that was never made."""
        if not self._verify:
            return
        written, unwritten = self.acknowledged[-1], take_number()
        missing = self._list_missing([written, unwritten])
        fix = "let it exit with 0 only if it finds the write whose number is in $N"
        if written in missing:
            raise UsageError("the command of `--verify` misses a write even now", fix=fix)
        if unwritten not in missing:
            raise UsageError("the command of `--verify` also finds what nobody wrote", fix=fix)

    def _list_missing(self, numbers: list[int]) -> list[int]:
        lines = "".join(f"{number}\n" for number in numbers).encode()
        timeout = 2 * COUNTING_TIME + TIMEOUT * len(numbers)  # each run may take its full time
        try:
            result = self.node.run(
                LIST_MISSING, COUNTING_TIME, self._verify, input=lines, timeout=timeout, login=True
            )
        except HalabError:
            result = None
        if result is None or not result.ok:
            raise StudentError(f"the command of `--verify` did not finish on {self.node.name}")
        self.has_unchecked_writes = "unchecked" in result.stdout.split()
        return [int(word) for word in result.stdout.split() if word.isdigit()]

    def _hide_command(self, line: str) -> str:
        """Return a line of output without the command's words, of which any may be a password."""
        words = re.findall(r"""[^\s'"=:@/;|&()<>]{4,}""", self._command)
        words += re.findall(r"(?<!\S)-\w([^\s'\"]{3,})", self._command)  # as in mysql's -pSECRET
        for word in sorted(words, key=len, reverse=True):
            line = line.replace(word, "…")
        return redaction.redact_line(re.sub(r"\d{6,}", "N", line))[:200]


def _choose_bystander(lab: Lab, address: IPv4Address) -> Node:
    """Return the last running node that does not hold the address, since faults hit the holder."""
    holder = lab.holder(address)
    for node in reversed(lab.nodes):
        if node.name != holder and node.state == "running":
            return node
    raise UsageError("the client's command needs a second node", fix="switch another node on")
