"""Remove the repetitions from a verdict, before `verdict_prose` puts it into words."""

import re

from halab.core.plain_values import merge_equal_rows
from halab.grading.verdict_parts import Evidence, Parts, Row

#: Text in backticks or in quotation marks: a machine's output, or what the student wrote.
QUOTE = re.compile(r"`[^`\n]+`|\"[^\"\n]+\"|“[^”\n]+”")
#: The start of an error of Apache, such as `(98)Address already in use: AH00072: `.
APACHE_START = r"(?:\(\d+\)[A-Za-z ]+: )?(AH\d{5}): "
#: One error of Apache, up to the next one or to the end of the quote. The group is its code.
APACHE_ERROR = re.compile(rf' ?{APACHE_START}.*?(?= {APACHE_START}| no listening|[`"”;]|$)')
#: A quote of this length, with blanks in it, is a message rather than a name or a value.
MIN_MESSAGE_LENGTH = 25
#: A log line only repeats a quote if it has fewer than so many other characters.
MAX_PREFIX_LENGTH = 60
#: Beside a sentence, these observations add nothing.
BLANK = ("", "none", "nothing", "no")


def condense(parts: Parts) -> Parts:
    """Return the verdict without the observations and evidence that only repeat something."""
    if not parts.observed and not parts.expected:
        return parts  # an error of the lab, or an `assert`: its message stays as it is
    sentence, hint = (
        _drop_repeated_apache_errors(parts.sentence),
        _drop_repeated_apache_errors(parts.hint),
    )
    quotes = _list_quoted_messages(f"{sentence}\n{hint}")
    observed = _condense_rows(parts.observed, sentence, quotes)
    expected = _drop_repeated_apache_errors(parts.expected)
    if not observed and _has_phrase(sentence, expected):
        expected = ""
    changes = {
        "sentence": sentence,
        "hint": hint,
        "more": _drop_repeated_apache_errors(parts.more),
        "expected": expected,
        "observed": observed,
        "evidence": _condense_evidence(parts.evidence, quotes),
    }
    return parts.model_copy(update=changes)


def _list_quoted_messages(text: str) -> list[str]:
    """Return the long quotes in a text, without their quotation marks."""
    quotes = [quote[1:-1].strip(" .") for quote in QUOTE.findall(text)]
    return [quote for quote in quotes if len(quote) >= MIN_MESSAGE_LENGTH and " " in quote]


def _condense_rows(rows: list[Row], sentence: str, quotes: list[str]) -> list[Row]:
    """Merge the rows of nodes that say the same, and leave out what the sentence has said."""
    new_rows = []
    for subject, text in merge_equal_rows(
        (row.of, _drop_repeated_apache_errors(row.text)) for row in rows
    ):
        bare_text = text.strip(" .")
        adds_nothing = bare_text in BLANK or _has_phrase(sentence, bare_text)
        if sentence and not subject and adds_nothing:
            continue
        for quote in quotes:
            text = re.sub(rf"{re.escape(quote)}[ .]*$", "as quoted above", text)
        new_rows.append(Row(of=subject, text=text))
    return new_rows


def _condense_evidence(evidence: list[Evidence], quotes: list[str]) -> list[Evidence]:
    """Leave out the messages that the verdict has already. A diff of files stays whole."""
    new_evidence = []
    shown_messages: set[str] = set()
    for piece in evidence:
        lines = []
        for line in map(_drop_repeated_apache_errors, piece.lines):
            is_diff = line.startswith(("+ ", "- "))
            if is_diff or not (line in shown_messages or _repeats_quote(line, quotes)):
                lines.append(line)
        shown_messages.update(line for line in lines if ": " in line)
        # A title that ends with a colon makes no sense once its lines are gone.
        is_emptied = bool(piece.lines) and not lines and piece.title.endswith(":")
        if not is_emptied:
            new_evidence.append(Evidence(title=piece.title, lines=lines, table=piece.table))
    return new_evidence


def _repeats_quote(line: str, quotes: list[str]) -> bool:
    return any(quote in line and len(line) < len(quote) + MAX_PREFIX_LENGTH for quote in quotes)


def _drop_repeated_apache_errors(text: str) -> str:
    """Keep the first error of each code. Apache repeats an error for each site or address."""
    codes = set()

    def keep_if_new(error: re.Match[str]) -> str:
        if error[1] in codes:
            return ""
        codes.add(error[1])
        return error[0]

    return APACHE_ERROR.sub(keep_if_new, text)


def _has_phrase(sentence: str, phrase: str) -> bool:
    """Tell whether a sentence contains this phrase of several words."""
    return " " in phrase and bool(re.search(rf"(?i)(?<!\w){re.escape(phrase)}(?!\w)", sentence))
