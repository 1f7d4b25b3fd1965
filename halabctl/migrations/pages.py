"""Recognise the pages that halab wrote into a student's folder without noting their digests.

That is all of them up to halab 0.7, and those of an edition up to 0.8. `released-pages.json` has
the name of a page -> the digests of its versions.
"""

import hashlib
import json
import re
from contextlib import suppress
from pathlib import Path

from halab.core import student_files
from halab.course.variant import restore_default_names

#: What differs between the first pages of two students: the notes about an update, the overview,
#: the address of the server, and the chapter that serves as an example.
PERSONAL = re.compile(
    r"\*\*The course was updated\.\*\*\n\n(?:- .*\n)+"
    r"|(?s:<!-- overview -->.*<!-- end of the overview -->)"
    r"|(?<=\]\()[^()\s]*(?=/cluster/)"
    r'|(?:(?<=halab reset )|(?<=halab\.reset\("))\d\d-[\w-]+'
)


def record_untouched(folder: Path, node_name: str) -> None:
    """Record each page that is still as a release wrote it, so that an update keeps no backup."""
    released = json.loads(Path(__file__).with_name("released-pages.json").read_bytes())
    for name, digests in released.items():
        with suppress(OSError, ValueError):  # then the update keeps a copy, if there is a page
            content = (folder / name).read_bytes()
            if digest_page(restore_default_names(content.decode(), node_name)) in digests:
                student_files.record_digest(folder / name, content)


def digest_page(text: str) -> str:
    """Return a digest of a page without its personal parts, and without its white space."""
    return hashlib.sha256("".join(PERSONAL.sub("", text).split()).encode()).hexdigest()[:12]
