"""Test whether a systemd unit would start at the next boot, by starting a copy of it now.

The copy has a network and folders of its own, so the unit itself goes on undisturbed.
"""

import re
from pathlib import Path

from halab.core.errors import StudentError
from halab.core.shell import Shell

SCRIPT = Path(__file__).with_name("trial_start.sh").read_bytes()
#: Messages that are no errors: of corosync, with or without its time, and of systemd.
HARMLESS = re.compile(r"(.* )?(notice|info|warning|debug|trace) +\[\w+ *\] .*|Start(ing|ed) .*|")
#: What precedes the message itself in a line of corosync.
PREFIX = re.compile(r".*\[\w+ *\] +")
#: The name of the copy's unit, which would mean nothing to a student.
COPY = re.compile(r"halab-trial-\d+\.service(: )?")


def run(node: Shell, unit: str, command: str) -> str:
    """Start the unit's program, and return what `command` prints beside it once it succeeds.

    Raises StudentError with the first cause that the program tells when it does not start.
    """
    return _start(node, unit, command)


def prepare(node: Shell, unit: str) -> dict[str, str]:
    """Try what systemd does before it starts the unit's program: conditions, ExecStartPre.

    Returns the environment of the program. Raises StudentError with the first cause that systemd
    tells.
    """
    lines = _start(node, unit, "").splitlines()
    return dict(line.partition("=")[::2] for line in lines)


def _start(node: Shell, unit: str, command: str) -> str:
    result = node.run("sh -s %s %s", unit, command, input=SCRIPT, timeout=90)
    if not result.ok:
        raise StudentError(
            f"{unit} starts", find_first_error(result.stderr), f"journalctl -u {unit}"
        )
    return result.stdout


def find_first_error(messages: str) -> str:
    """Return the first error among the messages of a program and of systemd."""
    for line in messages.splitlines():
        if not HARMLESS.fullmatch(line.strip()):
            return COPY.sub("", PREFIX.sub("", line, count=1)).strip()
    return "it ended without a message"
