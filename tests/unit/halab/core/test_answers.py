"""What checks asked can be asked again, with the same answers, and nothing else."""

from functools import partial
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halab.core.answers import NotRecorded, Recording
from halab.core.command import Result
from halab.core.errors import Unreachable
from tests.damage import CHARACTERS, PROPERTY

HOSTNAME = Result("pacemaker01", "hostname", 0, "pacemaker01\n", "")


def silent() -> Result:
    raise Unreachable("pacemaker02 does not answer", fix="halab status")


def nobody() -> Result:
    raise AssertionError("a kept answer asks nobody")


@pytest.fixture
def kept(tmp_path: Path) -> Recording:
    """The answers that two checks got, replayed."""
    first, again = Recording(), Recording()
    first.keep(tmp_path / "answers")
    first.begin("02/one")
    for text in ("not yet", "pacemaker01\n"):
        first.ask(partial(Result, "a", "b", 0, text, ""), Result, "1", "hostname")
    with pytest.raises(Unreachable):
        first.ask(silent, Result, "2", "hostname")
    first.begin("02/two")
    first.ask(lambda: Result("a", "b", 1, "later", ""), Result, "1", "hostname")
    again.play_back(tmp_path / "answers")
    return again


def test_without_a_file_a_question_is_only_asked() -> None:
    assert Recording().ask(lambda: HOSTNAME, Result, "1", "hostname") is HOSTNAME


def test_a_question_during_a_pause_is_asked_and_not_kept(tmp_path: Path) -> None:
    recording = Recording()
    recording.keep(tmp_path / "answers")
    with recording.paused():
        assert recording.ask(lambda: HOSTNAME, Result, "1", "hostname") is HOSTNAME
    assert (tmp_path / "answers").read_text() == ""
    recording.ask(lambda: HOSTNAME, Result, "1", "hostname")
    assert "hostname" in (tmp_path / "answers").read_text()


def test_each_check_gets_its_answers_in_order_and_the_last_one_again(kept: Recording) -> None:
    kept.begin("02/one")
    heard = []
    for _ in range(3):
        heard.append((kept.ask(nobody, Result, "1", "hostname").stdout, kept.repeats))
    assert heard == [("not yet", False), ("pacemaker01\n", True), ("pacemaker01\n", True)]
    kept.begin("02/two")
    assert kept.ask(nobody, Result, "1", "hostname").stdout == "later"


def test_a_new_check_gets_what_any_check_got_last(kept: Recording) -> None:
    kept.begin("02/new")
    assert kept.ask(nobody, Result, "1", "hostname").stdout == "later"


def test_a_check_of_another_chapter_gets_none_of_them(kept: Recording) -> None:
    kept.begin("03/one")
    with pytest.raises(NotRecorded):
        kept.ask(nobody, Result, "1", "hostname")


def test_an_error_is_raised_again(kept: Recording) -> None:
    kept.begin("02/two")
    with pytest.raises(Unreachable, match="pacemaker02 does not answer") as raised:
        kept.ask(nobody, Result, "2", "hostname")
    assert raised.value.fix == "halab status"


def test_a_new_question_has_no_answer(kept: Recording) -> None:
    kept.begin("02/one")
    assert kept.unanswered is None
    with pytest.raises(NotRecorded, match="nobody asked this before: 1 uptime"):
        kept.ask(nobody, Result, "1", "uptime")
    assert kept.unanswered


@PROPERTY
@given(st.text(CHARACTERS))
def test_any_output_comes_back_as_it_was(
    tmp_path_factory: pytest.TempPathFactory, text: str
) -> None:
    path = tmp_path_factory.getbasetemp() / "answers"
    path.unlink(missing_ok=True)
    first, again = Recording(), Recording()
    first.keep(path)
    first.ask(lambda: text + "\u2028", str, "1")
    again.play_back(path)
    assert again.ask(str, str, "1") == text + "\u2028"
