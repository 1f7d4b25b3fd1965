"""A class's answers, by exercise: how many are right, and who wrote the same."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from halab.course.variant import restore_default_names
from halabctl.classroom.gradebooks.overriding import Grade

#: The folder in the results that has a page for each exercise.
FOLDER = "exercises"


@dataclass
class ClassAnswers:
    """The answers to one required exercise. `answers`: a text -> student -> verdict."""

    chapter: str
    name: str
    answers: dict[str, dict[str, str]] = field(default_factory=lambda: defaultdict(dict))

    @property
    def counts(self) -> Counter[str]:
        """Each verdict -> how many students have it."""
        return Counter(verdict for group in self.answers.values() for verdict in group.values())

    @property
    def judged(self) -> int:
        """The number of students whose answer is right, wrong or missing."""
        return self.counts.total() - self.counts["not judged"]

    @property
    def success_rate(self) -> float:
        """The share of right answers among the judged ones; 1 if none is judged."""
        return self.counts["right"] / self.judged if self.judged else 1

    @property
    def groups(self) -> list[tuple[str, dict[str, str]]]:
        """Each text with its students and their verdicts, the most frequent first."""
        return sorted(self.answers.items(), key=lambda item: -len(item[1]))

    @property
    def page(self) -> str:
        """The path of this exercise's page, from the folder of the results."""
        return f"{FOLDER}/{self.chapter}.{self.name}.html"


def collect_answers(grades: list[Grade]) -> list[ClassAnswers]:
    """Return the required exercises of the chapters that count, the hardest first."""
    by_exercise: dict[tuple[str, str], ClassAnswers] = {}
    for grade in grades:
        for chapter in grade.outcome.chapters:
            part = grade.outcome.parts.get(chapter.name)
            if not (part and grade.is_assigned(chapter.name)):
                continue
            for exercise in chapter.exercises:
                key = chapter.name, exercise.name
                # Answers that differ only in an edition's names for the nodes are equal.
                text = restore_default_names(
                    part.answers.get(exercise.name, ""), part.variant.node_name
                )
                text = "\n".join(line.rstrip() for line in text.splitlines() if line.strip())
                group = by_exercise.setdefault(key, ClassAnswers(*key)).answers[text]
                group[grade.entry.student] = exercise.verdict
    return sorted(by_exercise.values(), key=lambda answers: (answers.success_rate, answers.chapter))
