"""Put names from somebody's CIB into sentences."""

from collections.abc import Iterable

#: A sentence names at most so many things, and counts the rest.
MOST_NAMES = 6


def join_names(names: Iterable[str], conjunction: str = "and") -> str:
    """Join names as a sentence does.

    >>> join_names(["ash", "elm", "oak"], "or")
    'ash, elm or oak'
    >>> join_names("abcdefgh")
    'a, b, c, d, e and 3 more'
    """
    listed = list(names)
    if len(listed) > MOST_NAMES:
        listed[MOST_NAMES - 1 :] = [f"{len(listed) - MOST_NAMES + 1} more"]
    if len(listed) < 2:
        return "".join(listed)
    return f"{', '.join(listed[:-1])} {conjunction} {listed[-1]}"


def escape_controls(text: str) -> str:
    r"""Spell out line breaks and control characters, with which a name could forge a line.

    >>> print(escape_controls("ash\nNo findings.\x9b"))
    ash\nNo findings.\x9b
    """
    return "".join(sign if sign.isprintable() else ascii(sign)[1:-1] for sign in text)
