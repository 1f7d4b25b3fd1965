"""A cell has no terminal and no input. This module says what to do about a program that wants them.

Such a program ends by itself: without TERM, ncurses refuses to start, and a question gets the end
of the input as its answer. Only vi goes on, because it then reads its keys from stderr.
"""

import re

from halab.core.command import Result

#: What every cell begins with.
ENVIRONMENT = "unset TERM; export LC_ALL=C.UTF-8 PAGER=cat"
#: What a `%%host` cell begins with. It first defines a `sudo` that simply runs its command, because
#: the cell is root already, and the real one does not work there. Then it starts a loop that kills
#: each program which reads from the cell's own output, as vi does without a terminal.
HOST_PREAMBLE = (
    """sudo() { case $1 in -*) echo 'you are root here; leave out sudo' >&2; return 1; esac; """
    """env "$@"; }; export -f sudo; """
    "( while sleep 1 && kill -0 $$; do for p in $(pgrep -g 0); do "
    "[ -p /proc/$p/fd/0 -a /proc/$p/fd/0 -ef /proc/$p/fd/2 ] && kill $p; "
    "done; done &> /dev/null & ); "
)
#: Output that ends by placing the cursor (ECMA-48, CUP): a full screen that waits for a key.
WAITING_FOR_KEY = re.compile(r"\x1b\[\d+;\d+H\Z")
#: The screen that vi or nano has drawn, which nobody can read in a notebook.
EDITOR_SCREEN = re.compile(r"(?s)(Vim: Warning|\x1b\[\?2004h).*?(Vim: Finished\.|\x1b\[\?2004l|\Z)")
#: What programs say when they find no terminal.
COMPLAINT = re.compile(
    r"Error opening terminal|input is not a terminal|TERM environment variable not set"
    r"|not on a tty|controlling TTY|edit not allowed in batch"
    r"|Vim: (Error reading input|Caught deadly signal)"
)
#: A question that got no answer.
QUESTION = re.compile(r"(?i)(password|passphrase|username)( for [^\n:]*)?: |[\[(]y(es)?/no?\b")
_COMMAND_START = r"(?m)^[ \t]*(sudo +)?"
#: Commands that want a terminal but do not complain, because they say nothing or are missing.
SILENT_COMMAND = re.compile(
    _COMMAND_START
    + r"((?P<shell>crm( configure| resource| node)?|ssh [\w.@-]+)|(?P<asks>read\b[^<\n]*)"
    r"|(vim|emacs|htop|top(?!.* -\w*b))( [^<\n]*)?) *$"
)
#: Commands that print until somebody stops them. The cell may do that itself, so we only warn.
ENDLESS_COMMAND = re.compile(
    _COMMAND_START
    + r"(?P<program>ping(?!.* -\w*[cw])|(tail|journalctl)(?=.* (-\w*[fF]|--follow)\b))"
    r" [^|&\n]*$"
)
ONLY_CELLS = "Only cells are handed in, so the answer to an exercise must be in its cell."
NO_TERMINAL = """[a cell has no terminal for an editor or a full screen.
 Write a file with `cat > FILE <<EOF`, or change it with `sed -i`.
 With `--file PATH` in its first line, a node's cell holds only the file's text.
 Let other programs print once, as `crm_mon -1` does.
 {}]"""
NO_ANSWER = """[a cell gets no input, so it cannot answer a prompt.
 Give the answers as options, as in `pcs host auth NODE -u USER -p PASSWORD` or `apt-get -y`,
 or through a pipe, as in `echo USER:PASSWORD | chpasswd`.
 {}]"""
NO_SHELL = """[`{0}` gets no input in a cell, so it does not see the lines after it.
 Write each command on one line, as in `{0} COMMAND`.
 {1}]"""


def has_wanted_terminal(output: str) -> bool:
    """Tell whether a program with this output could not go on without a terminal."""
    return bool(COMPLAINT.search(output[-10_000:]) or WAITING_FOR_KEY.search(output[-20:]))


def warn_if_endless(cell: str) -> None:
    """Warn before a cell runs if one of its commands will not end by itself."""
    if match := ENDLESS_COMMAND.search(cell):
        cure = "add `-c 3`" if match["program"] == "ping" else "use `-n 20` instead of `-f`"
        print(f"[this `{match['program']}` never ends; press the stop button, and {cure}]")


def make_advice(result: Result, cell: str) -> str:
    """Say what to do if a program of this cell wanted a terminal or an answer; else return ""."""
    cell = re.sub(r"([\\|]) *\n", r"\1 ", cell)  # such a line goes on in the next one
    silent_command, alternative = (
        SILENT_COMMAND.search(cell),
        f"{_explain_how_to_get_terminal(result.where)}\n {ONLY_CELLS}",
    )
    if silent_command and silent_command["shell"]:
        return NO_SHELL.format(silent_command["shell"], alternative)
    if (silent_command and not silent_command["asks"]) or has_wanted_terminal(result.stdout):
        return NO_TERMINAL.format(alternative)
    if silent_command or (not result.ok and QUESTION.search(result.stdout[-2000:])):
        return NO_ANSWER.format(alternative)
    return ""


def _explain_how_to_get_terminal(where: str) -> str:
    """Say how to get a terminal on the machine `where`, such as "host" or "pacemaker01 console"."""
    name, _, console = where.partition(" ")
    if name == "host":
        return "Or run the command in a terminal of JupyterLab."
    if console:
        return f"Or run `halab console {name}` in a terminal, and leave it with Ctrl-]."
    return f"Or run `halab ssh {name}` in a terminal."
