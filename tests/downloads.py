"""Hand-ins, and downloads in the shapes of learning platforms. All people are invented."""

import io
import json
import zipfile
from functools import cache

from halab.course import chapters
from halab.course.variant import Variant
from halabctl.editions import student_edition

ONE, TWO = "01-environment", "02-corosync"
#: Login, first name, last name, and the platform's number.
PEOPLE = [
    ("aberg", "Anna", "Berg", 501),
    ("cdunn", "Carl", "Dunn", 502),
    ("efrey", "Eva", "Frey", 503),
]
ROSTER = "id,first_name,last_name,email\n" + "".join(
    f"{login},{first},{last},{login}@example.org\n" for login, first, last, _ in PEOPLE
)


@cache
def untouched(chapter=ONE, edition=None):
    variant = Variant.for_student(edition) if edition else Variant()
    complete = student_edition.read(chapter, variant.node_name)
    notebook = student_edition.make_student_chapter(complete, chapter)
    notebook.metadata["halab"] |= variant.model_dump()
    return json.dumps(notebook)


def answered(mark, chapter=ONE, edition=None):
    """A notebook whose answers are only a mark, by which a test recognises it."""
    return untouched(chapter, edition).replace(chapters.MISSING, f"echo mark {mark}")


def ours(chapter=ONE):
    return chapters.path(chapter).read_text()


def zipped(files, encoding=None):
    """With an `encoding`, the names lack the flag for UTF-8, as older packers write them."""
    data = io.BytesIO()
    stand_ins = {}
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for number, (name, content) in enumerate(files.items()):
            if encoding:
                raw = name.encode(encoding)
                name = f"{number}".ljust(len(raw), "~")
                stand_ins[name.encode()] = raw
            archive.writestr(zipfile.ZipInfo(name), content, zipfile.ZIP_DEFLATED)
    packed = data.getvalue()
    for stand_in, raw in stand_ins.items():
        packed = packed.replace(stand_in, raw)
    return packed


def download(layout, people=PEOPLE):
    """Path -> notebook for two chapters. `layout` has fields such as {login} and {chapter}."""
    files = {}
    for login, first, last, number in people:
        for k, chapter in enumerate((ONE, TWO)):
            words = dict(login=login, first=first, last=last, number=number, chapter=chapter)
            words |= dict(canvas=f"{last}{first}".lower(), file=90000 + 2 * number + k)
            files[layout.format(**words)] = answered(login, chapter)
    return files


MOODLE = "{first} {last}_{number}_assignsubmission_file/{chapter}.ipynb"
CANVAS = "{canvas}_{number}_{file}_{chapter}.ipynb"
