"""A verdict says each thing once, and in words. Every form of a verdict passes these rules."""

import ast
import re

from halab.core.plain_values import NODE, in_words, listed, once
from halab.grading.verdict_parts import Evidence, Parts, Row

#: What a machine has said, or the student has written. It stays as it is.
QUOTE = re.compile(r"`[^`\n]+`|\"[^\"\n]+\"|“[^”\n]+”")
VALUE = re.compile(
    rf"{QUOTE.pattern}|(?<![\w\])=$/-])(?P<start>[\[({{]|(?:None(?! of)|True|False)(?![\w-]))"
)
APACHE_START = r"(?:\(\d+\)[A-Za-z ]+: )?(AH\d{5}): "
APACHE_ERROR = re.compile(rf' ?{APACHE_START}.*?(?= {APACHE_START}| no listening|[`"”;]|$)')
SERIES = re.compile(
    rf"\b(\w+) on {NODE.pattern}: ([^,;()]+)"
    rf"(?:(?:, |; |\) \()\1 on {NODE.pattern}: \2(?![^,;)]))+"
)
#: A quote of this length, with blanks in it, is a message rather than a name or a value.
MESSAGE = 25
#: Beside a sentence, these observations add nothing.
BLANK = ("", "none", "nothing", "no")


def condensed(parts: Parts) -> Parts:
    """The same verdict without repeats, and without Python's notation."""
    if (
        not parts.observed and not parts.expected
    ):  # an error of the lab, or an `assert` whose values are its point
        return parts
    sentence, hint, more, expected = map(
        _plain, (parts.sentence, parts.hint, parts.more, parts.expected)
    )
    quotes = [one[1:-1].strip(" .") for one in QUOTE.findall(f"{sentence}\n{hint}")]
    quotes = [one for one in quotes if len(one) >= MESSAGE and " " in one]
    rows = once((row.of, _plain(row.text)) for row in parts.observed)
    observed = []
    for of, text in rows:
        bare = text.strip(" .")
        if sentence and not of and (bare in BLANK or _has(sentence, bare)):
            continue
        for one in quotes:
            text = re.sub(rf"{re.escape(one)}[ .]*$", "as quoted above", text)
        observed.append(Row(of=of, text=text))
    changes = {
        "sentence": sentence,
        "hint": hint,
        "more": more,
        "expected": "" if not observed and _has(sentence, expected) else expected,
        "observed": observed,
        "evidence": _new_evidence(parts.evidence, quotes),
    }
    return parts.model_copy(update=changes)


def _plain(text: str) -> str:
    return SERIES.sub(_for_all_nodes, _each_error_once(without_python(text)))


def _for_all_nodes(series: re.Match[str]) -> str:
    """`A on node01: failed, A on node02: failed` becomes `A on node01 and node02: failed`."""
    nodes = dict.fromkeys(re.findall(rf" on ({NODE.pattern}): ", series[0]))
    return f"{series[1]} on {listed(nodes)}: {series[2]}"


def _each_error_once(text: str) -> str:
    """Apache repeats an error for each site or address, and its agent joins these lines."""
    known = set()

    def first(error: re.Match[str]) -> str:
        if error[1] in known:
            return ""
        known.add(error[1])
        return error[0]

    return APACHE_ERROR.sub(first, text)


def _has(sentence: str, words: str) -> bool:
    return " " in words and bool(re.search(rf"(?i)(?<!\w){re.escape(words)}(?!\w)", sentence))


def _new_evidence(evidence: list[Evidence], quotes: list[str]) -> list[Evidence]:
    """Leave out the messages that the verdict has already. A difference of files stays whole."""
    found = []
    known: set[str] = set()
    for one in evidence:
        lines = []
        for line in map(_each_error_once, one.lines):
            quoted = any(quote in line and len(line) < len(quote) + 60 for quote in quotes)
            if line.startswith(("+ ", "- ")) or not (quoted or line in known):
                lines.append(line)
        known.update(line for line in lines if ": " in line)
        if lines or not one.lines or not one.title.endswith(":"):
            found.append(Evidence(title=one.title, lines=lines, table=one.table))
    return found


def without_python(text: str) -> str:
    """Put the values into words that a check has printed into its text.

    >>> without_python("it runs on ('a', 'b'), not on [] or None: `f([])`, corosync[7], (98)")
    'it runs on a, b, not on none or nothing: `f([])`, corosync[7], (98)'
    """
    position = 0
    while found := VALUE.search(text, position):
        start, position = found.span()
        if found["start"] and (printed := _printed_value(text[start:], found["start"])):
            words = in_words(ast.literal_eval(printed))
            text = text[:start] + words + text[start + len(printed) :]
            position = start + len(words)
    return text


def _printed_value(text: str, start: str) -> str:
    """The beginning of the text, if Python prints a value exactly like that; else empty."""
    if start.isalpha():
        return start
    for end in re.finditer(r"[\])}]", text[:2000]):
        printed = text[: end.end()]
        try:
            # A set has no fixed order.
            return printed if sorted(repr(ast.literal_eval(printed))) == sorted(printed) else ""
        except SyntaxError, ValueError, TypeError, MemoryError, RecursionError:
            continue
    return ""
