"""Give fields to the notes of the jobs and outcomes that were stored without `note_fields`."""

from halabctl.classroom.notes import Note

#: The words of these releases for a chapter whose cells together took too long.
_OUT_OF_TIME = "the notebook ran out of time, so halab interrupted a cell and left out the rest"


def add_fields(text: str) -> Note:
    """Return the note for a stored sentence. All but one kind read as they do in `class.json`."""
    note = Note.from_text(text)
    if note == f"{note.chapter}: {_OUT_OF_TIME}":
        return Note(note, note.chapter, "out of time")
    return note
