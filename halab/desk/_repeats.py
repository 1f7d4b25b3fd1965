"""Reassure a student whose cell fails only because it has run before.

Many tools refuse to do again what they have done. Their error stays as it is, and gets our
`REPEAT_ADVICE`.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from halab.core.errors import CommandFailed
from halab.core.long_texts import MAX_CHARACTERS
from halab.core.settings import load
from halab.host import saved_clusters

#: How crm, crm_resource, pcs, virsh, ip, nft and PostgreSQL's tools refuse a repeat.
REFUSAL = re.compile(
    r"(?i)already (exist|active|running|in use|assigned)|does not exist|Found existing"
    r"|domain is not running|File exists|Resource not found|Address not found|mv: cannot stat"
    r"|Error: (Could not process rule: )?No such file or directory"
    r"|Error performing operation: No such object|Could not access shadow instance"
    r"|another server might be running|target server must be shut down"
)
REPEAT_ADVICE = "if you have run this cell before, that is the reason, and you can go on"
#: The texts of the exercises' cells that have run in this kernel without failing.
_successful_answers: set[str] = set()


@contextmanager
def explain_refusal(output: str) -> Iterator[None]:
    """Add the advice to the block's error, if the cell's output ends with such a refusal."""
    try:
        yield
    except CommandFailed as error:
        is_refusal = REFUSAL.search("\n".join(output[-MAX_CHARACTERS:].splitlines()[-5:]))
        if is_refusal and not saved_clusters.is_grading_lab(load().paths):  # a grading runs once
            error.fix = error.fix or REPEAT_ADVICE
        raise


@contextmanager
def explain_only_real_repeat(cell: str) -> Iterator[None]:
    """Remove `REPEAT_ADVICE` from the block's error, unless this cell's text has succeeded before.

    If a student's new answer gets an error such as "does not exist", the cause is a wrong name in
    it, and no repeat.
    """
    is_repeat = cell in _successful_answers
    _successful_answers.add(cell)
    try:
        yield
    except CommandFailed as error:
        if not is_repeat:
            _successful_answers.remove(cell)
            if error.fix == REPEAT_ADVICE:
                error.fix = ""
        raise
