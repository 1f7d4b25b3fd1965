"""A student's attempts at a chapter, and which of them counts. All functions here are pure.

A list of attempts is in the order in which halab first saw them.
"""

from pydantic import BaseModel

from halab.course.variant import Variant

NO_TIME = "no time tells their order"


class Attempt(BaseModel):
    """The content of a notebook, and the newest times at which a student handed it in.

    Attributes:
        work: names the content; a result says which work it is for.
        digests: of the files with this content, and of the code that the grader runs.
        notebook: the digest under which the results keep one of these files.
        when, packed: the platform's time, and that of `halab submit`; empty if there is none.
        answered, begun, ours: see `halabctl.classroom.hand_ins.choosing.Seen`.
        guessed: only a name inside the upload makes it this student's.
        of_other_team: a team handed it in, after the student had earned the chapter in another.
        aside: it does not count, because `--only` or a migration has left it out.
        old_files: the places and times of its files, for `halabctl.migrations.downloads`.
        place, changed: where the file was, and its own time.
        places: where this content was, if halab has seen it more than once; the first comes first.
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
    problems: list[str] = []
    notes: list[str] = []

    @property
    def standing(self) -> tuple[bool, ...]:
        """No time lets an attempt replace one with a higher standing."""
        return self.answered, not self.guessed, not self.ours, self.begun, not self.of_other_team


def counting(attempts: list[Attempt]) -> Attempt | None:
    """The attempt that counts. If no time decides, it is the one that halab first saw last."""
    return next(reversed(newest(attempts)), None)


def newest(attempts: list[Attempt]) -> list[Attempt]:
    """The attempts of the highest standing, without those that are known to be earlier."""
    left = [one for one in attempts if not one.aside]
    highest = max((one.standing for one in left), default=None)
    left = [one for one in left if one.standing == highest]
    last = [one for one in left if not any(is_earlier(one, other) for other in left)]
    # The two clocks can contradict each other in a circle. Then only the platform's counts.
    return last or [one for one in left if one.when == max(other.when for other in left)]


def is_earlier(one: Attempt, other: Attempt) -> bool:
    """By the platform's times, or else by those of `halab submit`; never one with the other."""
    if one.when and other.when and one.when != other.when:
        return one.when < other.when
    return "" < one.packed < other.packed


def with_attempt(known: list[Attempt], new: Attempt, *, seen_before: bool = False) -> list[Attempt]:
    """Add what a download holds. Known content keeps its position, unless it has a newer time.

    `seen_before`: the results know this download, so nothing in it is new.
    """
    twins = [one for one in known if one.work == new.work]
    if not twins:
        return [new, *known] if seen_before else [*known, new]
    marks = (new.guessed, new.aside, new.of_other_team)
    same = next((t for t in twins if (t.guessed, t.aside, t.of_other_team) == marks), None)
    if same and not _has_newer_time(new, same):
        at = known.index(same)
    elif seen_before or not all(_has_newer_time(new, one) for one in twins):
        at = known.index(twins[-1])
    else:
        at = len(known)
    attempts = [*known[: at + 1], _merged(same, new) if same else new, *known[at + 1 :]]
    return [one for one in attempts if one is not same]


def _has_newer_time(new: Attempt, old: Attempt) -> bool:
    return new.when > old.when or new.packed > old.packed


def _merged(old: Attempt, new: Attempt) -> Attempt:
    """One attempt for two files with the same content. It describes the later file."""
    same_file = (new.place, new.notebook) == (old.place, old.notebook)
    later = new if same_file or not old.notebook or is_earlier(old, new) else old
    update: dict[str, object] = {
        "digests": sorted({*old.digests, *new.digests}),
        "when": max(old.when, new.when),
        "packed": max(old.packed, new.packed),
        "old_files": old.old_files,
        "places": list(dict.fromkeys([*old.places, old.place, new.place])),
    }
    if old.submitted and not (old.notebook and _has_newer_time(new, old)):
        update |= {
            "submitted": old.submitted,
            "late": old.late,
        }  # the roster may be of another week
    return later.model_copy(update=update)


def remark(known: list[Attempt], new: Attempt) -> str:
    """Why a file of a download does not count, or why it counts although no time says so."""
    best = counting(known)
    if not best or (new.aside and new.work != best.work):
        return "does not count, because --only leaves its chapter out"
    unordered = {one.work: one.place for one in newest(known) if one.work != best.work}
    other = best.place or "the graded one"
    if new.work == best.work:
        others = ", ".join(filter(None, unordered.values())) or "the graded one"
        return f"counts, because halab first saw it after {others}; {NO_TIME}" if unordered else ""
    if new.guessed and not best.guessed:
        return f"has this student's name only inside it, so {other} counts"
    if new.of_other_team and new.answered:
        return f"does not replace {other}, with which this student earned points in another team"
    if new.standing < best.standing:
        return f"has no answer of the student's, so {other} counts"
    if new.work in unordered:
        return f"is an earlier attempt, because halab first saw it before {other}; {NO_TIME}"
    return f"is an earlier attempt than {other}"
