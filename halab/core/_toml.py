"""TOML files as people's editors save them."""

import codecs
import tomllib
from typing import Any


def parse(content: bytes) -> dict[str, Any]:
    """Parse a file that may begin with a byte order mark. Raises ValueError.

    Editors on Windows write that mark, and `>` in Windows PowerShell writes UTF-16.
    """
    wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        text = content.decode("utf-16" if wide else "utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not UTF-8; save the file as UTF-8") from None
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        if "\N{NO-BREAK SPACE}" in text:  # it comes from web pages, and editors do not show it
            raise ValueError(f"{error}; the file has no-break spaces") from None
        raise
