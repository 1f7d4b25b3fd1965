"""Print the output of a shell cell, and raise an error if its exit status is the wrong one."""

import re
from pathlib import Path

from halab.core import student_files
from halab.core.command import Result
from halab.core.errors import CommandFailed
from halab.core.long_texts import CUT_NOTICE, MAX_CHARACTERS, shorten
from halab.desk import _file_cells, _no_terminal, _repeats, cell_ends
from halab.desk._cell_scripts import make_deadline_error
from halab.desk._node_cells import TIMED_OUT
from halab.lab.lab import Lab

#: Escape sequences of a terminal (ECMA-48): colours and movements of the cursor.
ANSI = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\x1b[()][0AB]")
#: Pacemaker prints this with every command until fencing is on. Chapter 03 explains it.
FENCING_WARNING = "Blind faith: not fencing unseen nodes"
#: Quotes that word processors and web pages write, and no shell understands.
TYPOGRAPHIC_QUOTE = re.compile("[\u2018\u2019\u201c\u201d]")
#: What apt says about a package that the nodes' repository lacks.
NO_PACKAGE = re.compile(r"E(?:rror)?: (?:Unable to locate package |Package ')([a-z0-9][\w+.-]+)")
#: The file for the last output that was too long for the notebook.
LONG_OUTPUT_FILE = "long-output.txt"


def _shorten_and_save(text: str) -> str:
    """Shorten a text that is too long for a notebook, and write all of it to a file."""
    if len(text) <= MAX_CHARACTERS:
        return text
    try:
        student_files.write(Path(LONG_OUTPUT_FILE), text.encode())
    except OSError as error:
        return shorten(text, f"{LONG_OUTPUT_FILE} could not be written: {error.strerror}")
    how_many = "more" if CUT_NOTICE.strip() in text else "all of them"
    return shorten(text, f"the file {LONG_OUTPUT_FILE} has {how_many}")


def _clean(text: str, cell: str) -> str:
    """Remove escape sequences from an output, and pacemaker's warning unless the cell wants it."""
    text = ANSI.sub("", text)
    if "crm_verify" not in cell and FENCING_WARNING in text:
        text = re.sub(rf"(?m)^.*{FENCING_WARNING}.*\n?", "", text)
    return text.rstrip()


def show_all(
    lab: Lab, results: dict[str, Result], must_fail: bool, cell: str, *, named: bool
) -> str:
    """Print each machine's output as `show` does, and return all of it as one text.

    If all machines give the same answer, it is printed once. With `named`, a heading names the
    machines.
    """
    distinct_answers = {(result.status, result.stdout) for result in results.values()}
    if len(distinct_answers) == 1:
        names = "every node" if len(results) == len(lab.nodes) else ", ".join(results)
        results = {names: next(iter(results.values()))}
    for name, result in results.items():
        if named and (len(results) > 1 or must_fail or _clean(result.stdout, cell)):
            print(f"--- {name}")
        with _repeats.explain_refusal(result.stdout):
            show(result, must_fail, cell)
    return "".join(result.stdout for result in results.values())


def show(result: Result, must_fail: bool, cell: str = "") -> None:
    """Print a cell's output. Raises CommandFailed unless it ended as `must_fail` demands."""
    wanted_terminal = _no_terminal.has_wanted_terminal(result.stdout)
    output = _no_terminal.EDITOR_SCREEN.sub("", result.stdout) if wanted_terminal else result.stdout
    if text := _shorten_and_save(_clean(output, cell)):
        print(text)
    if advice := _no_terminal.make_advice(result, cell):
        print(advice)
    with cell_ends.quote_in_errors(cell, text):
        _require_expected_status(result, must_fail, cell, wanted_terminal)


def _require_expected_status(
    result: Result, must_fail: bool, cell: str, wanted_terminal: bool
) -> None:
    """Raise an error with advice unless the exit status is the one that the cell expects."""
    if wanted_terminal and not result.ok and (not must_fail or result.status == TIMED_OUT):
        raise CommandFailed(f"{result.where}: a command of the cell needs a terminal")
    if result.status == TIMED_OUT:
        raise make_deadline_error(result.where)
    if must_fail and result.ok:
        raise CommandFailed(f"{result.where}: the command succeeded, but --fails says it must fail")
    if must_fail:
        print(f"[exit status {result.status}]")
    elif not result.ok:
        status = result.status
        message = f"{result.where}: the commands of the cell failed with exit status {status}"
        if TYPOGRAPHIC_QUOTE.search(cell):
            message += "; the cell has typographic quotes, so replace them by ' or \""
        fix = _file_cells.advise_on_unknown_command(result, cell)
        if missing := NO_PACKAGE.findall(result.stdout):
            options = " ".join(f"--package {name}" for name in missing)
            fix = f"check the name; to add it, run `halab image {options}` outside the lab"
        raise CommandFailed(message, fix=fix)
