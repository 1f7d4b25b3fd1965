"""Fixtures of the tests of a class."""

from functools import cache

import pytest

from halab.core import manifests
from halabctl import course_digest

OF_COURSE = course_digest.digest_course
OF_OURS = cache(OF_COURSE)


@pytest.fixture(autouse=True)
def our_digest_is_made_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each `halab grade` asks for it several times, and only a teacher's folder can change it."""

    def of_course(*, with_checks: bool = True) -> str:
        digest = OF_COURSE if manifests.list_teacher_folders() else OF_OURS
        return digest(with_checks=with_checks)

    monkeypatch.setattr(course_digest, "digest_course", of_course)
