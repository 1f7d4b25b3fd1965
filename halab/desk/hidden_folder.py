"""An IPython extension for a kernel that cannot run in its client's folder. It says so once."""

import os
import shlex
import sys
from typing import Any

lazy from halab.course import questions

#: The variable that names this folder.
FOLDER_VARIABLE = "LAB_HIDDEN_FOLDER"


def make_notice(folder: str) -> str:
    """Return the message that says why cells do not run in this folder, and what to do."""
    return (
        f"halab: cells cannot use {folder}, so they run in a temporary folder: they find none of "
        "your files, and what they write ends with the lab. To let them use it, run "
        f"`halab up --empty --work {shlex.quote(folder)}`, and start the kernel again."
    )


def load_ipython_extension(shell: Any) -> None:
    """Tell a person in their first cell. In a batch run, nbval would compare that output."""

    def tell(info: object) -> None:
        if questions.is_interactive() and FOLDER_VARIABLE in os.environ:
            print(make_notice(os.environ.pop(FOLDER_VARIABLE)), file=sys.stderr)

    shell.events.register("pre_run_cell", tell)
