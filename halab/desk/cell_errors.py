"""Show a sentence in place of Python's traceback when a student makes a common mistake.

That covers an interrupted cell, a wrong or missing name, a wrong argument, a line that Python
cannot read, and a wait that timed out. Only the display changes: a front end still gets the type of
the error.
"""

import builtins
import re
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import cache, partial
from types import TracebackType
from typing import Any

from IPython.core.interactiveshell import ExecutionResult

from halab.core.errors import (
    CommandFailed,
    DeadlinePassed,
    HalabError,
    Unreachable,
    add_closest_match,
)
from halab.core.notebook_wording import reword_as_sentence
from halab.course import asking, chapters, questions
from halab.desk import _directions, _guide, _repeats, _variables
lazy from halab.course import checking, exercises, notebook_file

INTERRUPTED = "The cell was interrupted, by you or by its deadline. You can run it again."
NOT_DEFINED_YET = "The name {name} does not exist yet, because this kernel has not run its cell."
_NOT_CONNECTED = (
    "This notebook is not connected to your lab yet. Run the first two code cells at its top, "
    "which may be folded, and then this cell again."
)
#: The errors that a wrong answer to an earlier exercise can cause in a later cell.
ERRORS_FROM_ANSWERS = (DeadlinePassed, Unreachable, CommandFailed)
EXPLAINED_ERRORS = (KeyboardInterrupt, NameError, AttributeError, TypeError, SyntaxError)
#: Words of other languages -> how Python writes them.
PYTHON_SPELLINGS = {
    "true": True,
    "yes": True,
    "false": False,
    "no": False,
    "null": None,
    "none": None,
}
#: Characters of web pages and word processors that Python does not read -> what to type instead.
PASTED_CHARACTERS = {
    "\u2018": "'",
    "\u2019": "'",
    "\u201c": '"',
    "\u201d": '"',
    "\u00a0": "an ordinary space",
    "\u202f": "an ordinary space",
}
#: How the messages of the errors begin that these characters cause.
PASTE_ERROR_STARTS = ("invalid character", "invalid non-printable character", "unterminated")
#: How the commands begin that the chapters use.
SHELL_COMMAND = re.compile(
    r"\s*(crm\w*|pcs|corosync[\w-]*|systemctl|ip|nft|ssh|scp|virsh|apt-get) +[\w-]"
)


def install(shell: Any) -> None:
    """Let an IPython shell show one line for these errors, not a traceback."""
    if _explain_pasted_character in shell.events.callbacks["post_run_cell"]:
        return  # these hooks are installed already
    shell.set_custom_exc(EXPLAINED_ERRORS, _show_exception)
    shell._showtraceback = partial(_show_error_or_refusal, shell._showtraceback)
    shell.show_usage_error = partial(_show_wrong_magic, shell)
    shell.events.register("post_run_cell", _explain_pasted_character)
    shell.events.register("post_run_cell", _explain_shell_command)
    shell.events.register("post_run_cell", partial(_show_cause, shell))


def _show_error_or_refusal(
    show_error: Callable[..., None], kind: type, error: BaseException, lines: list[str]
) -> None:
    """Print a person's "no" as ordinary text, and pass any other error on to `show_error`."""
    if isinstance(error, asking.Declined) and questions.is_interactive():
        print(error.format_for_notebook())
    else:
        show_error(kind, error, lines)


def _show_wrong_magic(shell: Any, error: Exception) -> None:
    """Show a magic's wrong use as an error. IPython only prints it, which batch runs overlook."""
    if misplaced := re.match(r"Line magic function `(%%\w+)` not found", str(error)):
        error = type(error)(
            f"{misplaced[1]} must be the cell's first line, so move comments below it"
        )
    shell._showtraceback(type(error), error, [reword_as_sentence(str(error))])


def _explain_shell_command(result: ExecutionResult) -> None:
    """After a SyntaxError in a shell command, say which magic the cell lacks."""
    error = result.error_before_exec
    if isinstance(error, SyntaxError) and SHELL_COMMAND.match(error.text or ""):
        print("This cell is Python. A cell with shell commands begins with the line `%%node NAME`.")
        print("For commands on the lab host, that line is `%%host`.")


def _show_cause(shell: Any, result: ExecutionResult) -> None:
    """After a timeout, or a failure of a given cell, run the checks to show what is wrong."""
    error = result.error_in_exec
    if not isinstance(error, ERRORS_FROM_ANSWERS) or not questions.is_interactive():
        return
    if error.fix == _repeats.REPEAT_ADVICE:  # no answer is to blame for a repeat
        return
    if _guide.is_outdated(shell):
        print(_directions.OUTDATED)
        return
    cell_id, last_exercise = questions.get_running_cell_id(), None
    if isinstance(error, DeadlinePassed):
        last_exercise = shell.magics_manager.registry["LabMagics"].last_exercise
    elif any(cell_id == exercise.cell for exercise in exercises.read_all().values()):
        return  # the answer's own error says more
    with suppress(HalabError):  # the cell's own error stands
        checking.show_cause_of_failure(cell_id, last_exercise)


def _explain_pasted_character(result: ExecutionResult) -> None:
    """After a SyntaxError from a pasted character, say what to type instead."""
    error = result.error_before_exec
    if not isinstance(error, SyntaxError) or not str(error.msg).startswith(PASTE_ERROR_STARTS):
        return
    pasted = next(
        (character for character in error.text or "" if character in PASTED_CHARACTERS), None
    )
    if pasted:
        name = "a no-break space" if pasted.isspace() else f"the typographic quote {pasted}"
        print(f"The line has {name}; type {PASTED_CHARACTERS[pasted]} instead.")


def _show_exception(
    shell: Any,
    kind: type[BaseException],
    error: BaseException,
    trace: TracebackType,
    tb_offset: int | None = None,
) -> list[str]:
    """Show an error (InteractiveShell.set_custom_exc)."""
    if explanation := _explain_mistake(shell.user_ns, error):
        lines = [explanation]
    else:
        lines = shell.InteractiveTB.structured_traceback(kind, error, trace, tb_offset=tb_offset)
    # Every front end shows errors in its own way, and this method of the shell knows how.
    shell._showtraceback(kind, error, lines)
    return lines


def _explain_mistake(variables: dict[str, Any], error: BaseException) -> str:
    """Explain an error in the cell's own code; return "" if a traceback tells more."""
    if isinstance(error, KeyboardInterrupt):
        return INTERRUPTED
    if isinstance(error, SyntaxError):
        line = (error.text or "").strip()
        return f"Python cannot read line {error.lineno}: {error.msg}\n    {line}"
    frames = traceback.extract_tb(error.__traceback__)
    line = ""  # the line of the student's own code that ran last
    is_raised_in_cell = False
    for summary, (frame, _) in zip(frames, traceback.walk_tb(error.__traceback__), strict=False):
        is_raised_in_cell = frame.f_globals is variables
        if is_raised_in_cell:
            line = summary.line or ""
    if isinstance(error, NameError) and error.name and is_raised_in_cell:
        name = error.name
        if name.lower() in PYTHON_SPELLINGS:
            return f"Python writes {PYTHON_SPELLINGS[name.lower()]}, not {name}.\n    {line}"
        if name in ("halab", "lab", "tools"):
            return _NOT_CONNECTED
        if name in _collect_course_names():
            return NOT_DEFINED_YET.format(name=name)
        name = add_closest_match(name, [*variables, *dir(builtins)])
        return f"Python does not know the name {name}. A text needs quotes.\n    {line}"
    if isinstance(error, AttributeError) and error.name and f".{error.name}" in line:
        name = add_closest_match(error.name, dir(error.obj))
        return f"There is no {name} after the dot. The Tab key lists the names there.\n    {line}"
    # A context manager reports a wrong call from inside the standard library.
    called = re.match(r"(?:\w+\.)*(\w+)\(\) (got|missing|takes) ", str(error))
    if called and f"{called[1]}(" in line:
        message = reword_as_sentence(str(error))
        return f"{message} Shift+Tab on its name shows the arguments.\n    {line}"
    return f"{reword_as_sentence(str(error))}\n    {line}" if is_raised_in_cell else ""


@cache
def _collect_course_names() -> set[str]:
    """Return the names that the cells of the chapters define or import."""
    names = set()
    for chapter in chapters.names():
        try:
            notebook = notebook_file.load_cached(chapters.path(chapter))
        except HalabError:  # a teacher's chapter may be damaged
            continue
        for cell in notebook.cells:
            if cell.get("cell_type") == "code":
                names |= _variables.find_defined_names(cell.source)
    return names
