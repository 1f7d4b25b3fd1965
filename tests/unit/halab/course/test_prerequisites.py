"""Where a chapter begins: what it looks at, and what it says when the lab is in another state."""

import sys
from functools import partial
from pathlib import Path

import pytest

from halab.access.addresses import Sight
from halab.core.capabilities import NodeState
from halab.core.errors import LabError, StudentError, UsageError
from halab.core.settings import Settings
from halab.course import begin, chapters, prerequisites
from halab.course.begin import NotThere
from halab.course.prerequisites import Prerequisite
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl import chapter_choice


@pytest.fixture
def looked(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The numbers of the results that were looked at; the third result is missing."""
    found: list[int] = []

    def look(number: int, lab: Lab) -> dict[str, object]:
        found.append(number)
        return {"pacemaker02": "off"} if number == 3 else {}

    results = [Prerequisite(f"stage {k}", partial(look, k)) for k in range(1, 5)]
    monkeypatch.setattr(prerequisites, "PREREQUISITES", results)
    monkeypatch.setattr(
        prerequisites, "make_prerequisite", lambda one: results[int(one.name[:2]) - 1]
    )
    monkeypatch.setattr(begin.mutual_ssh, "allow", lambda lab: None)
    monkeypatch.setattr(begin, "get_current_lab", lambda *_, **__: Lab(settings))
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.01")
    return found


@pytest.mark.parametrize(
    ("chapter", "looks"),
    [("01-environment", [1]), ("02-corosync", [1, 2]), ("03-pacemaker", [1, 2, 3])],
)
def test_a_chapter_looks_at_the_results_of_the_chapters_before_it_and_at_its_own(
    looked: list[int], chapter: str, looks: list[int], capsys: pytest.CaptureFixture
) -> None:
    assert isinstance(begin.begin(chapter), Lab)
    assert looked == looks
    told = capsys.readouterr().out
    if chapter == "03-pacemaker":  # whose own stage is wrong: nobody has done it yet
        assert told == ""
    else:
        assert (
            told == f"This lab is beyond the start of this chapter: it has stage {looks[-1]}. "
            f'Go on where you stopped, or begin anew with halab.reset("{chapter}").\n'
        )


@pytest.mark.parametrize(
    ("engine", "scale", "told"), [("vm", "5", True), ("vm", "1", False), ("lxc", "5", False)]
)
@pytest.mark.usefixtures("looked")
def test_a_line_says_that_emulated_machines_are_slow(
    monkeypatch: pytest.MonkeyPatch,
    settings: Settings,
    capsys: pytest.CaptureFixture[str],
    engine: str,
    scale: str,
    told: bool,
) -> None:
    monkeypatch.setattr(
        begin,
        "get_current_lab",
        lambda *_, **__: Lab(settings.model_copy(update={"engine": engine})),
    )
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", scale)
    begin.begin("03-pacemaker")
    assert ("emulated" in capsys.readouterr().out) is told


def test_a_missing_result_is_named_with_the_ways_out(looked: list[int]) -> None:
    with pytest.raises(NotThere) as caught:
        begin.begin("05-apache")
    assert 4 not in looked
    assert str(caught.value).startswith(
        "expected: chapter 05-apache begins with stage 3\n  seen: pacemaker02: off\n"
    )
    assert 'halab.reset("05-apache")' in str(caught.value) and "chapter 03" in str(caught.value)
    assert caught.value.exit_code == 1


@pytest.mark.parametrize("state", [NodeState.ABSENT, NodeState.PAUSED])
def test_halab_up_is_offered_only_for_nodes_that_exist(looked, monkeypatch, state):
    monkeypatch.setattr(
        prerequisites, "make_prerequisite", lambda _: Prerequisite("nodes", lambda _: [1])
    )
    monkeypatch.setattr(Node, "state", state)
    with pytest.raises(NotThere) as caught:
        begin.begin("05-apache")
    assert ("halab up" in caught.value.fix) is (state is not NodeState.ABSENT)


def test_the_results_up_to_the_first_missing_one_are_reached(
    looked: list[int], settings: Settings
) -> None:
    assert prerequisites.count_finished_chapters(Lab(settings)) == 2
    assert looked == [1, 2, 3]


def test_a_lab_with_all_results_has_reached_the_last(
    monkeypatch: pytest.MonkeyPatch, settings: Settings
) -> None:
    results = [Prerequisite("one", lambda lab: {}), Prerequisite("two", lambda lab: {})]
    monkeypatch.setattr(prerequisites, "PREREQUISITES", results)
    assert prerequisites.count_finished_chapters(Lab(settings)) == 2


@pytest.mark.parametrize(
    ("holder", "server", "good"),
    [
        ("a", "a", True),
        ("a", "b", False),
        (None, "a", False),
        ("a", None, False),
        (None, None, False),
    ],
)
def test_the_page_must_come_from_the_holder(
    holder: str | None,
    server: str | None,
    good: bool,
    settings: Settings,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    lab = Lab(settings)
    monkeypatch.setattr(lab, "holder", lambda: holder)
    monkeypatch.setattr("halab.our_checks.common.web_site.ask", lambda url: server)
    assert (begin.tools("05").missing(lab) == {}) is good


def test_every_chapter_but_the_first_calls_begin() -> None:
    """Chapter 08 needs nothing: each incident builds its own cluster."""
    for path in (chapters.path(name) for name in chapters.names()[1:] if name != "08-incidents"):
        assert f'halab.begin(\\"{path.stem}\\"' in path.read_text(), path.stem


def test_each_chapter_has_a_result_that_the_next_one_needs() -> None:
    assert len(prerequisites.PREREQUISITES) == len(chapter_choice.select_range(None, None))


@pytest.mark.parametrize(
    ("holders", "good"),
    [
        ((Sight.HELD, Sight.NOT_HELD, Sight.NOT_HELD), True),
        ((Sight.HELD, Sight.HELD, Sight.NOT_HELD), False),
        ((Sight.NOT_HELD,) * 3, False),
        ((Sight.UNKNOWN,) * 3, False),
    ],
)
def test_exactly_one_node_must_hold_the_virtual_ip(
    holders: tuple[Sight, ...], good: bool, settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = Lab(settings)
    monkeypatch.setattr(lab, "holders", lambda: dict(zip("abc", holders, strict=True)))
    assert (begin.tools("04").missing(lab) == {}) is good


def test_a_node_without_power_is_named(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> None:
    lab = Lab(settings)
    off = StudentError("pacemaker01 is powered on", "shut off")
    monkeypatch.setattr(
        begin.tools("01"),
        "attempt",
        lambda node, look: off if node.number == 1 else node.number == 2,
    )
    assert begin.tools("01").missing(lab) == {
        "pacemaker01": "shut off",
        "pacemaker03": "does not answer SSH",
    }


def command(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, script: str) -> None:
    program = tmp_path / "python"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    monkeypatch.setattr(sys, "executable", str(program))


def test_a_reset_shows_its_lines(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    command(monkeypatch, tmp_path, 'echo "$@"')
    begin.reset("03-pacemaker")
    assert capfd.readouterr().out.splitlines()[0] == "-P -m halab reset 03-pacemaker"


def test_an_unknown_chapter_is_refused_with_a_guess() -> None:
    for use in (begin.begin, begin.reset):
        with pytest.raises(
            UsageError, match='unknown chapter "corosync"; did you mean "02-corosync"'
        ):
            use("corosync")


def test_a_reset_that_fails_says_so(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    command(monkeypatch, tmp_path, "exit 3")
    with pytest.raises(LabError, match="did not reach the start of 03-pacemaker"):
        begin.reset("03-pacemaker")
