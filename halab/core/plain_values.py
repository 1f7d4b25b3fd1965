"""Put Python values into words for messages, so that students need not read Python's syntax."""

import re
from collections.abc import Iterable, Mapping

#: The name of a node, such as `pacemaker01`.
NODE_NAME = re.compile(r"[a-z]{3,12}\d\d")
#: Stands for the names of all nodes.
EVERY_NODE = "every node"
_COMMA, _AND = ", ", " and "
#: One node, or all of them; and several of these, as `listed` joins them.
NODE = re.compile(f"{NODE_NAME.pattern}|{EVERY_NODE}")
LISTED_NODES = re.compile(f"(?:{NODE.pattern})(?:(?:{_COMMA}|{_AND})(?:{NODE.pattern}))*")
#: The default text of a dataclass, a named tuple or a model: `Name(field=…`.
DEFAULT_REPR = re.compile(r"\w+\(\w+=")


def listed(names: Iterable[object]) -> str:
    """Join names as in a sentence, with commas and a final "and".

    >>> listed(["a", "b", "c"]), listed(["a"]), listed([])
    ('a, b and c', 'a', 'none')
    """
    *first, last = [str(name) for name in names] or ["none"]
    return _COMMA.join(first) + _AND + last if first else last


def in_words(value: object) -> str:
    """Return any value as plain words, however deeply it is nested.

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
        rows = merge_equal_rows(
            (str(key), in_words(item) or "nothing") for key, item in value.items()
        )
        return "; ".join(f"{key}: {text}" for key, text in rows) or "nothing"
    if DEFAULT_REPR.match(str(value)):
        fields = value._asdict() if hasattr(value, "_asdict") else getattr(value, "__dict__", {})
        return in_words({name.replace("_", " "): item for name, item in fields.items()})
    if isinstance(value, (set, frozenset)):
        return ", ".join(sorted(map(in_words, value))) or "none"
    has_own_text = type(value).__str__ is not object.__str__  # as a named tuple may have
    if isinstance(value, (list, tuple)) and not has_own_text:
        return ", ".join(map(in_words, value)) or "none"
    return str(value)


def merge_equal_rows(rows: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Merge the rows (name, text) of nodes whose texts are equal, apart from their own names.

    >>> rows = [("node01", "node01 is off"), ("node02", "node02 is off"), ("node03", "on")]
    >>> merge_equal_rows(rows)
    [('node01 and node02', 'the node is off'), ('node03', 'on')]
    """
    rows = list(dict.fromkeys(rows))
    texts = [text for _, text in rows]
    # Rows with the same key are merged. For a node, the key is the text of the merged row.
    groups: dict[object, list[tuple[str, str]]] = {}
    for name, text in rows:
        key: object
        if not NODE_NAME.fullmatch(name):
            key = (name, text)  # not a node, so the row stays alone
        elif texts.count(text) > 1:
            key = text
        else:
            key = _replace_own_name(name, text)
        groups.setdefault(key, []).append((name, text))

    merged = []
    for shared_text, group in groups.items():
        if len(group) == 1:
            merged.append(group[0])
        else:
            merged.append((listed(name for name, _ in group), str(shared_text)))
    return merged


def _replace_own_name(name: str, text: str) -> str:
    """Replace a node's name in its own text, so that the texts of two nodes can be compared."""
    return "itself" if text == name else re.sub(rf"(?<!\S){name}(?![\w/-])", "the node", text)
