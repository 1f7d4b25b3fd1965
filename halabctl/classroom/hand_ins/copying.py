"""Signs that a student has copied a classmate's answers. They give notes, and change no points."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cache

from halab.course import chapters
from halab.course.variant import Variant
from halabctl.editions import cell_matching, student_edition

#: Two students must share so many characters of comments for a note.
LEAST_SHARED = 60
#: A comment is no sign of copying if more than this many students have it, and also more than half
#: of the class. Then it came from a common source.
FEW_STUDENTS = 4
#: The text of a comment in Python or in a shell, but not `#!/bin/sh`.
COMMENT = re.compile(r"(?m)(?:^|\s)#+(?!!)(.*)")
#: The first three numbers of an IPv4 address.
NETWORK = re.compile(r"(?<![\d.])(\d{1,3}\.\d{1,3}\.\d{1,3})\.")


@dataclass(frozen=True)
class Traces:
    """What a student's own cells have: comments that are not in the course, and /24 networks."""

    comments: frozenset[str] = frozenset()
    subnets: frozenset[str] = frozenset()


def find_traces(own_cells: Iterable[str], chapter: str) -> Traces:
    """Search the texts of the cells that a student wrote, with the usual names for the nodes."""
    comments, subnets = set[str](), set[str]()
    for source in own_cells:
        subnets.update(f"{prefix}.0/24" for prefix in NETWORK.findall(source))
        if " --fetched" not in source.partition("\n")[0]:  # that file came with Debian's comments
            comments.update(" ".join(text.split()) for text in COMMENT.findall(source))
    # Searching the course takes a while, so a cell with endless comments gets only a sample.
    longest = sorted(comments, key=lambda text: (-len(text), text))[:200]
    new_comments = [text for text in longest if text not in _read_course(chapter)]
    return Traces(frozenset(new_comments), frozenset(subnets - {Variant().subnet}))


@cache
def _read_course(chapter: str) -> str:
    """Return the text of all chapters as students get them, and of this one's solutions."""
    texts = [
        text
        for name in chapters.names()
        for text, _ in cell_matching.list_texts_and_grade_ids(name)
    ]
    texts += [cell.source for cell in student_edition.read(chapter).cells]
    return " ".join(" ".join(texts).split())


def describe_foreign_subnets(
    traces: Traces, team: set[str], owners: Mapping[str, set[str]]
) -> list[str]:
    """Name each subnet that is only in other students' editions. `owners`: subnet -> students."""
    notes = []
    for subnet in sorted(traces.subnets & owners.keys()):
        if team.isdisjoint(owners[subnet]):
            notes.append(
                f"has the subnet {subnet} of the edition of {_format_students(owners[subnet])}"
            )
    return notes


def describe_shared_comments(
    comments: Mapping[str, frozenset[str]], teams: Mapping[str, set[str]]
) -> dict[str, str]:
    """Return student -> a note, for those who share comments in one chapter outside their team.

    `comments` has the comments of each student who handed that chapter in.
    """
    authors = defaultdict(list)
    for student, texts in comments.items():
        for text in texts:
            authors[text].append(student)
    notes = {}
    for student, texts in comments.items():
        shared_characters = Counter[str]()
        for text in texts:
            if len(authors[text]) <= max(FEW_STUDENTS, len(comments) / 2):
                shared_characters.update(dict.fromkeys(authors[text], len(text)))
        classmates = {
            name for name in shared_characters if shared_characters[name] >= LEAST_SHARED
        } - teams[student]
        if classmates:
            notes[student] = f"has the same comments as that of {_format_students(classmates)}"
    return notes


def _format_students(students: set[str]) -> str:
    """Join the names of the first three students."""
    return ", ".join(sorted(students)[:3]) + (" and others" if len(students) > 3 else "")
