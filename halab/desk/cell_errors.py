"""Messages for mistakes in a cell whose Python error does not say what to do.

They are an interrupted cell, a name that an earlier cell of the chapter makes, a shell command in a
Python cell, a wait in vain, and characters that a web page or a word processor writes instead of
the ones on a keyboard.
"""

from __future__ import annotations

import ast
import re
from contextlib import suppress
from functools import cache, partial
from types import TracebackType
from typing import Any

from IPython.core.inputtransformer2 import TransformerManager
from IPython.core.interactiveshell import ExecutionResult

from halab.core.errors import DeadlinePassed, HalabError
from halab.course import chapters, questions

INTERRUPTED = (
    "KeyboardInterrupt: the cell was interrupted, by you or by its deadline; "
    "correct what was wrong and run it again"
)
FORGOTTEN = (
    "NameError: {name} does not exist yet, because an earlier cell of the chapter makes it; run "
    "the cells from the top, also after you restarted the kernel"
)
#: Characters of web pages and word processors that Python does not read -> what to type instead.
PASTED = {
    "\u2018": "'",
    "\u2019": "'",
    "\u201c": '"',
    "\u201d": '"',
    "\u00a0": "an ordinary space",
    "\u202f": "an ordinary space",
}
#: How the messages of the errors begin that these characters cause.
UNREADABLE = ("invalid character", "invalid non-printable character", "unterminated")
#: How the commands begin that the chapters use.
SHELL = re.compile(r"\s*(crm\w*|pcs|corosync[\w-]*|systemctl|ip|ssh|scp|virsh|apt-get) +[\w-]")


def explain(shell: Any) -> None:
    """Let an IPython shell show one line for these errors, not a traceback."""
    shell.set_custom_exc((KeyboardInterrupt, NameError), _show)
    shell.events.register("post_run_cell", _name_pasted)
    shell.events.register("post_run_cell", _name_shell_command)
    shell.events.register("post_run_cell", partial(_name_cause, shell))


def _name_shell_command(result: ExecutionResult) -> None:
    """Say how a shell command gets to a node. IPython has shown the SyntaxError."""
    error = result.error_before_exec
    if isinstance(error, SyntaxError) and SHELL.match(error.text or ""):
        print("This cell is Python. A cell with shell commands begins with the line `%%node NAME`.")


def _name_cause(shell: Any, result: ExecutionResult) -> None:
    """After a wait in vain, let the checks of the last exercise say what is wrong."""
    if not isinstance(result.error_in_exec, DeadlinePassed) or not questions._interactive():
        return
    from halab.course import checking  # slow to import

    if exercise := shell.magics_manager.registry["LabMagics"].last_exercise:
        with suppress(HalabError):  # the cell's own error stands
            checking._name_cause(exercise)


def _name_pasted(result: ExecutionResult) -> None:
    """Say what to type instead of a pasted character. IPython has shown the SyntaxError."""
    error = result.error_before_exec
    if not isinstance(error, SyntaxError) or not str(error.msg).startswith(UNREADABLE):
        return
    found = next((character for character in error.text or "" if character in PASTED), None)
    if found:
        name = "a no-break space" if found.isspace() else f"the typographic quote {found}"
        print(f"The line has {name}; type {PASTED[found]} instead.")


def _show(
    shell: Any,
    kind: type[BaseException],
    error: BaseException,
    trace: TracebackType,
    tb_offset: int | None = None,
) -> list[str]:
    """Show an error (InteractiveShell.set_custom_exc)."""
    if isinstance(error, KeyboardInterrupt):
        lines = [INTERRUPTED]
    elif isinstance(error, NameError) and error.name in _names():
        lines = [FORGOTTEN.format(name=error.name)]
    else:
        lines = shell.InteractiveTB.structured_traceback(kind, error, trace, tb_offset=tb_offset)
    # Every front end shows errors in its own way, and this method of the shell knows how.
    shell._showtraceback(kind, error, lines)
    return lines


@cache
def _names() -> set[str]:
    """The names that the cells of the chapters make, or import."""
    import nbformat  # every kernel imports this module, and few need this function

    found = set()
    python = TransformerManager()  # without magics
    for chapter in chapters.names():
        for cell in nbformat.read(chapters.path(chapter), as_version=4).cells:
            if cell.cell_type == "code":
                found |= _made(ast.parse(python.transform_cell(cell.source)))
    return found


def _made(code: ast.AST) -> set[str]:
    """The names that a cell makes: variables, functions, imports."""
    found = set()
    for node in ast.walk(code):
        match node:
            case ast.Name(id=name, ctx=ast.Store()) | ast.FunctionDef(name=name):
                found.add(name)
            case ast.alias(name=name, asname=other):
                found.add(other or name.partition(".")[0])
    return found
