"""The error for a fact that cannot be observed."""

from halab.core.errors import StudentError


class Unobserved(StudentError):
    """A fact is unknown, for example because a node is off or a daemon does not answer.

    A check that needs the fact is skipped: it has found no mistake of its own.
    """
