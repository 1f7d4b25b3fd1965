"""Parse TOML files in the encodings that people's editors use, with helpful errors."""

import tomllib
from typing import Any

from halab.core.unicode_files import decode_unicode


def parse(content: bytes) -> dict[str, Any]:
    """Parse a file in UTF-8 or UTF-16. Raises ValueError."""
    try:
        text = decode_unicode(content)
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not UTF-8; save the file as UTF-8") from None
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        if "\N{NO-BREAK SPACE}" in text:  # it comes from web pages, and editors do not show it
            raise ValueError(f"{error}; the file has no-break spaces") from None
        raise
