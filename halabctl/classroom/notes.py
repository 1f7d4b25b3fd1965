"""A note about a student's hand-in or its grading: a sentence for people, with fields for halab.

`halabctl.classroom.stored_notes` stores the fields beside the sentences.
"""

from collections.abc import Callable
from typing import Annotated, Literal

from pydantic import GetCoreSchemaHandler, WrapValidator

from halab.course import chapters

#: "refused": halab cannot use a file. "missing": chapters were not handed in. "moved": an earlier
#: upload has a new owner. "unmatched": an upload fits no single student on the roster.
#: "out of time": the cells of a notebook together took too long.
type Kind = Literal["refused", "missing", "moved", "unmatched", "out of time", "other"]


class Note(str):
    """The sentence of a note, with its fields.

    A note with a `chapter` holds until that chapter is handed in again. Any other holds only until
    the next download.

    >>> note = Note.about("04-virtual-ip", "a cell did not end")
    >>> note, note.chapter
    ('04-virtual-ip: a cell did not end', '04-virtual-ip')
    """

    chapter: str
    kind: Kind

    def __new__(cls, text: str, chapter: str = "", kind: Kind = "other") -> Note:
        note = super().__new__(cls, text)
        note.chapter, note.kind = chapter, kind
        return note

    @classmethod
    def about(
        cls, chapter: str, words: str, kind: Kind = "other", separator: Literal[": ", " "] = ": "
    ) -> Note:
        """Return a note about the attempt at a chapter, which begins with that chapter's name."""
        return cls(f"{chapter}{separator}{words}", chapter, kind)

    @classmethod
    def for_refused_file(cls, file_name: str, reason: str) -> Note:
        """Return the note about a file that halab cannot use. Only its name tells its chapter."""
        chapter = next((name for name in chapters.names() if file_name.startswith(name)), "")
        return cls(f"{file_name} was refused: {reason}", chapter, "refused")

    @classmethod
    def for_missing_chapters(cls, names: list[str]) -> Note:
        """Return the note that these chapters were not handed in."""
        return cls("not handed in: " + ", ".join(name[:2] for name in names), kind="missing")

    @property
    def is_about_attempt(self) -> bool:
        """True if the note is about a notebook that halab has accepted for a chapter."""
        return bool(self.chapter) and self.kind != "refused"

    @classmethod
    def __get_pydantic_core_schema__(cls, source: object, handler: GetCoreSchemaHandler) -> object:
        """Let pydantic write a note as its sentence, and read a sentence as a note."""

        def validate(value: object, validate_text: Callable[[object], str]) -> Note:
            return value if isinstance(value, Note) else cls(validate_text(value))

        return handler.generate_schema(Annotated[str, WrapValidator(validate)])
