"""How long a cell may be, and how a long one reaches its shell."""

import base64
import shlex

from halab.core.errors import StudentError

#: The bytes of a cell that runs as one script. A console takes one command at a time, so there it
#: is the number of lines.
LIMIT = 131_000
#: Linux refuses an argument of this many bytes (execve(2), MAX_ARG_STRLEN).
ARGUMENT = 131_072
#: A terminal cuts a line after 4095 bytes (termios(3)), and our own commands need some of them.
TYPED_LINE = 2000


def encoded(text: str) -> bytes:
    """The text as a shell gets it. No shell can hold a NUL."""
    return text.replace("\0", "").encode(errors="replace")


def require_fit(size: int, unit: str) -> None:
    """Raise StudentError if a cell of this size is over the limit."""
    if size > LIMIT:
        raise StudentError(
            f"this cell is too long: it has {size:,} {unit}, and the limit is {LIMIT:,}",
            fix="shorten it, or write a long text into a file with `%%node NAME --file PATH`",
        )


def bash(text: str) -> str:
    """The command that runs this text in a new bash, also if it does not fit into one argument."""
    if len(encoded(text)) < ARGUMENT:
        return f"bash -c {shlex.quote(text)}"
    step = ARGUMENT // 5  # a character has up to four bytes
    parts = [text[start : start + step] for start in range(0, len(text), step)]
    return shlex.join(["bash", "-c", 'eval "set --; $(printf %s "$@")"', "bash", *parts])


def for_terminal(command: str) -> str:
    """The same command in lines that are short enough for a terminal."""
    data = encoded(command)
    if all(len(line) <= TYPED_LINE for line in data.split(b"\n")):
        return command
    return f"eval \"$(base64 -d <<< '{base64.encodebytes(data).decode()}')\""
