"""Fixtures of the tests of stored data."""

import json
import pickle

import pytest

from halab.core import manifests
from halabctl.editions import student_edition

STUDENT_CHAPTER = student_edition.make_student_chapter
#: The name and the text of a complete chapter -> its student edition, pickled.
MADE = {}


@pytest.fixture(autouse=True)
def each_edition_is_made_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every update of a student's folder makes all chapters anew."""

    def student_chapter(notebook, chapter):
        if manifests.list_teacher_folders():
            return STUDENT_CHAPTER(notebook, chapter)
        key = chapter, json.dumps(notebook)
        if key not in MADE:
            MADE[key] = pickle.dumps(STUDENT_CHAPTER(notebook, chapter))
        return pickle.loads(MADE[key])  # each caller may change its own copy

    monkeypatch.setattr(student_edition, "make_student_chapter", student_chapter)
