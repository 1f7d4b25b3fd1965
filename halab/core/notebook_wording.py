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
#: The labels in an error's message, for all who write one.
EXPECTED, SEEN, FIX = "expected: ", "seen: ", "fix: "
_NOTEBOOK_EXPECTED, _NOTEBOOK_FIX = "Expected: ", "What to do: "
#: The pattern of a label in an error's message -> the label in a notebook.
LABELS = {
    rf"^(halab: )?{EXPECTED}": _NOTEBOOK_EXPECTED,
    r"^halab: ": "",
    rf"^  {SEEN}": "Seen: ",
    rf"^  {FIX}": _NOTEBOOK_FIX,
}
#: A line up to its last `halab` command, unless the line says already where to type that.
TERMINAL_COMMAND = re.compile(
    r"^(?!.*(?:terminal|outside the lab|your machine))"
    rf"(.*`(?:\w+=\S+ )*halab [^`\n]+`|{_NOTEBOOK_FIX}(?:.*[ ,] )?(?:\w+=\S+ )*halab [^`\n]+$)",
    re.MULTILINE,
)
#: A first word that may be capitalized, because it is not the name of a program.
ORDINARY_WORD = re.compile(r"(?!(halab|crm|pcs|corosync|pacemaker|libvirt|apt|sudo)\b)[a-z]+ ")


def reword(text: str) -> str:
    """Reword a message's labels and commands for a notebook.

    >>> reword("`halab reset 04` replaces it, and `halab restore` brings it back")
    '`halab.reset("04")` replaces it, and `halab restore` in a terminal brings it back'
    """
    for pattern, replacement in LABELS.items():
        text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
    return reword_commands(text)


def reword_commands(text: str) -> str:
    """Replace commands by the notebook's functions, and add "in a terminal" to the others."""
    for pattern, replacement in FUNCTIONS.items():
        text = re.sub(pattern, replacement, text)
    return TERMINAL_COMMAND.sub(r"\1 in a terminal", text)


def print_reworded(text: str) -> None:
    """Print a message, reworded for a notebook."""
    print(reword(text))


def reword_as_sentence(text: str) -> str:
    """Reword a message for a notebook, with a capital and a full stop in its first line."""
    first_line, newline, rest = reword(text).partition("\n")
    if ORDINARY_WORD.match(first_line):
        first_line = first_line[0].upper() + first_line[1:]
    if not first_line.startswith(_NOTEBOOK_EXPECTED) and not first_line.endswith((".", "?", ":")):
        first_line += "."
    return first_line + newline + rest
