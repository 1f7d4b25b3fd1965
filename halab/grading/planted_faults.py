"""Tell whether the student is looking for a fault that we have planted.

Such a fault is a diagnosis if we plant it in a chapter, and an incident if we plant it in a
finished cluster. Until the student has solved it, it is open, and no verdict may show its cause.
"""

from contextlib import suppress

from halab.core.errors import HalabError
from halab.lab import incident_record
from halab.lab.lab import Lab

#: Lists the diagnoses that have left their mark on the first node. A final dot shows that the
#: output is complete.
MARKS = "ls /var/lib | sed -n 's/^halab-trouble-//p'; echo ."
#: We ignore this diagnosis: its mark is never removed, and its cause is a cluster property, which
#: no evidence shows.
IGNORED_DIAGNOSIS = "forgotten"


def has_open_diagnosis(marks: str) -> bool:
    """Tell whether this output of `MARKS` names an open diagnosis, or is incomplete.

    Without an open diagnosis, the complete output is only the final dot.
    """
    return set(marks.split()) - {IGNORED_DIAGNOSIS} != {"."}


def has_unsolved_fault(lab: Lab) -> bool:
    """Tell whether an incident or a diagnosis is open. If we cannot find out, assume that it is."""
    with suppress(HalabError):
        if not incident_record.find_open_attempt(lab.settings.paths):
            return has_open_diagnosis(lab.nodes[0].run(MARKS).stdout)
    return True
