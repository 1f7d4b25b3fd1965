"""Reword messages for a notebook. They are written for a terminal, and name its commands."""

import re

#: A command's pattern -> the function that a notebook calls instead. The order matters.
FUNCTIONS = {
    r"halab incident check --explain": "halab.incident.check(explain=True)",
    r"halab tour --end": "halab.tour.end()",
    r"halab incident give-up": "halab.incident.give_up()",
    r"\bhalab incident (start|ticket|hint|check|debrief|leave)\b(?! --)": r"halab.incident.\1()",
    r"(?<!-m )halab reset (\d[\w-]*|CHAPTER)": r'halab.reset("\1")',
}
_COMMAND = r"(?:\w+=\S+ )*halab [^`\n]+"
#: The start of a line, unless that line says already where to type its command.
_WITHOUT_PLACE = r"(?m)^(?!.*(?:terminal|outside the lab|your machine))"
#: Such a line up to its last `halab` command in backticks.
QUOTED_COMMAND = re.compile(rf"{_WITHOUT_PLACE}.*`{_COMMAND}`")
#: Such a line if it ends with a `halab` command without backticks, as an error's fix may.
BARE_COMMAND = re.compile(rf"{_WITHOUT_PLACE}(?:.*[ ,] )?{_COMMAND}$")
#: A first word that may be capitalized, because it is not the name of a program.
ORDINARY_WORD = re.compile(r"(?!(halab|crm|pcs|corosync|pacemaker|libvirt|apt|sudo)\b)[a-z]+ ")


def reword(text: str) -> str:
    """Replace commands by the notebook's functions, and add "in a terminal" to the others.

    >>> reword("`halab reset 04` replaces it, and `halab restore` brings it back")
    '`halab.reset("04")` replaces it, and `halab restore` in a terminal brings it back'
    """
    for pattern, replacement in FUNCTIONS.items():
        text = re.sub(pattern, replacement, text)
    return QUOTED_COMMAND.sub(r"\g<0> in a terminal", text)


def reword_fix(fix: str) -> str:
    """Reword the fix of an error, whose command may have no backticks."""
    return BARE_COMMAND.sub(r"\g<0> in a terminal", reword(fix))


def print_reworded(text: str) -> None:
    """Print a message, reworded for a notebook."""
    print(reword(text))


def reword_as_sentence(text: str) -> str:
    """Reword a message for a notebook, with a capital and a full stop in its first line."""
    first_line, newline, rest = reword(text).partition("\n")
    if ORDINARY_WORD.match(first_line):
        first_line = first_line[0].upper() + first_line[1:]
    if not first_line.endswith((".", "?", ":")):
        first_line += "."
    return first_line + newline + rest
