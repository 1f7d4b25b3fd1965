"""Values in words, because a student need not know how Python writes them."""

import re
from collections.abc import Iterable, Mapping

NODE = re.compile(r"[a-z]{3,12}\d\d")
#: How a dataclass, a named tuple or a model prints itself unless it has words of its own.
RECORD = re.compile(r"\w+\(\w+=")


def listed(names: Iterable[object]) -> str:
    """Names as a sentence has them.

    >>> listed(["a", "b", "c"]), listed(["a"]), listed([])
    ('a, b and c', 'a', 'none')
    """
    *first, last = [str(name) for name in names] or ["none"]
    return f"{', '.join(first)} and {last}" if first else last


def in_words(value: object) -> str:
    """Any value, however deeply it is nested.

    >>> in_words({"node01": (), "node02": [], "node03": [None, True]})
    'node01 and node02: none; node03: nothing, yes'
    """
    if value is None:
        return "nothing"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, str):
        return str(value)
    if isinstance(value, bytes):
        return value.decode(errors="replace")
    if isinstance(value, Exception):
        return str(getattr(value, "one_line", value))
    if isinstance(value, Mapping):
        rows = once((str(key), in_words(one) or "nothing") for key, one in value.items())
        return "; ".join(f"{key}: {text}" for key, text in rows) or "nothing"
    if RECORD.match(str(value)):
        fields = value._asdict() if hasattr(value, "_asdict") else getattr(value, "__dict__", {})
        return in_words({name.replace("_", " "): one for name, one in fields.items()})
    if isinstance(value, (set, frozenset)):
        return ", ".join(sorted(map(in_words, value))) or "none"
    if isinstance(value, (list, tuple)):
        return ", ".join(map(in_words, value)) or "none"
    return str(value)


def once(rows: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Merge the rows (name, text) of nodes whose texts are equal, apart from their own names.

    >>> once([("node01", "node01 is off"), ("node02", "node02 is off"), ("node03", "on")])
    [('node01 and node02', 'the node is off'), ('node03', 'on')]
    """
    rows = list(dict.fromkeys(rows))
    texts = [text for _, text in rows]
    groups: dict[object, list[tuple[str, str]]] = {}
    for name, text in rows:
        key: object
        if not NODE.fullmatch(name):
            key = (name, text)  # not a node, so the row stays alone
        elif texts.count(text) > 1:
            key = text
        else:
            key = _about_itself(name, text)
        groups.setdefault(key, []).append((name, text))

    merged = []
    for shared_text, group in groups.items():
        if len(group) == 1:
            merged.append(group[0])
        else:
            merged.append((listed(name for name, _ in group), str(shared_text)))
    return merged


def _about_itself(name: str, text: str) -> str:
    return "itself" if text == name else re.sub(rf"(?<!\S){name}(?![\w/-])", "the node", text)
