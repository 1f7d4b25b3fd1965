"""Name the characters that look like a space, or like nothing. Text from a web page has them."""

import shlex
import unicodedata

from halab.core.plain_values import listed
from halab.grading.finding import Finding

#: Each sentence of this module has these words.
NAMED = "has an invisible character"


def characters_in(text: str) -> list[str]:
    """The invisible characters beyond ASCII, each once."""
    return [sign for sign in dict.fromkeys(text) if not (sign.isascii() or sign.isprintable())]


def name_of(character: str) -> str:
    """A character's name and number.

    >>> name_of("\\xa0")
    'a no-break space (U+00A0)'
    """
    usual = "carriage return" if character == "\r" else "control character"
    name = unicodedata.name(character, usual).lower()
    return f"{'an' if name[0] in 'aeio' else 'a'} {name} (U+{ord(character):04X})"


def is_quoted(character: str, text: str) -> bool:
    """Whether a message has the character itself, or an escape such as `\\xa0` for it."""
    return any(form in text for form in (character, ascii(character)[1:-1], _as_bytes(character)))


def in_file(node: str, path: str, text: str, wanted: list[str] | None = None) -> Finding | None:
    """Name the first invisible character outside the comments of a file, and replace them all.

    `wanted` are the characters to look for; by default, those of `characters_in`.
    """
    lines = [line.partition("#")[0] for line in text.split("\n")]
    code = "\n".join(lines)
    found = [sign for sign in wanted or characters_in(code) if sign in code]
    if not found:
        return None
    number = next(number for number, line in enumerate(lines, start=1) if found[0] in line)
    script = "; ".join(f"s/{_as_bytes(sign)}/{_replacement(sign)}/g" for sign in found)
    return Finding(
        f"On {node}, line {number} of {path} {NAMED}: {name_of(found[0])}.",
        f"run `sed -i --follow-symlinks '{script}' {shlex.quote(path)}` on each node that has it, "
        "and then restart what reads the file",
        command=f"LC_ALL=C sed -n {number}l {shlex.quote(path)}",
    )


def in_quote(text: str) -> Finding | None:
    """Name the invisible characters in a value that a verdict quotes."""
    found = characters_in(text)
    if not found:
        return None
    shown = listed(f"`{ascii(sign)[1:-1]}`" for sign in found)
    return Finding(
        f"Your text {NAMED}: {listed(map(name_of, found))}, shown here as {shown}.",
        "type that text again instead of pasting it",
    )


def spelt_out(text: str) -> str:
    """The text with an escape such as `\\xa0` for each invisible character."""
    return text.translate({ord(sign): ascii(sign)[1:-1] for sign in characters_in(text)})


def _as_bytes(character: str) -> str:
    return "".join(f"\\x{byte:02x}" for byte in character.encode(errors="replace"))


def _replacement(character: str) -> str:
    return " " if unicodedata.category(character) == "Zs" else ""
