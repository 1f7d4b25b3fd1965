"""Store notes as their sentences, and keep their fields beside them, in `note_fields`."""

from pydantic import BaseModel, TypeAdapter, computed_field, model_validator

from halabctl.classroom.notes import Kind, Note
from halabctl.migrations import notes as old_notes

#: The attributes that are lists of notes, in the order in which `note_fields` describes them.
NOTE_LISTS = ("notes", "problems")
_SENTENCES, _FIELDS = TypeAdapter(list[str]), TypeAdapter(list[tuple[str, Kind]])


class ModelWithNotes(BaseModel):
    """A model that has one of the `NOTE_LISTS`, or both."""

    @computed_field  # type: ignore[prop-decorator]
    @property
    def note_fields(self) -> list[tuple[str, Kind]]:
        """The chapter and the kind of each note."""
        notes = [note for key in NOTE_LISTS for note in getattr(self, key, ())]
        return [(note.chapter, note.kind) for note in notes]

    @model_validator(mode="before")
    @classmethod
    def _join_sentences_and_fields(cls, data: object) -> object:
        """Return the stored data with a `Note` for each sentence."""
        if not isinstance(data, dict):
            return data
        lists = {key: data[key] for key in NOTE_LISTS if data.get(key)}
        sentence_count = sum(len(_SENTENCES.validate_python(texts)) for texts in lists.values())
        fields = _FIELDS.validate_python(data.get("note_fields", []))
        has_fields = len(fields) == sentence_count
        joined: dict[str, list[Note]] = {key: [] for key in lists}
        for key, sentences in lists.items():
            for sentence in sentences:
                if has_fields:
                    joined[key].append(Note(sentence, *fields.pop(0)))
                elif isinstance(sentence, Note):  # not stored, but made just now
                    joined[key].append(sentence)
                else:
                    joined[key].append(old_notes.add_fields(sentence))
        return data | joined
