"""Find out, without a prompt, whether this user may use sudo(8)."""

from halab.core.command import run_here
from halab.core.errors import DeadlinePassed

#: What sudo and sudo-rs say if they would go on in a terminal.
INTERACTIVE = ("password is required", "authentication is required", "must have a tty")


def probe() -> tuple[bool, str]:
    """Return whether sudo may accept this user, and what was seen.

    For a command, sudo asks everyone for a password. With -v, it refuses a user without a rule
    at once (sudoers(5), verifypw).
    """
    try:
        result = run_here("env", "LC_ALL=C", "sudo", "-n", "-v", timeout=30)
    except DeadlinePassed, PermissionError:  # we may lack the right to kill a sudo that hangs
        return False, "sudo does not answer"
    if result.ok:
        return True, "sudo"
    if any(words in result.stderr for words in INTERACTIVE):
        return True, "sudo, if it accepts your password"
    return False, " ".join(result.stderr.split()) or "sudo refuses"
