"""Decode text files as people's editors save them: settings, notebooks, rosters, saved CIBs."""

import json


def decode_unicode(content: bytes, errors: str = "strict") -> str:
    """Decode UTF-8, UTF-16 or UTF-32, and drop a byte order mark. Raises UnicodeDecodeError.

    Editors on Windows write that mark, and `>` in Windows PowerShell writes UTF-16. Without a mark,
    UTF-16 and UTF-32 must begin with an ASCII character (RFC 4627, section 3).
    """
    return content.decode(json.detect_encoding(content), errors)
