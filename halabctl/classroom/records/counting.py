"""A student's attempts at a chapter, and which of them counts. All functions here are pure.

A list of attempts is in the order in which halab first saw them.
"""

from pydantic import BaseModel

from halab.course.variant import Variant
from halabctl.classroom.notes import Note
from halabctl.classroom.stored_notes import ModelWithNotes

NO_TIME = "no time tells their order"


class Attempt(ModelWithNotes, BaseModel):
    """The content of a notebook, and the newest times at which a student handed it in.

    Attributes:
        work: an id of the student's code. Each result says which work it is for.
        digests: those of the files with this work, and of the code that the grader runs.
        notebook: the digest under which the results keep one of these files.
        when, packed: the platform's time, and that of `halab submit`; empty if there is none.
        answered, begun: it has the student's answer to an exercise; any code of the student's.
        ours: it is the course's own notebook, with our solutions.
        guessed: only a name inside the upload makes it this student's.
        of_other_team: a team handed it in, after the student had earned the chapter in another.
        aside: it does not count, because `--only` or a migration has left it out.
        old_files: the places and times of its files, for `halabctl.migrations.downloads`.
        place, changed: the file's path in its download, and its time in seconds since 1970.
        places: all paths of this work, the oldest first, if halab has seen it more than once.
        submitted, late, unanswered, problems, notes: see
        `halabctl.classroom.hand_ins.matching.Entry`.
    """

    work: str = ""
    digests: list[str] = []
    notebook: str = ""
    when: str = ""
    packed: str = ""
    answered: bool = True
    begun: bool = True
    ours: bool = False
    guessed: bool = False
    of_other_team: bool = False
    aside: bool = False
    old_files: list[tuple[str, float]] = []
    place: str = ""
    places: list[str] = []
    changed: float = 0
    variant: Variant = Variant()
    submitted: str = ""
    late: bool = False
    unanswered: list[str] = []
    problems: list[Note] = []
    notes: list[Note] = []

    @property
    def standing(self) -> tuple[bool, ...]:
        """A rank that matters more than time: a later attempt never replaces a higher one."""
        return self.answered, not self.guessed, not self.ours, self.begun, not self.of_other_team


def find_counting(attempts: list[Attempt]) -> Attempt | None:
    """Return the attempt that counts. If no time decides, it is the last in the list."""
    return next(reversed(find_newest(attempts)), None)


def find_newest(attempts: list[Attempt]) -> list[Attempt]:
    """Return the attempts of the highest standing, without those that are known to be earlier."""
    eligible = [attempt for attempt in attempts if not attempt.aside]
    if not eligible:
        return []
    highest = max(attempt.standing for attempt in eligible)
    best = [attempt for attempt in eligible if attempt.standing == highest]
    latest = []
    for attempt in best:
        if not any(is_earlier(attempt, other) for other in best):
            latest.append(attempt)
    if latest:
        return latest
    # The two clocks can contradict each other in a circle. Then only the platform's counts.
    last_time = max(attempt.when for attempt in best)
    return [attempt for attempt in best if attempt.when == last_time]


def is_earlier(attempt: Attempt, other: Attempt) -> bool:
    """Tell whether an attempt is known to be older than another.

    The platform's times decide, or else those of `halab submit`. We never compare one clock with
    the other.
    """
    if attempt.when and other.when and attempt.when != other.when:
        return attempt.when < other.when
    return "" < attempt.packed < other.packed


def add_attempt(known: list[Attempt], new: Attempt, *, seen_before: bool = False) -> list[Attempt]:
    """Return the known attempts with a new one. Known work moves to the end only if it is newer.

    `seen_before` says that the results know this download, so nothing in it goes to the end.
    """
    same_work = [attempt for attempt in known if attempt.work == new.work]
    if not same_work:
        return [new, *known] if seen_before else [*known, new]
    # Attempts merge only if they also agree in the marks that can keep them from counting.
    twin = next((old for old in same_work if _get_marks(old) == _get_marks(new)), None)
    if twin and not _has_newer_time(new, twin):
        position = known.index(twin) + 1
    elif seen_before or not all(_has_newer_time(new, old) for old in same_work):
        position = known.index(same_work[-1]) + 1
    else:
        position = len(known)
    attempts = list(known)
    attempts.insert(position, _merge_attempts(twin, new) if twin else new)
    return [attempt for attempt in attempts if attempt is not twin]


def _get_marks(attempt: Attempt) -> tuple[bool, bool, bool]:
    return attempt.guessed, attempt.aside, attempt.of_other_team


def _has_newer_time(new: Attempt, old: Attempt) -> bool:
    return new.when > old.when or new.packed > old.packed


def _merge_attempts(old: Attempt, new: Attempt) -> Attempt:
    """Return one attempt for two files with the same work. It describes the later file."""
    is_same_file = (new.place, new.notebook) == (old.place, old.notebook)
    later = new if is_same_file or not old.notebook or is_earlier(old, new) else old
    update: dict[str, object] = {
        "digests": sorted({*old.digests, *new.digests}),
        "when": max(old.when, new.when),
        "packed": max(old.packed, new.packed),
        "old_files": old.old_files,
        "places": list(dict.fromkeys([*old.places, old.place, new.place])),
    }
    if old.submitted and not (old.notebook and _has_newer_time(new, old)):
        # The new time comes from the roster, which may be that of another week.
        update |= {"submitted": old.submitted, "late": old.late}
    return later.model_copy(update=update)


def explain_counting(known: list[Attempt], new: Attempt) -> str:
    """Say why a new attempt does not count, or why it counts although no time says so.

    Returns an empty text if there is nothing to explain.
    """
    best = find_counting(known)
    if not best or (new.aside and new.work != best.work):
        return "does not count, because --only leaves its chapter out"
    ties = {
        attempt.work: attempt.place for attempt in find_newest(known) if attempt.work != best.work
    }
    best_place = best.place or "the graded one"
    if new.work == best.work:
        tied_places = ", ".join(filter(None, ties.values())) or "the graded one"
        return f"counts, because halab first saw it after {tied_places}; {NO_TIME}" if ties else ""
    if new.guessed and not best.guessed:
        return f"has this student's name only inside it, so {best_place} counts"
    if new.of_other_team and new.answered:
        return (
            f"does not replace {best_place}, with which this student earned points in another team"
        )
    if new.standing < best.standing:
        return f"has no answer of the student's, so {best_place} counts"
    if new.work in ties:
        return f"is an earlier attempt, because halab first saw it before {best_place}; {NO_TIME}"
    return f"is an earlier attempt than {best_place}"
