"""Write the files that a teacher uploads to Moodle or Canvas: the grades, and the feedback."""

from pathlib import Path

from halab.core.files import write_bytes, write_text
from halabctl.classroom.gradebooks import class_files, platforms, tables
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.gradebooks.platforms import Gradebook
from halabctl.classroom.records.results import Results


def write_uploads(
    results: Results, term_grades: list[Grade], export: Gradebook | None, week: list[str]
) -> list[str]:
    """Pack the students' pages, and fill in the teacher's export. Returns lines for the teacher.

    With a `week`, the files have only those chapters, and their names end with the numbers.
    """
    grades = [grade.restrict_to_week(week) for grade in term_grades] if week else term_grades
    suffix = "".join(f"-{chapter[:2]}" for chapter in week)
    feedback_files = _write_feedback(results, grades, export, suffix)
    paths, lines = list(feedback_files.values()), []
    if export:
        filled = export.fill_in(grades, sum(tables.find_max_points(grades).values()))
        path = results.folder / export.file.replace(".csv", f"{suffix}.csv")
        write_text(path, filled.text)
        paths.append(path)
        lines.append(_describe_filling(grades, filled.grade_count))
        lines += [f"note: {note}" for note in filled.notes]
        for grade in term_grades:
            if week and "" in grade.decided:
                student = grade.entry.student
                lines.append(f"note: the total that you set for {student} is no part of one week")
        if filled.grade_count:
            lines.append(f"upload {path} to {export.platform}")
            if export.platform in feedback_files:
                lines.append(f"the students' pages are in {feedback_files[export.platform]}")
    if week and paths:  # so that a later command can remove them when these points change
        digest = class_files.digest_points(term_grades, week)
        weeks = results.record.weeks | {path.name: (week, digest) for path in paths}
        results.save_record(results.record.model_copy(update={"weeks": weeks}))
    results.give_to_caller(*paths)
    return lines


def _write_feedback(
    results: Results, grades: list[Grade], export: Gradebook | None, suffix: str
) -> dict[str, Path]:
    """Write a zip file of pages for each platform that has students. Returns platform -> file."""
    if not export and not any(grade.entry.platform for grade in grades):
        return {}
    student_pages = class_files.render_student_pages(results, grades)
    paths = {}
    for platform in ("Moodle", "Canvas"):
        if archive := platforms.pack_feedback(platform, student_pages, export):
            paths[platform] = results.folder / f"{platform.lower()}-feedback{suffix}.zip"
            write_bytes(paths[platform], archive)
    return paths


def _describe_filling(grades: list[Grade], written: int) -> str:
    """Say how many of the grades went into the export, and for which chapters."""
    max_points = tables.find_max_points(grades)
    graded = [grade for grade in grades if grade.total is not None]
    noun = "chapters" if len(max_points) > 1 else "chapter"
    numbers = ",".join(chapter[:2] for chapter in max_points)
    return (
        f"{written} of {len(graded)} grades written: the points of {noun} {numbers}, "
        f"out of {sum(max_points.values()):g}, on the assignment's scale"
    )
