"""Give fields to the notes that earlier releases have stored without `note_fields`."""

import re

from halabctl.classroom.notes import Note

#: How a note about a chapter began. The group is the chapter.
_CHAPTER = re.compile(r"(\d\d-[\w-]+)[: ]")
#: The words for a chapter whose cells together took too long.
_OUT_OF_TIME = "the notebook ran out of time, so halab interrupted a cell and left out the rest"


def add_fields(text: str) -> Note:
    """Return the note for a stored sentence."""
    file_name, is_refusal, reason = text.partition(" was refused: ")
    if is_refusal:
        return Note(text, Note.for_refused_file(file_name, reason).chapter, "refused")
    if text.startswith("not handed in: "):
        return Note(text, kind="missing")
    if text.startswith("the name of an earlier upload now stands for"):
        return Note(text, kind="moved")
    if "students on the roster" in text:
        return Note(text, kind="unmatched")
    beginning = _CHAPTER.match(text)
    chapter = beginning[1] if beginning else ""
    return Note(text, chapter, "out of time" if text == f"{chapter}: {_OUT_OF_TIME}" else "other")
