"""Recognize the lines that mark a solution in a cell, and the secret parts of nbgrader and otter.

Authors write markers with any case, blanks and signs, and `tidy` gives them one form. If the
markers of a cell leave a doubt, the whole cell counts as a solution, so an author's mistake (a
"slip") never shows a solution to students.
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from functools import lru_cache

lazy from nbformat import NotebookNode

BEGIN, END = "### BEGIN SOLUTION", "### END SOLUTION"
KINDS = ("SOLUTION", "HIDDEN TESTS", "MARK SCHEME")
#: The letters of a marker -> its two parts.
MARKERS = {
    f"{edge}{kind}".replace(" ", ""): (edge, kind) for edge in ("BEGIN", "END") for kind in KINDS
}
#: A marker in a line that has other text too.
INLINE_MARKER = re.compile(
    r"(BEGIN|END)[\s_-]*(SOLUTION|HIDDEN\sTEST|MARK\sSCHEME)"
    r"|(?i:(#|<!--)\s*(begin|end)[\s_-]*(solution|hidden\stest|mark\sscheme))"
)
#: Half a marker, or a tag, alone on its line.
HALF_MARKER = re.compile(r"##+ *(BEGIN|SOLUTION)[ #:]*|(?i:[# ]*</?solution>)")
#: The first and the second word of a line that its author may mean as a marker.
EDGES = ("BEGIN", "START", "END", "STOP")
SECRETS = ("SOLUTION", "ANSWER", "HIDDEN", "HIDDENTESTS", "MARKSCHEME")
#: The form of our markers around any words. Other programs mark their blocks with a single #.
ANY_KIND_MARKER = re.compile(r"(?i)\s*##+\s*(BEGIN|END)[\s_:-]+(.+)")
#: The words for a solution or an answer in other languages.
TRANSLATED_SOLUTION_WORDS = (
    r"(MUSTER)?L(Ö|OE?)SUNG|ANTWOO?RT|ANTWOORD|OPLOSSING|L[ÖØ]SNING|SOLU[CÇZT]\w+|RESPUESTA"
    r"|R[EI]SPOSTA|R[EÉ]PONSE|CORRIG[EÉ]|ROZWI[AĄ]ZANIE|ŘEŠENÍ|РЕШЕНИЕ|解答|答案"
)
#: A marker in another language, such as `# ANFANG LÖSUNG`. Here a single # is enough.
TRANSLATED_MARKER = re.compile(
    r"(?i)\s*(#|<!--|==)\W*(BEGINN?|START|ANFANG|D[EÉ]BUT|INI[CZ]IO|ENDE?|FINE?)[\s_:-]+"
    rf"({TRANSLATED_SOLUTION_WORDS})[\W\d]*"
)
#: Kinds of `### BEGIN` blocks that init scripts and grub.cfg have, and that hide nothing.
HARMLESS_KINDS = ("INIT INFO", "ETC GRUB D")
#: A shell's here-document, from `<<WORD` to the line `WORD`.
HERE_DOCUMENT = re.compile(r"""(?ms)(?<!<)<<-?[ \t]*['"\\]?(\w+)\b[^\n]*\n.*?^[ \t]*\1$""")
#: otter's mark at the end of a line, also after the comment signs of other languages.
LINE_MARK = re.compile(
    r"(#|//|--\s|;|%|<!--|/\*)\s*SOLUTION(?![\w=/.-]\S)(?![\w=])"
    r"|\S\s+(#+|//)\s*(?i:solution(\s+no\s+prompt)?)\s*$"
)
#: The other marks with which otter keeps lines from students.
IGNORE_MARK = re.compile(r"#\s*(IGNORE\s*$|(?i:begin\s*ignore\s*$))|^\s*(?i:##\s*ignore\s*##)")
#: The words of a title that announces a solution. "Your answer" and "Solution steps" do not.
SECRET_TITLE = re.compile(
    r"(?!ANSWER (THE|THIS|QUESTIONS|BELOW)\b)"  # an order to the student
    r"((CLICK|HERE|TO|FOR|SHOW|SEE|VIEW|REVEAL|EXPAND|OPEN|HIDE|SPOILER|HINTS? AND|THE|AN?|ONE|OUR"
    r"|MY|MODEL|SAMPLE|EXAMPLE|SUGGESTED|POSSIBLE|REFERENCE|CORRECT|RIGHT|OFFICIAL|FULL|SHORT|FINAL"
    r"|EXPECTED|PROPOSED|INTENDED|RECOMMENDED|ME|IS|NOTES?"
    r"|WORKED|ALTERNATIVE|TEACHERS?|INSTRUCTORS?|S|EXERCISE|TASK|QUESTION|Q?\d+) )*"
    rf"(ANSWER|{TRANSLATED_SOLUTION_WORDS}|MARK(ING)? SCHEME|SPOILER|FOR (TEACHER|INSTRUCTOR)"
    r"|(TEACHER|INSTRUCTOR) ?S? (ONLY|NOTE))(S|EN)?"
    r"( KEY| SKETCH| BELOW| AND EXPLANATION| CLICK .*| FOR (TEACHER|INSTRUCTOR)S?"
    r"|( TO| FOR| OF)?( THE| THIS)?"
    r"( (EXERCISE|TASK|QUESTION|PROBLEM|PART)S?( \w+)?)?( Q?\d+[A-Z]?| [A-Z])*)"
)
#: Where a line of text has a title: in a fold, in emphasis, or from its start up to a colon.
FOLD = re.compile(r"(?is)<summary\b[^>]*>(.*?)</summary>")
EMPHASIS = re.compile(r"(?:\*+|\b_+|(?i:<(?:b|strong|em|i|h\d)>))([A-Z][^*_<]*)[*_<]")
LINE_START = re.compile(
    r"\s*(?:[`:]{3,}\s*\{[\w-]+\}|[!?]{3}\+? \w+(?= \"))?(.*?)(?::|\s[-–—]\s|$)"
)
#: sphinx-exercise's directive, and the classes of a box with a solution.
SOLUTION_BOX = re.compile(
    r"""(?i)\s*[`:]{3,}\s*\{?\.?solution|.*\bclass(=["']|: )[\w ]*\bsolution\b"""
)
#: otter's headings of a hidden test.
HIDDEN_TEST_HEADING = re.compile(r"(?i)\s*(#+\s*hidden(\s*tests?)?[\s#]*(:|$)|hidden:\s*true\s*$)")
#: The tag of a cell that students may see, whatever the marks of other tools suggest.
FOR_STUDENTS = "for-students"
#: Jupyter Book's tags for a cell that readers do not see (myst-nb, "Hide cell contents").
REMOVING_TAGS = {"REMOVE-CELL", "REMOVE_CELL", "REMOVE-INPUT", "REMOVE_INPUT"}
#: Size of the caches: an edition reads each line of the course several times.
CACHE_SIZE = 20_000


def match_parts(*kinds: str) -> re.Pattern[str]:
    """Return a pattern for a marked part of one of these kinds, with its tidy markers."""
    return re.compile(rf"(?ms)^[ \t]*### BEGIN ({'|'.join(kinds)})\n.*?^[ \t]*### END \1$\n?")


def split_words(line: str) -> list[str]:
    """Return the words of a line, in capitals."""
    return re.findall(r"[^\W_]+", unicodedata.normalize("NFKC", line).upper())


@lru_cache(maxsize=CACHE_SIZE)
def parse_marker(line: str) -> tuple[str, str] | None:
    """Return (BEGIN or END, one of KINDS) if the line is a marker; else None."""
    return MARKERS.get("".join(split_words(line)))


@lru_cache(maxsize=CACHE_SIZE)
def resembles_marker(line: str) -> bool:
    """Tell whether a line may be meant as a marker. Text in backticks does not count."""
    if INLINE_MARKER.search(re.sub(r"`[^`]*`", "", line)) or HALF_MARKER.fullmatch(line.strip()):
        return True
    if TRANSLATED_MARKER.fullmatch(unicodedata.normalize("NFKC", line)):
        return True
    if not (line.isupper() or line.lstrip().startswith(("#", "<!--", "=="))):
        return False
    line_words = [
        word for word in split_words(line) if word not in ("OF", "HERE") and not word.isdigit()
    ]
    if not 0 < len(line_words) <= 3:
        return False
    # The word for the edge may come first ("BEGIN SOLUTION") or last ("SOLUTION END").
    for edge, rest in ((line_words[0], line_words[1:]), (line_words[-1], line_words[:-1])):
        secret = "".join(rest)
        # Short words are near too many others, as in "## Solution steps" and "# start solr".
        is_edge = edge in EDGES or is_near(edge, ("BEGIN", "END"), 0.65)
        # The same letters in another order, such as EDN.
        is_swapped = sorted(edge) in map(sorted, EDGES)
        if (is_edge or is_swapped) and (secret in ("SOL", "SOLN") or is_near(secret, SECRETS, 0.8)):
            return True
    return is_near("".join(line_words), MARKERS, 0.87)


def is_near(word: str, known: Iterable[str], cutoff: float) -> bool:
    """Tell whether a word may be a known one with a typo.

    The first letter must be right, or SEND would count as END.
    """
    alike = [candidate for candidate in known if candidate[0] == word[:1]]
    return bool(get_close_matches(word, alike, cutoff=cutoff))


def tidy(notebook: NotebookNode, complete: bool = True, foreign: bool = True) -> dict[int, str]:
    """Give all markers of a notebook their usual form, and mark doubtful cells as solutions.

    Returns the index of each doubtful cell -> a message for its author. With `complete`, each
    exercise must have a solution. With `foreign`, other tools' marks for secrets make a cell
    doubtful, too.
    """
    slips = {}
    unclosed_index = None  # the last cell with markers, if its last one is a BEGIN
    for index, cell in enumerate(notebook.cells):
        lines = re.split(r"\r\n?|\n", cell.source)
        edges = [parsed[0] for parsed in map(parse_marker, lines) if parsed]
        if edges:
            if unclosed_index is not None and edges[0] == "END":  # a solution of several cells
                for between in notebook.cells[unclosed_index + 1 : index]:
                    mark_as_solution(between)
            unclosed_index = index if edges[-1] == "BEGIN" else None
        try:
            cell.source = tidy_text(lines)
            if complete and not is_removed(cell):
                if foreign:
                    refuse_foreign_marks(cell)
                require_solution(cell)
        except ValueError as slip:
            slips[index] = str(slip)
            mark_as_solution(cell)
    return slips


def tidy_text(lines: list[str]) -> str:
    """Join a cell's lines, with tidy markers. Raises ValueError unless these come in pairs."""
    tidy_lines, open_kind = [], ""
    for number, line in enumerate(lines, 1):
        parsed = parse_marker(line)
        if not parsed:
            if not open_kind and resembles_marker(line):
                raise ValueError(
                    f"line {number} looks like a marker; write {BEGIN} or {END} alone on its line"
                )
            tidy_lines.append(line)
            continue
        edge, kind = parsed
        if open_kind and parsed != ("END", open_kind):
            raise ValueError(f"### END {open_kind} is missing above line {number}")
        if not open_kind and edge == "END":
            raise ValueError(f"### BEGIN {kind} is missing above line {number}")
        open_kind = kind if edge == "BEGIN" else ""
        indent = re.sub(r"[^\t]", " ", line.removesuffix(line.lstrip()))
        tidy_lines.append(f"{indent}### {edge} {kind}")
    if open_kind:
        raise ValueError(f"### END {open_kind} is missing")
    text = "\n".join(tidy_lines)
    refuse_unknown_pair(text)
    return text


def refuse_unknown_pair(text: str) -> None:
    """Raise ValueError if students would see a part that is marked in other words than ours."""
    open_kinds = set()
    for line in HERE_DOCUMENT.sub("", match_parts(*KINDS).sub("", text)).splitlines():
        if match := ANY_KIND_MARKER.match(line):
            kind = " ".join(split_words(match[2]))
            if match[1].upper() == "BEGIN":
                open_kinds.add(kind)
            elif kind in open_kinds and not kind.startswith(HARMLESS_KINDS):
                raise ValueError(
                    f"### BEGIN {kind} is no known marker; write {BEGIN} and {END}, "
                    "or a single # if students may see that part"
                )


def refuse_foreign_marks(cell: NotebookNode) -> None:
    """Raise ValueError if students would see what a tidy cell marks as secret in another way."""
    if FOR_STUDENTS.upper() in list_tags(cell):
        return
    if place := next(find_foreign_marks(cell), None):
        raise ValueError(
            f"{place} marks a solution or another secret; put that part between {BEGIN} and "
            f'{END}, or give the cell the tag "{FOR_STUDENTS}" if students may see it'
        )


def find_foreign_marks(cell: NotebookNode) -> Iterator[str]:
    """Yield the place of each tag or line that may mark a secret outside our markers."""
    if BEGIN not in cell.source:
        for tag in list_tags(cell):
            is_for_teachers = re.match("(FOR.)?(TEACHER|INSTRUCTOR)", tag)
            # `require_solution` deals with the tag "solution" itself.
            if tag != "SOLUTION" and (
                names_solution(tag) or is_for_teachers or tag in REMOVING_TAGS
            ):
                yield f'the tag "{tag.lower()}"'
    yield from find_marked_lines(cell.source, cell.cell_type)


@lru_cache(maxsize=CACHE_SIZE)
def find_marked_lines(source: str, cell_type: str) -> tuple[str, ...]:
    """Return the place of each line of a cell that may mark a secret outside our markers."""
    places = []
    # Reduce each marked part to its first marker, and put each fold's title on one line. Both keep
    # their newlines, so that the line numbers stay right.
    text = match_parts(*KINDS).sub(lambda match: BEGIN + "\n" * match[0].count("\n"), source)
    text = FOLD.sub(lambda match: " ".join(match[0].split()) + "\n" * match[0].count("\n"), text)
    lines = text.split("\n")
    is_code = cell_type == "code"
    is_otter_cell = cell_type == "raw" or "```otter" in text
    for number, line in enumerate(lines, 1):
        plain = re.sub(r"(?<!`)`[^`]+`", "code", line)
        has_tests = is_otter_cell and split_words(line) == ["BEGIN", "TESTS"]
        is_mark = bool(has_tests or LINE_MARK.search(plain) or IGNORE_MARK.search(plain))
        # Elsewhere, a line in lower case may be the rest of a wrapped sentence, and no title.
        begins_paragraph = number == 1 or not lines[number - 2].strip()
        if begins_paragraph:
            plain = plain[:1].upper() + plain[1:]
        rest = find_text_after_secret_title(plain, is_code)
        if rest is not None:
            below = re.sub(r"</?\w+>", "", "\n".join([rest, *lines[number:]]))
            # Such a title is harmless if our own marker follows it at once.
            is_mark = is_mark or not below.lstrip(":*_ \t\n").startswith(BEGIN)
        if is_mark or (cell_type != "markdown" and HIDDEN_TEST_HEADING.match(line)):
            places.append(f'line {number} ("{line.strip()[:60]}")')
    return tuple(places)


@lru_cache(maxsize=CACHE_SIZE)
def find_text_after_secret_title(line: str, is_code: bool) -> str | None:
    """Return the rest of a line after a title such as `**Answer:**`; None without such a title."""
    if is_code and not line.lstrip().startswith(("#", "<", "**")):
        return None
    if SOLUTION_BOX.match(line):
        return ""
    titles = [*FOLD.finditer(line), *EMPHASIS.finditer(line), *re.finditer("^#+ (.*)", line)]
    # Blank out HTML tags and parentheses, and keep the positions of everything else.
    bare = re.sub(r"</?\w[^>]*>|\([^)]*\)", lambda match: " " * len(match[0]), line)
    # A line that begins in lower case, or ends like a sentence, is no title.
    if not re.match(r"[\s>]*[a-z]|[^:#]*[.?,]\s*$", line) and (start := LINE_START.match(bare)):
        titles.append(start)
    for title in titles:
        text = re.sub(r"<[^>]*>", " ", title[1])
        for reading in (text, re.sub(r"\(.*?\)", " ", text)):
            if SECRET_TITLE.fullmatch(" ".join(split_words(reading))):
                return line[title.end(1) :].removeprefix("</summary>")
    return None


def is_removed(cell: NotebookNode) -> bool:
    """Tell whether all editions leave this cell out.

    Jupyter Book's tags do not remove code, because students may need it as a setup.
    """
    if cell.metadata.get("nbgrader", {}).get("remove"):
        return True
    return cell.cell_type != "code" and not REMOVING_TAGS.isdisjoint(list_tags(cell))


def names_solution(name: str) -> bool:
    """Tell whether a tag, a key or a path names a solution: `solution-cell`, not `no-solution`."""
    name_words = set(split_words(name))
    is_named = name_words & {"SOLUTION", "SOLUTIONS", "ANSWER", "ANSWERS"}
    return bool(is_named) and not name_words & {"NO", "WITHOUT", "YOUR", "STUDENT"}


def require_solution(cell: NotebookNode) -> None:
    """Raise ValueError if a cell's metadata promise a solution, and no markers enclose one."""
    for match in match_parts("SOLUTION").finditer(cell.source):
        if "".join(match[0].splitlines()[1:-1]).strip():
            return
    description = cell.metadata.get("halab")
    is_exercise = isinstance(description, dict) and "exercise" in description
    if is_exercise or "SOLUTION" in list_tags(cell):
        raise ValueError(f"its solution does not stand between {BEGIN} and {END}")
    if cell.metadata.get("nbgrader", {}).get("solution"):
        mark_as_solution(cell)  # nbgrader, too, takes the whole cell as the solution


def list_tags(cell: NotebookNode) -> list[str]:
    """Return a cell's tags in capitals. A single tag may be a string instead of a list."""
    given = cell.metadata.get("tags", ())
    return [tag.upper() for tag in ([given] if isinstance(given, str) else given)]


def mark_as_solution(cell: NotebookNode) -> None:
    """Mark the whole cell as a solution, except for the line of its magic."""
    lines = [line for line in cell.source.strip().splitlines() if not parse_marker(line)]
    magic_line_count = 1 if lines and lines[0].startswith("%%") else 0
    cell.source = "\n".join([*lines[:magic_line_count], BEGIN, *lines[magic_line_count:], END])
