"""Tell whose files are whose where no learning platform has named them.

`halabctl.classroom.hand_ins.search` uses this for folders that a teacher has put together:

    hand-ins/alice/01-environment.ipynb            the student "alice"
    hand-ins/alice_01-environment.ipynb            "alice", too
    hand-ins/monday/alice/01-environment.ipynb     "monday/alice", if there are several groups
"""

import re
from collections import Counter, defaultdict
from dataclasses import dataclass
from pathlib import PurePosixPath

from halab.course import chapters
from halabctl.classroom.hand_ins.archives import Upload
from halabctl.classroom.hand_ins.hand_in import NOTEBOOK_ENDING, SIDE_FILE, is_notebook

#: Folders that say nothing about the student: nbgrader's, and those of a checkout.
GENERIC_FOLDERS = {"submitted", "work", "notebooks", "runs", "build", "tests"}
#: A folder that is named for a release of halab, such as `0.7`.
RELEASE_FOLDER = re.compile(r"0\.\d+")
#: What programs add to the name of a second copy, as in `Copy of bob` and `bob (1)`.
COPY_MARK = re.compile(r"(?i)\bcopy of\b|\bcopy ?\d*$|\(\d+\)$|^[- ]+(new|\d)$")


@dataclass(frozen=True)
class _File:
    """A file, and the folders above it that may still name its student, the outermost first."""

    upload: Upload
    folders: tuple[str, ...]


def group_by_student(uploads: list[Upload], *, may_be_one_student: bool) -> dict[str, list[Upload]]:
    """Return student -> files, for the files of one path that the teacher named.

    A student is a folder below that path. Without such a folder, the student's name is in that of
    the notebook, or else it is the name of the path itself. `may_be_one_student` says that the path
    is one of several, as with `hand-ins/*`.
    """
    if not uploads:
        return {}
    path_name = _clean_folder_name(uploads[0].place.parts[0])
    chapter_names = chapters.names()
    files = [_File(upload, _list_name_folders(upload.place, chapter_names)) for upload in uploads]
    if may_be_one_student and _is_one_student(files, chapter_names):
        return {path_name: uploads}
    files = _unwrap_class(files, chapter_names)
    students = _group_by_student_folder(files, chapter_names)

    loose: dict[str, list[Upload]] = defaultdict(list)  # the files outside any student's folder
    nameless = []
    for upload in _list_loose_files(files):
        if student := _parse_student_name(upload, chapter_names):
            loose[student].append(upload)
        else:
            nameless.append(upload)
    if any(map(is_notebook, nameless)):
        # The path itself is a student's folder, so its subfolders without notebooks are no people.
        loose[path_name] += nameless
        for folder in list(students):
            if not any(map(is_notebook, students[folder])):
                loose[path_name] += students.pop(folder)
    else:
        for upload in nameless:  # such as `bob.rar`, of which the teacher must hear
            if not SIDE_FILE.search(upload.place.name):
                loose[upload.place.stem].append(upload)
    for student, student_uploads in loose.items():
        students.setdefault(student, []).extend(student_uploads)
    return students


def _list_name_folders(place: PurePosixPath, chapter_names: list[str]) -> tuple[str, ...]:
    """Return the folders of a path that may name a student. Those inside a checkout do not."""
    folders: list[str] = []
    for folder in place.parts[1:-1]:
        if folder in GENERIC_FOLDERS:
            if folders:
                break
        elif folder not in chapter_names and not RELEASE_FOLDER.fullmatch(folder):
            folders.append(_clean_folder_name(folder))
    return tuple(folders)


def _split_into_subfolders(files: list[_File]) -> dict[str, list[_File]]:
    """Return each outermost folder -> the files in it, as they look from inside that folder."""
    subfolders = defaultdict(list)
    for file in files:
        if file.folders:
            subfolders[file.folders[0]].append(_File(file.upload, file.folders[1:]))
    return dict(subfolders)


def _list_loose_files(files: list[_File]) -> list[Upload]:
    """Return the files that are in no subfolder."""
    return [file.upload for file in files if not file.folders]


def _is_one_student(files: list[_File], chapter_names: list[str]) -> bool:
    """Tell whether these are one student's files: in one subfolder, or without names in them."""
    if _is_class(files, chapter_names):
        return False
    if subfolders := _split_into_subfolders(files):
        return len(subfolders) == 1
    notebooks = [file.upload for file in files if is_notebook(file.upload)]
    return any(not _parse_student_name(notebook, chapter_names) for notebook in notebooks)


def _is_class(files: list[_File], chapter_names: list[str]) -> bool:
    """Tell whether these files, or those in their only subfolder, are from several students.

    That is so when notebooks of the same name lie in two subfolders, or when the names of loose
    notebooks have different students beside the chapter.
    """
    notebooks = [file for file in files if is_notebook(file.upload)]
    subfolders, loose = _split_into_subfolders(notebooks), _list_loose_files(notebooks)
    if not subfolders:
        students = {_parse_student_name(upload, chapter_names) for upload in loose}
        return len(students - {""}) > 1
    if len(subfolders) == 1 and not loose:
        (content,) = subfolders.values()
        return _is_class(content, chapter_names)
    folders_by_file_name = Counter[str]()
    for content in subfolders.values():
        folders_by_file_name.update({file.upload.place.name for file in content})
    return max(folders_by_file_name.values()) > 1


def _unwrap_class(files: list[_File], chapter_names: list[str]) -> list[_File]:
    """Descend through the folders that only wrap the whole class, and return the files inside."""
    subfolders = _split_into_subfolders(files)
    if len(subfolders) == 1 and _is_class(files, chapter_names):
        (content,) = subfolders.values()
        return _unwrap_class(content, chapter_names)
    return files


def _group_by_student_folder(
    files: list[_File], chapter_names: list[str]
) -> dict[str, list[Upload]]:
    """Return a student for each subfolder. In a group's folder, they are `GROUP/STUDENT`."""
    students: dict[str, list[Upload]] = {}
    subfolders = _split_into_subfolders(files)
    # A folder without subfolders is a student's, so its neighbours may be students with drafts.
    has_flat_folder = not all(map(_split_into_subfolders, subfolders.values()))
    for folder, content in subfolders.items():
        is_group = len(_split_into_subfolders(content)) > 1 and _is_class(content, chapter_names)
        if is_group and not (has_flat_folder and _has_drafts(content)):
            for member, uploads in _group_by_student_folder(content, chapter_names).items():
                students[f"{folder}/{member}"] = uploads
            if loose := _list_loose_files(content):
                students[folder] = loose
        else:
            students[folder] = [file.upload for file in content]
    return students


def _has_drafts(files: list[_File]) -> bool:
    """Tell whether a subfolder has another copy of a loose notebook."""
    names = {upload.place.name for upload in _list_loose_files(files) if is_notebook(upload)}
    return any(file.folders and file.upload.place.name in names for file in files)


def _parse_student_name(upload: Upload, chapter_names: list[str]) -> str:
    """Return what stands before or after the chapter in a notebook's name; empty if nothing."""
    if not is_notebook(upload):
        return ""
    stem = NOTEBOOK_ENDING.sub("", upload.place.name)
    for chapter in chapter_names:
        if chapter in stem:
            before, _, after = stem.partition(chapter)
            return _remove_copy_mark(before) or _remove_copy_mark(after)
    return ""


def _clean_folder_name(name: str) -> str:
    """Return `bob` for its copy `bob (1)`. `bob_` stays, because it may be somebody else."""
    if COPY_MARK.search(name):
        return _remove_copy_mark(name) or name
    return name


def _remove_copy_mark(name: str) -> str:
    return COPY_MARK.sub("", name).strip("_- ")
