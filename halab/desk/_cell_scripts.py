"""Turn the text of a cell into a script for bash, and run it within its deadline.

The script sets the course's variables, and stops at the first command that fails:

    >>> results = run_on(lab, lab.nodes, "echo $VIP")
    >>> results["pacemaker02"].stdout
    '192.168.100.100\\n'
"""

import re
import shlex
from collections.abc import Callable, Mapping
from contextlib import suppress

from halab.core.command import Result
from halab.core.errors import DeadlinePassed, LabError, Unreachable
from halab.core.long_texts import build_limit_filter
from halab.core.timeouts import seconds
from halab.desk import _long_cells, _no_terminal, _node_cells
from halab.desk._file_cells import PASTE_CORRECTIONS
from halab.desk.cell_ends import TOO_LATE
from halab.host import virsh_address
from halab.lab.lab import Lab
from halab.lab.node import Node

#: Seconds that the commands of a cell may take, unless an installation makes progress.
DEADLINE = 280
#: A cell with one of these words may need the lock of the package manager.
INSTALLER_WORD = re.compile(r"\b(apt|dpkg)\b")


def format_variables(lab: Lab) -> str:
    """Return shell text that sets the course's variables, such as $VIP."""
    return format_assignments(lab.settings.names)


def format_assignments(values: Mapping[str, object]) -> str:
    """Return shell text that sets these variables.

    >>> format_assignments({"NODES": "a b"})
    "NODES='a b'; "
    """
    return "".join(f"{name}={shlex.quote(str(value))}; " for name, value in values.items())


def make_host_script(lab: Lab, cell: str) -> str:
    """Return a `%%host` cell as one script.

    It stops at the first failing line, and its streams are joined. A command that asks something
    gets no answer, instead of waiting for one.
    """
    # timeout(1) ends a cell a little before our own deadline, so we still get what it has printed.
    limit = f"--preserve-status --signal ALRM {0.95 * seconds(DEADLINE):g}"
    text = _no_terminal.HOST_PREAMBLE + _add_preamble(lab, cell)
    # With `host = "system"`, a cell lacks our environment.
    if uri := virsh_address.get_uri(lab.settings):
        text = f"export LIBVIRT_DEFAULT_URI={shlex.quote(uri)}; {text}"
    # timeout(1) sends ALRM to the whole process group, and the filter of the output must survive.
    output = f">(trap '' ALRM; {build_limit_filter()})"
    bash = _long_cells.make_bash_command(text)
    # The redirection is a command of its own. Otherwise, a daemon that the cell starts would
    # inherit bash's copy of the pipe, and keep the cell from ending.
    return f"exec > {output} 2>&1; exec timeout {limit} {bash} < /dev/null"


def _add_preamble(lab: Lab, cell: str) -> str:
    """Return a cell's commands after the preamble, without the characters that pasting adds."""
    return f"set -e; {make_preamble(lab)}\n{cell.translate(PASTE_CORRECTIONS)}"


def make_preamble(lab: Lab) -> str:
    """Return what runs before a cell: its variables, and those that keep editors from opening."""
    return format_variables(lab) + _no_terminal.ENVIRONMENT


def run_on(lab: Lab, nodes: tuple[Node, ...], cell: str) -> dict[str, Result]:
    """Run a cell on these nodes. If it installs, an earlier installation ends first."""
    _no_terminal.warn_if_endless(cell)
    if INSTALLER_WORD.search(cell):
        with suppress(LabError):  # the cell may not need the node that is silent
            _node_cells.run(
                lab,
                _node_cells.list_running(lab),
                _node_cells.FINISH_INSTALLATION,
                seconds(DEADLINE),
            )
    return _node_cells.run(lab, nodes, _add_preamble(lab, cell), seconds(DEADLINE))


def run_script(where: str, run: Callable[..., Result], command: str, *args: str) -> Result:
    """Run a script with `run` on the machine `where`. Errors do not repeat the whole script."""
    try:
        return run(command, *args, timeout=DEADLINE)
    except DeadlinePassed:
        raise make_deadline_error(where) from None
    except Unreachable:
        message = f"{where}: the shell has ended, as it does after `exit` or `reboot`"
        raise Unreachable(message, fix="leave such commands out of this cell") from None


def make_deadline_error(where: str) -> DeadlinePassed:
    """Return the error for a cell whose deadline has passed."""
    limit = f"{seconds(DEADLINE):g} s"
    return DeadlinePassed(f"{where}: {TOO_LATE} {limit}")
