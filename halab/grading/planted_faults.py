"""Does the student have to find a fault of ours? Then a verdict must not show its cause."""

from contextlib import suppress

from halab.core.errors import HalabError
from halab.lab import incident_record
from halab.lab.lab import Lab

#: Lists the diagnoses that have begun, on the first node. The dot ends a whole list.
MARKS = "ls /var/lib | sed -n 's/^halab-trouble-//p'; echo ."
#: The mark of this diagnosis stays for good, and no evidence shows its cause, a cluster property.
NO_SECRET = "forgotten"


def marked(marks: str) -> bool:
    """Whether this output of `MARKS` names a diagnosis, or is incomplete."""
    return set(marks.split()) - {NO_SECRET} != {"."}


def unsolved(lab: Lab) -> bool:
    """Whether an incident or a diagnosis is open, or may be."""
    with suppress(HalabError):
        if not incident_record.current(lab.settings.paths):
            return marked(lab.nodes[0].run(MARKS).stdout)
    return True
