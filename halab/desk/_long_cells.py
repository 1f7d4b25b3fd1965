"""How long a cell may be, and how a long one reaches its shell."""

import base64
import shlex

from halab.core.errors import StudentError

#: The most bytes that a cell may have if it runs as one script. A console takes one command at a
#: time, so there the same number limits the lines instead.
LIMIT = 131_000
#: Linux refuses an argument of this many bytes (execve(2), MAX_ARG_STRLEN).
MAX_ARGUMENT_BYTES = 131_072
#: A terminal cuts a line after 4095 bytes (termios(3)), and our own commands need some of them.
MAX_TYPED_LINE_BYTES = 2000


def encode(text: str) -> bytes:
    """Return the text as bytes for a shell, without NUL, which no shell can hold."""
    return text.replace("\0", "").encode(errors="replace")


def require_fit(size: int, unit: str) -> None:
    """Raise StudentError if a cell of this size is over the limit."""
    if size > LIMIT:
        raise StudentError(
            f"this cell is too long: it has {size:,} {unit}, and the limit is {LIMIT:,}",
            fix="shorten it, or write a long text into a file with `%%node NAME --file PATH`",
        )


def make_bash_command(text: str) -> str:
    """Return the command that runs this text in a new bash, even if it exceeds one argument."""
    if len(encode(text)) < MAX_ARGUMENT_BYTES:
        return f"bash -c {shlex.quote(text)}"
    part_length = MAX_ARGUMENT_BYTES // 5  # a character has up to four bytes
    parts = [text[start : start + part_length] for start in range(0, len(text), part_length)]
    # Each part is an argument. The new bash joins them, clears its arguments, and runs the text.
    return shlex.join(["bash", "-c", 'eval "set --; $(printf %s "$@")"', "bash", *parts])


def wrap_for_terminal(command: str) -> str:
    """Return a command that does the same, in lines that are short enough for a terminal."""
    data = encode(command)
    if all(len(line) <= MAX_TYPED_LINE_BYTES for line in data.split(b"\n")):
        return command
    return f"eval \"$(base64 -d <<< '{base64.encodebytes(data).decode()}')\""
