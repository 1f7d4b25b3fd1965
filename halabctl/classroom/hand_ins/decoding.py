"""Names and tables in the encodings that people's programs write."""

import codecs
import re
import unicodedata
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise

from charset_normalizer import from_bytes

#: What Windows, DOS (in zip files) and old Macs write for the Latin alphabet.
LATIN = ("cp1252", "cp1250", "cp850", "mac_roman")
OTHER_SCRIPTS = ("gb18030", "big5", "cp932", "cp949", "cp1251", "cp866", "cp1253")
MARKS = {codecs.BOM_UTF8: "utf-8-sig", codecs.BOM_UTF16_LE: "utf-16", codecs.BOM_UTF16_BE: "utf-16"}


def encoding(data: bytes) -> str:
    """The likeliest encoding of a text. A few names are too little to be sure: see `spellings`."""
    for mark, name in MARKS.items():
        if data.startswith(mark):
            return name
    if data[:400].count(0) > len(data[:400]) / 4:
        return "utf-16-le" if data[0] else "utf-16-be"
    with suppress(UnicodeDecodeError):
        data.decode()
        return "utf-8"
    # In the Latin alphabet, letters beyond ASCII seldom follow each other.
    runs = re.findall(rb"[\x80-\xff]+", data)
    latin = sum(map(len, runs)) < 1.5 * len(runs)
    candidates = LATIN if latin else OTHER_SCRIPTS
    fitting = [name for name in candidates if _gives_letters(data, name)]
    if latin and fitting:
        return fitting[0]
    for name in fitting:  # an alphabet with capitals, if they stand where those of names do
        foreign = re.findall(r"[^\x00-\x7f]+", data.decode(name))
        if all(word.istitle() and len(word) > 2 for word in foreign):
            return name
    if fitting[:1] == ["gb18030"] and _gives_letters(data, "gb2312"):  # only common characters
        return "gb18030"
    best = from_bytes(data, cp_isolation=list(fitting or candidates)).best()
    return best.encoding if best else (fitting or ["cp1252"])[0]


def _gives_letters(data: bytes, name: str) -> bool:
    """True if all characters beyond ASCII are such as names have."""
    try:
        text = data.decode(name)
    except UnicodeDecodeError:
        return False
    odd_capital = any(a.islower() and b.isupper() and not b.isascii() for a, b in pairwise(text))
    return not odd_capital and all(c.isascii() or c.isalpha() or c in "\xa0’–·・" for c in text)


def spellings(name: str) -> Iterator[str]:
    """A name, and then what it would be if some program had taken the wrong encoding."""
    yield name
    if name.isascii():
        return
    names = ("utf-8", "cp437", *LATIN, *OTHER_SCRIPTS)
    for wrong in names:
        for right in names:
            with suppress(UnicodeError):
                yield name.encode(wrong, "surrogateescape").decode(right)


def plain(name: str) -> str:
    """A name in lower case, and without accents, blanks, dots and the like."""
    letters = unicodedata.normalize("NFKD", name.casefold())
    return "".join(letter for letter in letters if letter.isalnum())


def words(name: str) -> list[str]:
    """The plain words of a name."""
    return [plain(word) for word in re.findall(r"[^\W_]+", unicodedata.normalize("NFC", name))]
