"""A note keeps its fields when it is stored, and the notes of earlier releases get theirs."""

import hashlib
import json
import pickle
from importlib.metadata import version

import pytest

from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Job, Outcome
from halabctl.classroom.notes import Note
from halabctl.classroom.records.counting import Attempt
from halabctl.classroom.records.term_results import merge_notes

ONE, TWO = "01-environment", "02-corosync"
#: Sentences as earlier releases have stored them, with their chapters and kinds.
STORED = [
    (f"{ONE}: a.ipynb is a second copy, and was ignored", ONE, "other"),
    (f"{TWO} has no points: corosync does not run", TWO, "other"),
    (f"{ONE}.ipynb was refused: Jupyter cannot open the file", ONE, "refused"),
    (f"{ONE} (1).ipynb was refused: Jupyter cannot open the file", ONE, "refused"),
    ("other.ipynb was refused: Jupyter cannot open the file", "", "refused"),
    ("not handed in: 01, 02", "", "missing"),
    ("the name of an earlier upload now stands for ada; to correct its owner", "", "moved"),
    ("Berg matches 2 students on the roster: aberg, tberg", "", "unmatched"),
    ("handed in nothing", "", "other"),
]


def list_fields(notes):
    return [(str(note), note.chapter, note.kind) for note in notes]


@pytest.mark.parametrize(("model", "facts"), [(Job, {"notebooks": {}}), (Outcome, {"digest": "d"})])
def test_a_stored_note_keeps_its_fields_whatever_its_words(model, facts):
    notes = [Note("too slow", ONE, "out of time"), Note(f"{TWO}: not handed in: 02")]
    made = model(student="ada", notes=notes, **facts)
    text = made.model_dump_json()
    assert json.loads(text)["notes"] == notes
    for copy in (
        model.model_validate_json(text),
        pickle.loads(pickle.dumps(made)),
        made.model_copy(deep=True),
    ):
        assert list_fields(copy.notes) == list_fields(notes)


def test_the_notes_of_an_outcome_without_fields_get_them():
    words = "the notebook ran out of time, so halab interrupted a cell and left out the rest"
    stored = [*STORED, (f"{ONE}: {words}", ONE, "out of time")]
    line = json.dumps({"student": "ada", "digest": "d", "notes": [text for text, *_ in stored]})
    assert list_fields(Outcome.model_validate_json(line).notes) == stored


@pytest.mark.parametrize("model", [Entry, Attempt])
def test_both_lists_of_the_class_keep_their_fields_and_older_ones_get_them(model):
    problems, notes = [Note("one", ONE, "refused"), Note("two")], [Note("three", kind="moved")]
    text = model(student="ada", problems=problems, notes=notes).model_dump_json()
    assert json.loads(text)["problems"] == ["one", "two"]
    copy = model.model_validate_json(text)
    assert list_fields(copy.problems + copy.notes) == list_fields(problems + notes)
    older = json.dumps({"student": "ada", "problems": [sentence for sentence, *_ in STORED]})
    assert list_fields(model.model_validate_json(older).problems) == STORED


def test_the_digest_of_a_job_has_the_sentences_and_not_their_fields():
    job = Job(student="ada", notebooks={}, notes=[Note.for_missing_chapters([TWO])])
    as_before = (
        '{"student":"ada","notebooks":{},"checks":{},"notes":["not handed in: 02"],"course":"",'
        f'"variant":{job.variant.model_dump_json()},"conditions":"","own_course":{{}},'
        '"own_conditions":{},"upload":"","withheld":"","passed":{}}'
    )
    assert job.digest == hashlib.sha256(f"{version('halab')} {as_before}".encode()).hexdigest()


def test_a_new_grading_keeps_only_the_notes_about_other_chapters():
    old = [Note("first", ONE), Note("second", TWO), Note("about the last download")]
    assert merge_notes(old, [Note("new", TWO)], [TWO]) == ["first", "new"]


def test_a_refused_file_stays_in_the_entry_although_it_is_named_like_a_chapter():
    note = Note.for_refused_file(f"{ONE} (1).ipynb", "it is damaged")
    assert Entry(student="ada", problems=[note]).copy_with_attempts({}).problems == [note]
