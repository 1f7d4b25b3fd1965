"""What `halab grade` tells the teacher at its end: what counts, and which grades are outdated."""

from halabctl.classroom import job
from halabctl.classroom.gradebooks import tables
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.records import term_results
from halabctl.classroom.records.results import Results


def describe_outdated_grades(results: Results) -> list[str]:
    """Return a note about the grades that today's halab might give differently, if any."""
    todays_job = job.make_empty_job(results.held_back_checks)
    assigned = results.record.assigned
    count, needs_labs = 0, False
    for outcome in results.outcomes.values():
        for chapter in term_results.find_outdated(outcome, todays_job, assigned or outcome.parts):
            count += 1
            if outcome.parts[chapter].conditions != todays_job.make_part(chapter).conditions:
                needs_labs = True
    if not count:
        return []
    if needs_labs:
        what, option = "halab, the checks or the incidents have", "--again"
    else:
        what, option = "the checks have", "--regrade"
    return [f"note: {what} changed since {count} of the grades; they stay until you add {option}"]


def describe_totals(grades: list[Grade], *, is_weekly: bool) -> list[str]:
    """Return a line about the maximum, and one for each override and each missing total."""
    max_points = tables.find_max_points(grades)
    numbers = ",".join(chapter[:2] for chapter in max_points) or "none"
    scope = " in the whole term" if is_weekly else ""
    lines = [f"chapters that count: {numbers}; maximum: {sum(max_points.values()):g} points{scope}"]
    for grade in grades:
        if grade.decided:
            lines.append(f"override: {grade.entry.student}: {grade.decisions}")
        if grade.total is None and grade.error and not grade.override_errors:
            advice = "name that download again, or write an override"
            lines.append(f"note: {grade.entry.student} has no total ({grade.error}); {advice}")
    return lines
