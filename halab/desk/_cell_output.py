"""Print what the commands of a cell have said, and raise if they ended otherwise than meant."""

import re
from pathlib import Path

from halab.core import student_files
from halab.core.command import Result
from halab.core.errors import CommandFailed
from halab.core.long_texts import CUT_NOTICE, MAX_CHARACTERS, shorten
from halab.desk import _file_cells, _no_terminal, _repeats, cell_ends
from halab.desk._cell_scripts import too_late
from halab.desk._node_cells import TIMED_OUT
from halab.lab.lab import Lab

#: Escape sequences of a terminal (ECMA-48): colours and movements of the cursor.
ANSI = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\x1b[()][0AB]")
#: Pacemaker prints this with every command until fencing is on. Chapter 03 explains it.
REPEATED = "Blind faith: not fencing unseen nodes"
#: Quotes that word processors and web pages write, and no shell understands.
TYPOGRAPHIC = re.compile("[\u2018\u2019\u201c\u201d]")
#: What apt says about a package that the nodes' repository lacks.
NO_PACKAGE = re.compile(r"E(?:rror)?: (?:Unable to locate package |Package ')([a-z0-9][\w+.-]+)")
#: The file for the last output that was too long for the notebook.
WHOLE = "long-output.txt"


def _shortened(text: str) -> str:
    """Shorten a text that is too long for a notebook, and write all of it to a file."""
    if len(text) <= MAX_CHARACTERS:
        return text
    try:
        student_files.write(Path(WHOLE), text.encode())
    except OSError as error:
        return shorten(text, f"{WHOLE} could not be written: {error.strerror}")
    how_many = "more" if CUT_NOTICE.strip() in text else "all of them"
    return shorten(text, f"the file {WHOLE} has {how_many}")


def _cleaned(text: str, cell: str) -> str:
    text = ANSI.sub("", text)
    if "crm_verify" not in cell and REPEATED in text:
        text = re.sub(rf"(?m)^.*{REPEATED}.*\n?", "", text)
    return text.rstrip()


def show_all(lab: Lab, results: dict[str, Result], fails: bool, cell: str, *, named: bool) -> str:
    """Print each machine's output as `show` does, equal ones only once, and return all of it."""
    answers = {(result.status, result.stdout) for result in results.values()}
    if len(answers) == 1:
        names = "every node" if len(results) == len(lab.nodes) else ", ".join(results)
        results = {names: next(iter(results.values()))}
    for name, result in results.items():
        if named and (len(results) > 1 or fails or _cleaned(result.stdout, cell)):
            print(f"--- {name}")
        with _repeats.explained(result.stdout):
            show(result, fails, cell)
    return "".join(result.stdout for result in results.values())


def show(result: Result, fails: bool, cell: str = "") -> None:
    """Print the output. Raises CommandFailed unless the exit status is as `fails` says."""
    gave_up = _no_terminal.wanted_terminal(result.stdout)
    output = _no_terminal.SCREEN.sub("", result.stdout) if gave_up else result.stdout
    if text := _shortened(_cleaned(output, cell)):
        print(text)
    if advice := _no_terminal.advice(result, cell):
        print(advice)
    with cell_ends.added(cell, text):
        _judge(result, fails, cell, gave_up)


def _judge(result: Result, fails: bool, cell: str, gave_up: bool) -> None:
    """Raise unless the exit status is as `fails` says. `gave_up`: a command wanted a terminal."""
    if gave_up and not result.ok and (not fails or result.status == TIMED_OUT):
        raise CommandFailed(f"{result.where}: a command of the cell needs a terminal")
    if result.status == TIMED_OUT:
        raise too_late(result.where)
    if fails and result.ok:
        raise CommandFailed(f"{result.where}: the command succeeded, but --fails says it must fail")
    if fails:
        print(f"[exit status {result.status}]")
    elif not result.ok:
        status = result.status
        message = f"{result.where}: the commands of the cell failed with exit status {status}"
        if TYPOGRAPHIC.search(cell):
            message += "; the cell has typographic quotes, so replace them by ' or \""
        fix = _file_cells.advice(result, cell)
        if missing := NO_PACKAGE.findall(result.stdout):
            options = " ".join(f"--package {name}" for name in missing)
            fix = f"check the name; to add it, run `halab image {options}` outside the lab"
        raise CommandFailed(message, fix=fix)
