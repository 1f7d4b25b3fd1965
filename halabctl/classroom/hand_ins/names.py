"""Normalize people's names and column titles, so that their spellings can be compared."""

import re
import unicodedata


def normalize(name: str) -> str:
    """Return a name in lower case, and without accents, blanks, dots and the like."""
    letters = unicodedata.normalize("NFKD", name.casefold())
    return "".join(letter for letter in letters if letter.isalnum())


def split_words(name: str) -> list[str]:
    """Split a name into its words, and normalize each of them."""
    return [normalize(word) for word in re.findall(r"[^\W_]+", unicodedata.normalize("NFC", name))]
