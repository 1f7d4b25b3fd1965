"""Find and name characters that look like a space or like nothing, for verdicts.

Students get them by pasting text from a web page.
"""

import shlex
import unicodedata

from halab.core.plain_values import listed
from halab.grading.finding import Finding


def find_characters(text: str) -> list[str]:
    """Return the invisible characters beyond ASCII in a text, each once."""
    return [
        character
        for character in dict.fromkeys(text)
        if not (character.isascii() or character.isprintable())
    ]


def describe_character(character: str) -> str:
    """Return a character's name and code point.

    >>> describe_character("\\xa0")
    'a no-break space (U+00A0)'
    """
    fallback = "carriage return" if character == "\r" else "control character"
    name = unicodedata.name(character, fallback).lower()
    return f"{'an' if name[0] in 'aeio' else 'a'} {name} (U+{ord(character):04X})"


def is_quoted(character: str, text: str) -> bool:
    """Tell whether a text has the character itself, or an escape sequence for it."""
    return any(
        form in text for form in (character, ascii(character)[1:-1], _escape_bytes(character))
    )


def explain_in_file(
    node: str, path: str, text: str, wanted: list[str] | None = None
) -> Finding | None:
    """Return a finding about the first invisible character outside a file's comments, if any.

    Its hint is a command that replaces them all. `wanted` are the characters to look for; by
    default, all invisible ones.
    """
    lines = [line.partition("#")[0] for line in text.split("\n")]
    code = "\n".join(lines)
    characters = [character for character in wanted or find_characters(code) if character in code]
    if not characters:
        return None
    number = next(number for number, line in enumerate(lines, start=1) if characters[0] in line)
    script = "; ".join(
        f"s/{_escape_bytes(character)}/{_choose_replacement(character)}/g"
        for character in characters
    )
    return Finding(
        f"On {node}, line {number} of {path} has an invisible character: "
        f"{describe_character(characters[0])}.",
        f"run `sed -i --follow-symlinks '{script}' {shlex.quote(path)}` on each node that has it, "
        "and then restart what reads the file",
        command=f"LC_ALL=C sed -n {number}l {shlex.quote(path)}",
        cause="invisible character",
    )


def explain_in_quote(text: str) -> Finding | None:
    """Return a finding about the invisible characters in a value that a verdict quotes, if any."""
    characters = find_characters(text)
    if not characters:
        return None
    escapes = listed(f"`{ascii(character)[1:-1]}`" for character in characters)
    names = listed(map(describe_character, characters))
    return Finding(
        f"Your text has an invisible character: {names}, shown here as {escapes}.",
        "type that text again instead of pasting it",
        cause="invisible character",
    )


def spell_out(text: str) -> str:
    """Return the text with an escape sequence in place of each invisible character."""
    return text.translate(
        {ord(character): ascii(character)[1:-1] for character in find_characters(text)}
    )


def _escape_bytes(character: str) -> str:
    """Return a character's UTF-8 bytes as escape sequences, as sed and Apache write them."""
    return "".join(f"\\x{byte:02x}" for byte in character.encode(errors="replace"))


def _choose_replacement(character: str) -> str:
    """Return a blank for a kind of space, and an empty text for any other character."""
    return " " if unicodedata.category(character) == "Zs" else ""
