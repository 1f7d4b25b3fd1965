"""Hand-ins with one chapter and one slip each, to see that a mistake costs only its exercise.

    python -m tests.live.slips write FOLDER [PATTERN…]    the hand-ins whose names match
    halab grade FOLDER --chapters 01-07,10-14,17 --out RESULTS
    python -m tests.live.slips judge RESULTS               a table; exits with 1 if a row is wrong

Grading all of them takes hours on two cores, so no other test does it.
"""

import re
import sys
from dataclasses import dataclass, field
from fnmatch import fnmatch
from pathlib import Path

from halab.course import chapters, exercises
from halabctl.classroom.records.results import Results
from tests.live.hand_ins import blank, save, solved

FIRST_HALF = chapters.names()[:7]
FURTHER_BLANKS = ("site", "haproxy", "primary", "link", "pair", "watchers")
#: Name -> the exercise, a pattern in our solution, and what the student wrote instead.
MISTAKES = {
    "no-auto": ("interfaces", "auto eth0\n", ""),
    "key-not-copied": ("key", "-p authkey corosync.conf", "-p corosync.conf"),
    "ClusterIp": ("address", "ClusterIP", "ClusterIp"),
    "no-monitor": ("website", " op monitor interval=1min", ""),
    "Website": ("website", "WebSite", "Website"),
    "wrong-config": ("config", r"(?s)quorum \{.*?\}", ""),
    "wrong-members": ("members", r"    ssh .*", "    ssh $node systemctl stop corosync"),
    "wrong-delay": ("delay", "systemctl enable corosync-delay", ""),
    "wrong-power": ("power", "stonith-enabled=true", "stonith-enabled=false"),
    "wrong-fence-key": ("fence-key", r"for node .*\n", ""),
}


@dataclass
class HandIn:
    """`answers` replace our solutions, and `blamed` are the exercises that must not be right."""

    chapter: str
    answers: dict[str, str] = field(default_factory=dict)
    blamed: set[str] = field(default_factory=set)
    loses_at_the_end: bool = False


def list_required(chapter):
    return [exercise for exercise in exercises.list_in_chapter(chapter) if not exercise.optional]


def leave_blank(exercise):
    stub = next(cell.source for cell in blank(exercise.chapter).cells if cell.id == exercise.cell)
    return HandIn(exercise.chapter, {exercise.name: stub}, {exercise.name})


def answer_all_with_true(chapter):
    answers = {}
    for exercise in exercises.list_in_chapter(chapter):
        answers[exercise.name] = re.sub(
            rf"(?s){exercises.BEGIN}.*{exercises.END}", "true", exercise.text
        )
    return HandIn(chapter, answers, {exercise.name for exercise in list_required(chapter)})


def make_hand_ins():
    """Return the name of each student -> the hand-in."""
    found = {}
    for name, (exercise_name, pattern, instead) in MISTAKES.items():
        exercise = exercises.find(exercise_name)
        answer, count = re.subn(pattern, instead, exercise.solution)
        assert count, f"the solution of {exercise_name} has changed"
        found[f"slip-{name}"] = HandIn(exercise.chapter, {exercise.name: answer}, {exercise.name})
    # The later answers use the misspelt name, too, as they must on this student's cluster.
    apache = found["slip-Website"].chapter
    answers = {e.name: e.solution.replace("WebSite", "Website") for e in list_required(apache)}
    found["slip-Website-throughout"] = HandIn(apache, answers, {"website"})
    # The last answer passes its own check, and leaves something that the chapter's end finds.
    last = exercises.find("favourite")
    answer = f"{last.solution}\necho up ip addr add $VIP/24 dev eth0 >> /etc/network/interfaces"
    found["fails-at-the-end"] = HandIn(last.chapter, {last.name: answer}, loses_at_the_end=True)
    for chapter in FIRST_HALF:
        found[f"solved-{chapter[:2]}"] = HandIn(chapter)
        found[f"true-{chapter[:2]}"] = answer_all_with_true(chapter)
        for exercise in list_required(chapter):
            found[f"blank-{chapter[:2]}-{exercise.name}"] = leave_blank(exercise)
    for exercise in map(exercises.find, FURTHER_BLANKS):
        found[f"blank-{exercise.chapter[:2]}-{exercise.name}"] = leave_blank(exercise)
    return found


def write(folder, patterns):
    for name, hand_in in make_hand_ins().items():
        if any(fnmatch(name, pattern) for pattern in patterns):
            (folder / name).mkdir(parents=True, exist_ok=True)
            save(solved(hand_in.chapter, **hand_in.answers), folder / name, hand_in.chapter)


def find_fault(hand_in, graded):
    """Say what is wrong with a chapter's grade; empty if nothing is."""
    weights = {exercise.name: exercise.weight for exercise in graded.exercises}
    lost = sum(weights[name] for name in hand_in.blamed) / sum(weights.values())
    least = round(graded.max_points * (1 - lost), 2)
    blamed = {exercise.name for exercise in graded.exercises if exercise.verdict != "right"}
    if hand_in.loses_at_the_end:
        return "" if graded.points < graded.max_points and not graded.credit else "nothing lost"
    if graded.points < least - 0.01:
        return f"less than {least:g}"
    if lost == 1 and graded.points:
        return "more than 0"
    if graded.credit and blamed != hand_in.blamed:
        return "wrong blame"
    return ""


def judge(folder):
    hand_ins, has_fault = make_hand_ins(), False
    print(
        "| hand-in | own cluster | mended | points | not right | fault |",
        "|---" * 6 + "|",
        sep="\n",
    )
    for name, outcome in sorted(Results(folder).outcomes.items()):
        row = ["", "", "", "", outcome.error or "no grade"]
        for graded in outcome.chapters:
            blamed = [exercise.name for exercise in graded.exercises if exercise.verdict != "right"]
            mended = "" if graded.mended_points is None else f"{graded.mended_points:g}"
            own, fault = f"{graded.points - graded.credit:g}", find_fault(hand_ins[name], graded)
            row = [own, mended, graded.score.removesuffix(" points"), ", ".join(blamed), fault]
        print("|", " | ".join([name, *row]), "|")
        has_fault |= bool(row[-1])
    return has_fault


if __name__ == "__main__":
    if sys.argv[1] == "write":
        write(Path(sys.argv[2]), sys.argv[3:] or ["*"])
    else:
        sys.exit(judge(Path(sys.argv[2])))
