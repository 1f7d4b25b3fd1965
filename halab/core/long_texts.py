"""Shorten output that is too long for a notebook, by dropping its middle."""

import shlex

#: The longest output that a notebook should have, in characters. Longer ones make it hard to open.
MAX_CHARACTERS = 100_000
#: How many bytes a cell keeps from the beginning and from the end of a very long output.
KEPT, END = 4_000_000, 40_000
CUT_NOTICE = "\n[halab has dropped the middle of this output; redirect it into a file to get all]\n"


def shorten(text: str, where: str) -> str:
    """Return the text, without its middle if it is too long. `where` says how to see it all."""
    excess = len(text) - MAX_CHARACTERS
    if excess <= 0:
        return text
    half = MAX_CHARACTERS // 2
    return f"{text[:half]}\n[{excess} characters are left out; {where}]\n{text[-half:]}"


def append_with_limit(output: bytearray, more: bytes) -> None:
    """Append to an output, and drop its middle once it exceeds KEPT + END bytes."""
    output += more
    if len(output) > KEPT + len(CUT_NOTICE) + END:
        output[KEPT:-END] = CUT_NOTICE.encode()


def build_limit_filter(kept: int = KEPT) -> str:
    """Return a shell filter that passes only the first `kept` and the last END bytes."""
    # One more byte shows whether there is a rest. head(1) reads no more than it prints.
    rest = f"printf '\\n%s\\n' {shlex.quote(CUT_NOTICE.strip())}; tail -c {END}"
    return f'{{ head -c {kept}; [ "$(head -c 1 | wc -c)" = 0 ] || {{ {rest}; }}; }}'
