"""Recover the names of files that an old packer has written in its system's encoding.

A zip file does not say which encoding that is. Without a roster, these names become the students'
ids in the results, so a change to the guess could split a student's grades in the middle of a term.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise

from charset_normalizer import from_bytes

#: What Windows, DOS and old Macs write for the Latin alphabet.
LATIN = ("cp1252", "cp1250", "cp850", "mac_roman")
OTHER_SCRIPTS = ("gb18030", "big5", "cp932", "cp949", "cp1251", "cp866", "cp1253")
#: Characters beyond ASCII that a name may have besides letters.
NAME_PUNCTUATION = "\xa0’–·・"


def guess_encoding(names: bytes) -> str:
    """Return the likeliest encoding of some file names. `list_spellings` mends a wrong guess."""
    with suppress(UnicodeDecodeError):
        names.decode()
        return "utf-8"
    # In the Latin alphabet, letters beyond ASCII seldom follow each other.
    runs = re.findall(rb"[\x80-\xff]+", names)
    is_latin = sum(map(len, runs)) < 1.5 * len(runs)
    candidates = LATIN if is_latin else OTHER_SCRIPTS
    fitting = [encoding for encoding in candidates if _is_like_names(names, encoding)]
    if is_latin and fitting:
        return fitting[0]
    for encoding in fitting:  # Cyrillic and Greek names begin with a capital
        words = re.findall(r"[^\x00-\x7f]+", names.decode(encoding))
        if all(word.istitle() and len(word) > 2 for word in words):
            return encoding
    if "gb18030" in fitting and _is_like_names(names, "gb2312"):  # only common Chinese characters
        return "gb18030"
    if best := from_bytes(names, cp_isolation=list(fitting or candidates)).best():
        return best.encoding
    return fitting[0] if fitting else "cp1252"


def _is_like_names(names: bytes, encoding: str) -> bool:
    """Tell whether an encoding gives only characters that people's names have."""
    try:
        text = names.decode(encoding)
    except UnicodeDecodeError:
        return False
    for before, letter in pairwise(text):
        if before.islower() and letter.isupper() and not letter.isascii():
            return False
    return all(char.isascii() or char.isalpha() or char in NAME_PUNCTUATION for char in text)


def list_spellings(name: str) -> Iterator[str]:
    """Yield a name, and then what it would be if some program had taken the wrong encoding."""
    yield name
    if name.isascii():
        return
    encodings = ("utf-8", "cp437", *LATIN, *OTHER_SCRIPTS)
    for wrong in encodings:
        for right in encodings:
            with suppress(UnicodeError):
                yield name.encode(wrong, "surrogateescape").decode(right)
