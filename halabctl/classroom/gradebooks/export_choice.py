"""Choose the export of Moodle or Canvas that `halab grade` fills in, and refuse a wrong one."""

from halab.core.errors import UsageError
from halabctl.classroom.assigned_chapters import format_numbers
from halabctl.classroom.gradebooks import moodle_worksheets, platforms
from halabctl.classroom.gradebooks.platforms import Gradebook
from halabctl.classroom.hand_ins import roster_file
from halabctl.classroom.hand_ins.matching import StudentPlan
from halabctl.classroom.hand_ins.spreadsheet import Sheet
from halabctl.classroom.records.class_record import ClassRecord
from halabctl.classroom.request import Request, Terminal


def open_export(
    request: Request, terminal: Terminal, roster_table: Sheet | None, earlier_assignment: str
) -> Gradebook | None:
    """Return the file of `--fill`, or else the roster if it is an export. Raises UsageError.

    `earlier_assignment` is the assignment of Canvas that got the term's points before.
    """
    table, export = roster_table, None
    is_demanded = bool(request.fill or request.assignment)
    if request.fill and request.fill != request.roster:
        table = roster_file.read_table(request.fill)
        if table.encoding_note:
            terminal.warn(f"note: {table.encoding_note}")
    if table:
        students = roster_file.parse_students(table)
        try:
            export = platforms.parse_export(
                table, students, request.assignment, request.week, earlier_assignment
            )
        except UsageError as error:
            if is_demanded:
                raise
            terminal.warn(f"warning: {error.expected}; you get no file to upload")
    path = request.fill or request.roster
    if not export:
        if is_demanded:
            message = f"{path or '--assignment'} is no Moodle worksheet and no Canvas export"
            raise UsageError(message, fix="name the file that the platform gave you with --fill")
        return None
    if request.assignment and export.platform != "Canvas":
        raise UsageError(f"--assignment is for Canvas, but {path} is Moodle's", fix="leave it out")
    has_teams = any(student.team for student in export.students)
    if request.hand_ins and path != request.roster and has_teams:
        terminal.warn(f"note: if teams hand in together, name {path} as --roster")
    return export


def confirm_assignment(
    export: Gradebook,
    request: Request,
    terminal: Terminal,
    record: ClassRecord,
    planned: list[StudentPlan],
) -> Gradebook | None:
    """Return the export, unless it belongs to another assignment than the week's uploads.

    Then it raises UsageError, or warns and returns None if the export is only the roster.
    """
    path, week = export.table.path, request.week
    if path == request.roster and not moodle_worksheets.is_for_download(export, planned):
        message = f"{path} has other participant numbers than the download"
        if week:
            raise UsageError(message, fix="name the download's own worksheet as --roster")
        terminal.warn(f"warning: {message}, so it belongs to another assignment")
    if not week or moodle_worksheets.is_for_week(export, record, planned, week):
        return export
    numbers = format_numbers(week)
    message = f"{path} belongs to another assignment than the uploads of {numbers}"
    fix = f"name the worksheet of {numbers} with --fill"
    if request.fill or not request.hand_ins:
        raise UsageError(message, fix=fix)
    terminal.warn(f"warning: {message}, so halab does not fill it in; {fix}")
    return None
