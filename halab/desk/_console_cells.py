"""Split a `%%console` cell into the commands that a person would type, one at a time."""

import re

from halab.core.command import run_here
from halab.core.long_texts import KEPT, MAX_CHARACTERS, build_limit_filter
from halab.core.timeouts import seconds
from halab.desk import _long_cells
from halab.desk._cell_scripts import DEADLINE, make_preamble
from halab.lab.lab import Lab

#: Runs a command in the console's own shell, which keeps its folder and its variables. With files
#: for input and output, a pager only prints, and vi gives up.
_WRAPPER = """{start}; halab_out=$(mktemp); ( {trim} "$halab_out" &> /dev/null & ); {{ {command}
}} < /dev/null &>> "$halab_out"; halab_code=$?; {show} < "$halab_out"; rm "$halab_out"; \
(exit "$halab_code")"""
#: Keeps that file small, so that an endless output does not fill the node's /tmp.
_TRIM = """timeout {limit:g} sh -c 'while sleep 0.1 && size=$(stat -c %s "$0"); \
do [ "$size" -lt {most} ] || truncate --no-create --size {kept} "$0"; done'"""
#: What bash says about a command whose end is missing: a quote, `done`, the end of a here-document.
UNFINISHED = re.compile(r"unexpected (EOF|end of file).*|delimited by end-of-file.*")
#: The quote or the word that bash then names as missing.
_WANTED_END = re.compile(r"(?:matching|wanted) `(.*)'")


def wrap_for_console(lab: Lab, command: str) -> str:
    """Return the line to type on a console for one command of a cell.

    It limits the output to what a notebook shows, because a console is too slow for more.
    """
    return _WRAPPER.format(
        start=make_preamble(lab),
        trim=_TRIM.format(limit=seconds(DEADLINE), most=KEPT, kept=2 * MAX_CHARACTERS),
        command=_long_cells.wrap_for_terminal(command),
        show=build_limit_filter(MAX_CHARACTERS),
    )


def split_commands(cell: str) -> list[str]:
    """Return the commands of a cell without comments and empty lines, as a person types them.

    A command of several lines stays together: a loop, a here-document or a text in quotes.
    """
    commands = []
    command: list[str] = []
    missing = ""  # what bash says that the lines in `command` lack; empty if they are complete
    for line in cell.splitlines():
        is_continued = bool(command) and command[-1].endswith("\\")
        command.append(line)
        if line.endswith("\\"):
            continue
        # Asking bash about every line of a long text would take minutes.
        if is_continued or _may_change_missing_end(line, missing):
            missing = describe_missing_end("\n".join(command))
        if not missing:
            commands.append("\n".join(command).strip())
            command = []
    if command:
        commands.append("\n".join(command).strip())
    return [command for command in commands if command and not command.startswith("#")]


def _may_change_missing_end(line: str, missing: str) -> bool:
    """Tell whether this line can begin or end a construct, so that bash must be asked again."""
    if wanted := _WANTED_END.search(missing):
        return wanted[1] in line
    return line.strip()[:1] not in ("", "#")


def describe_missing_end(command: str) -> str:
    """Return what bash says about the missing end of a command; empty if it is complete."""
    argv = ("env", "LC_ALL=C", "bash", "-n")
    complaint = run_here(*argv, timeout=seconds(10), input=command.encode(errors="replace")).stderr
    match = UNFINISHED.search(complaint)
    return match[0] if match else ""
