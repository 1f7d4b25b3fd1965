"""Find the hand-ins in the paths that a teacher gives to `halab grade`, and tell whose they are.

The student of a file comes from the first of these that applies:

1. the teacher's pattern, `--student`;
2. the names that a learning platform gives to uploads (`halabctl.classroom.hand_ins.layouts`);
3. the names of plain folders and files (`halabctl.classroom.hand_ins.plain_folders`).

`halabctl.classroom.hand_ins.roster` later turns these names into the ids of the roster.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from itertools import chain
from pathlib import Path, PurePosixPath

from halab.core.errors import StudentError, UsageError
from halabctl.classroom.hand_ins import archives, plain_folders
from halabctl.classroom.hand_ins.archives import Upload
from halabctl.classroom.hand_ins.hand_in import SIDE_FILE, HandIn, HandInFile, is_notebook
from halabctl.classroom.hand_ins.layouts import Layouts, Sender

#: The folders of a course in which nbgrader keeps the teacher's own notebooks.
NBGRADER_FOLDERS = ("source", "release", "autograded")
#: The parts of a folder's path, from the path that the teacher named.
Folder = tuple[str, ...]


@dataclass(frozen=True)
class _OwnedFile:
    """A file with its student. `sender` and `claim` are as in `HandInFile`."""

    student: str
    upload: Upload
    sender: Sender | None = None
    claim: Sender | None = None


def find_hand_ins(
    paths: Iterable[Path], pattern: str | None = None, earlier_pattern: str = ""
) -> list[HandIn]:
    """Return the hand-ins in these folders, archives and notebooks, sorted by student.

    `pattern` is a regular expression. Its first group finds the student in the path of a notebook.
    Without it, the `earlier_pattern` of a previous download applies, if it fits any notebook here.

    Raises UsageError for a path that does not exist or has no notebook, and for a pattern that
    does not fit.
    """
    paths = list(paths)
    for path in paths:
        if not path.exists():
            fix = "name a folder, an archive or a notebook"
            raise UsageError(f"{path} does not exist", fix=fix)
    listings = []  # the files of each path
    backups = []
    for path in paths:
        uploads = archives.list_files(path)
        listings.append([upload for upload in uploads if not _is_jupyter_backup(upload)])
        backups += [upload for upload in uploads if _is_jupyter_backup(upload)]
    if earlier_pattern and not pattern and _matches_a_notebook(earlier_pattern, chain(*listings)):
        pattern = earlier_pattern
    files = _assign_by_pattern(listings, pattern) if pattern else _assign_by_names(listings, paths)
    hand_ins = _collect_hand_ins(files, backups)
    if paths and not any(hand_in.notebooks for hand_in in hand_ins):
        raise UsageError(f"{paths[0]} has no notebook", fix="name the folder of the hand-ins")
    return hand_ins


def refuse_damaged(path: Path, hand_ins: list[HandIn]) -> None:
    """Raise UsageError if `path` is an archive that cannot be read: it may hold the whole class."""
    if len(hand_ins) != 1 or not archives.ARCHIVE.search(path.name):
        return
    file = hand_ins[0].notebooks[0]
    if file.place.name == path.name:  # a damaged archive is listed in place of its files
        try:
            file.read()
        except StudentError as error:
            raise UsageError(str(error), fix="download it again, or unpack it first") from None


def _is_jupyter_backup(upload: Upload) -> bool:
    return archives.CHECKPOINTS in upload.place.parts[1:]


def _collect_hand_ins(files: list[_OwnedFile], backups: list[Upload]) -> list[HandIn]:
    """Gather the files into one hand-in for each student, each file with the backups beside it."""
    backups_by_folder = defaultdict(list)
    for backup in backups:
        backups_by_folder[backup.place.parent.parent].append(HandInFile(backup.place, backup.read))
    hand_ins: dict[str, HandIn] = {}
    for file in files:
        hand_in, upload = hand_ins.setdefault(file.student, HandIn(file.student)), file.upload
        checkpoints = tuple(backups_by_folder[upload.place.parent])
        target = hand_in.notebooks if is_notebook(upload) else hand_in.others
        target.append(
            HandInFile(
                upload.place, upload.read, file.sender, upload.changed, file.claim, checkpoints
            )
        )
    return [hand_ins[student] for student in sorted(hand_ins)]


# -- by the teacher's pattern ----------------------------------------------------------------------


def _matches_a_notebook(pattern: str, uploads: Iterable[Upload]) -> bool:
    return any(re.search(pattern, str(upload.place)) for upload in uploads if is_notebook(upload))


def _assign_by_pattern(listings: list[list[Upload]], pattern: str) -> list[_OwnedFile]:
    """Give each notebook to the student whom the pattern finds. Other files are left out."""
    files = []
    for uploads in listings:
        layouts = Layouts(uploads)
        for upload in filter(is_notebook, uploads):
            senders = layouts.find_senders(upload.place)
            student = _extract_student(upload.place, pattern)
            files.append(_OwnedFile(student, upload, senders[0] if senders else None))
    return files


def _extract_student(place: PurePosixPath, pattern: str) -> str:
    """Return what the first group of the pattern finds in a path. Raises UsageError."""
    try:
        match = re.search(pattern, str(place))
        if match and match[1]:
            return match[1]
    except (re.error, IndexError) as error:
        fix = "write one group around the student, such as '/([^/]+)_[0-9]+/'"
        raise UsageError(f"--student {pattern}: {error}", fix=fix) from None
    raise UsageError(f"--student {pattern} finds nobody in {place}", fix="change the pattern")


# -- by the names of uploads and folders -----------------------------------------------------------


def _assign_by_names(listings: list[list[Upload]], paths: list[Path]) -> list[_OwnedFile]:
    """Give each file to the sender whom a platform names, or else to the student of its folder.

    A student's own folder may hold a name like Moodle's. Only the whole class shows that such a
    folder is no download, so we first believe all names, and then repeat without the false ones.
    """
    has_several_paths = len(paths) > 1

    def assign_all(student_folders: Collection[Folder]) -> list[_OwnedFile]:
        files = []
        for uploads in listings:
            files += _assign_one_path(uploads, student_folders, is_one_of_several=has_several_paths)
        return files

    files = assign_all(student_folders=())
    # With `hand-ins/*`, each path may be a student's folder. Otherwise that is one level down.
    are_folders = all(path.is_dir() or archives.ARCHIVE.search(path.name) for path in paths)
    student_depth = 1 if has_several_paths and are_folders else 2
    student_folders = _find_false_downloads(files, student_depth)
    return assign_all(student_folders) if student_folders else files


def _assign_one_path(
    uploads: list[Upload], student_folders: Collection[Folder], *, is_one_of_several: bool
) -> list[_OwnedFile]:
    """Give the files of one path their students. Ignore platform names in `student_folders`."""
    layouts = Layouts(uploads)
    files, plain_uploads, claims = [], [], {}
    for upload in uploads:
        senders = layouts.find_senders(upload.place)  # several for a team
        if senders and senders[0].above not in student_folders:
            files += [_OwnedFile(sender.label, upload, sender) for sender in senders]
        else:
            plain_uploads.append(upload)
            claims[upload.place] = senders[0] if senders else None
    plain_uploads = _drop_platform_files(plain_uploads, [f.sender for f in files if f.sender])
    may_be_one_student = is_one_of_several and not files
    students = plain_folders.group_by_student(plain_uploads, may_be_one_student=may_be_one_student)
    for student, student_uploads in students.items():
        for upload in student_uploads:
            files.append(_OwnedFile(student, upload, claim=claims[upload.place]))
    return files


def _drop_platform_files(uploads: list[Upload], senders: list[Sender]) -> list[Upload]:
    """Leave out the files that a platform or the teacher keeps beside these senders' uploads."""
    downloads = {sender.above for sender in senders}
    courses = {sender.above[:-1] for sender in senders if sender.platform == "nbgrader"}
    remaining = []
    for upload in uploads:
        is_side_file = SIDE_FILE.search(upload.place.name) and not is_notebook(upload)
        if is_side_file and upload.place.parts[:-1] in downloads:
            continue
        if not any(_is_nbgrader_file(upload, course) for course in courses):
            remaining.append(upload)
    return remaining


def _is_nbgrader_file(upload: Upload, course: Folder) -> bool:
    """Tell whether nbgrader keeps this file in a course's folder, beside the hand-ins."""
    parts = upload.place.parts
    if parts[: len(course)] != course:
        return False
    return parts[len(course)] in NBGRADER_FOLDERS or not is_notebook(upload)


def _find_false_downloads(files: list[_OwnedFile], student_depth: int) -> set[Folder]:
    """Return the folders that look like a platform's download, but are a student's own.

    Such a folder is at least as deep as the students' folders, and has no more senders than the
    class has students in plain folders. Besides, either its path or one of its senders names such a
    student, or no folder at all has two senders, as a real download would.
    """
    plain_students = set()
    senders_by_folder = defaultdict(set)
    for file in files:
        if file.sender:
            senders_by_folder[file.sender.above].add(file.student)
        elif is_notebook(file.upload):
            plain_students.add(file.student)
    has_real_download = any(len(senders) > 1 for senders in senders_by_folder.values())
    false_downloads = set()
    for folder, senders in senders_by_folder.items():
        if len(folder) < student_depth or len(senders) > len(plain_students):
            continue
        names = {*senders, *folder[student_depth - 1 :]}
        if names & plain_students or not has_real_download:
            false_downloads.add(folder)
    return false_downloads
