"""Work is never left out, and a note says only what the file proves."""

import json
import zipfile
from pathlib import PurePosixPath

import pytest

from halab.course import chapters
from halab.course.variant import Variant
from halabctl.classroom.hand_ins import choosing, copies, matching
from halabctl.classroom.hand_ins.hand_in import HandIn, HandInFile
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.cli import submit_command
from tests.downloads import ONE, TWO, answered, untouched
from tests.unit.halabctl.cli.invoke import halab

EXAM, WORK = "09-exam", "%%node pacemaker01\necho my work"


def file(text):
    return HandInFile(PurePosixPath("in/a.ipynb"), text.encode)


def edited(chapter, exercise, way, source=WORK):
    """An untouched chapter with an answer beside the cell of this exercise."""
    notebook = json.loads(untouched(chapter))
    cells = notebook["cells"]
    names = [cell["metadata"].get("nbgrader", {}).get("grade_id") for cell in cells]
    at = names.index(exercise)
    new = {"cell_type": "code", "id": "mine", "metadata": {}, "source": source}
    copy = cells[at] | {"id": "mine", "source": source}
    check = at + 1 if chapter == "08-incidents" else names.index(f"check-{exercise}")
    place, gone, cell = {
        "added below": (at + 1, 0, new),
        "added above": (at, 0, new),
        "added below the check": (check + 1, 0, new),
        "above the check, in its duplicate": (check, 0, cells[check] | {"source": source}),
        "below the check, in its duplicate": (check + 1, 0, cells[check] | {"source": source}),
        "in the check": (check, 1, cells[check] | {"source": source}),
        "made anew": (at, 1, new),
        "duplicated below": (at + 1, 0, copy),
        "duplicated above": (at, 0, copy),
        "at the end": (len(cells), 0, new),
    }[way]
    cells[place : place + gone] = [cell]
    return json.dumps(notebook)


def without_metadata(text):
    notebook = json.loads(text) | {"metadata": {}, "nbformat_minor": 4}
    for cell in notebook["cells"]:
        cell["metadata"] = {}
        del cell["id"]
    return json.dumps(notebook)


WAYS = ["added below", "added above", "added below the check", "made anew"]
WAYS += ["duplicated below", "duplicated above"]
WAYS += ["above the check, in its duplicate", "below the check, in its duplicate"]


@pytest.mark.parametrize("saved", [str, without_metadata])
@pytest.mark.parametrize("way", WAYS)
def test_an_answer_in_a_cell_of_ones_own_answers_that_exercise(way, saved):
    text = saved(edited(ONE, "hosts", way))
    assert WORK in [cell.source for cell in copies.make_copy(text.encode()).notebook.cells]
    seen = choosing.summarize(file(text))
    assert (seen.answered, seen.unanswered) == (1, ("interfaces", "nat", "resolver"))


@pytest.mark.parametrize(
    ("way", "source", "named"),
    [
        ("in the check", WORK, True),
        ("in the check", f'# green!\nhalab.check("{ONE}", only="hosts")', False),
        ("below the check, in its duplicate", WORK, False),
    ],
)
def test_code_that_a_locked_check_keeps_from_running_is_named(tmp_path, way, source, named):
    output, _ = submit(tmp_path, {ONE: edited(ONE, "hosts", way, source)})
    assert (f"{ONE}: the code in the locked cell check-hosts does not run" in output) == named


def test_an_added_cell_does_not_take_the_place_of_a_cell_that_the_chapter_repeats():
    text = without_metadata(edited("08-incidents", "first", "added below"))
    assert choosing.summarize(file(text)).answered == 1


@pytest.mark.parametrize("source", ["", "# later", 'halab.solution("hosts")', "%%node pacemaker01"])
def test_a_cell_without_work_is_no_answer(source):
    seen = choosing.summarize(file(edited(ONE, "hosts", "added below", source)))
    assert not seen.begun and "hosts" in seen.unanswered


@pytest.mark.lengthy
@pytest.mark.parametrize("saved", [str, without_metadata])
def test_no_untouched_chapter_is_begun(saved):
    for chapter in chapters.names():
        seen = choosing.summarize(file(saved(untouched(chapter, "aberg"))))
        assert not (seen.begun or seen.left_out or seen.shortcuts), chapter


def submit(folder, files, *options):
    for name, text in files.items():
        (folder / f"{name}.ipynb").write_text(text)
    skip = () if "--check" in options else ("--no-replay",)
    done = halab("submit", str(folder), "--student", "s1", *options, *skip)
    if done.exit_code:
        return done.output, None
    with zipfile.ZipFile(folder / "s1.zip") as archive:
        return done.output, [name[:2] for name in archive.namelist()[1:]]


@pytest.mark.parametrize("way", [*WAYS, "at the end"])
def test_submit_packs_an_exam_in_cells_of_ones_own(tmp_path, way):
    output, packed = submit(tmp_path, {ONE: untouched(), EXAM: edited(EXAM, "exam", way)})
    assert packed == ["09"] and f"{EXAM}.ipynb, all answered" in output


@pytest.mark.parametrize(
    "text",
    [
        edited(ONE, "hosts", "at the end"),
        untouched().replace(chapters.MISSING, f"echo mine\\n{chapters.MISSING}"),
    ],
    ids=["far from any exercise", "beside the stub"],
)
def test_submit_packs_work_that_answers_no_exercise(tmp_path, text):
    output, packed = submit(tmp_path, {ONE: text})
    assert packed == ["01"] and "no answer to interfaces, hosts" in output


def test_submit_names_answers_that_only_jupyters_backup_has(tmp_path):
    (tmp_path / ".ipynb_checkpoints").mkdir()
    backup = f".ipynb_checkpoints/{ONE}-checkpoint"
    output, packed = submit(tmp_path, {ONE: untouched(), backup: answered("x")})
    assert not packed and f"{backup}.ipynb has more answers" in output


def test_submit_packs_and_checks_the_chosen_chapters(tmp_path, monkeypatch):
    commands = []
    monkeypatch.setattr(
        submit_command, "build_python_command", lambda *words: commands.append(words) or ["true"]
    )
    files = {name: answered("x", name) for name in (ONE, TWO, "12-database")}
    assert submit(tmp_path, files, "--chapters", "02-03,12")[1] == ["02", "12"]
    submit(tmp_path, files, "--chapters", "02-03,12", "--check")
    assert commands[0][3:5] == ("--chapters", f"{TWO},12-database")
    assert "--chapters excludes" in submit(tmp_path, files, "--chapters", "01", "--to", "02")[0]


def test_a_git_conflict_is_named_with_its_line_and_stops_submit(tmp_path):
    conflict = '{\r\n<<<<<<< HEAD\r\n"a": 1,\r\n=======\r\n"a": 2,\r\n>>>>>>> main\r\n'
    files = {ONE: answered("x"), TWO: conflict + answered("x", TWO)[1:]}
    output, packed = submit(tmp_path, files)
    assert packed is None and "line 2 begins a Git merge conflict" in output
    assert submit(tmp_path, files, "--chapters", "01")[1] == ["01"]
    assert submit(tmp_path, {f"{TWO}-Copy1": answered("old", TWO)})[1] is None


@pytest.mark.parametrize(
    ("source", "used"),
    [
        ("x = 1  # without lab.up()", ()),
        ('print("never call lab.up()")', ()),
        ("%%host\necho do not run halab reset", ()),
        ("!halab upgrade; ls .my_snapshots.old; mylab.up()", ()),
        ('def f():\n    """Unlike\n    lab.up(), by hand."""', ()),
        ("hint = 'lab.up()'; print(1, \"halab up\")", ()),
        ("%%host\ncat <<'EOF'\nhalab up\nlab.up()\nEOF", ()),
        ("%%host\nls ~/snapshots.txt identity_files; man halab up", ()),
        ("!ls ~/snapshots.txt", ()),
        ("%%host\ncat <<EOF\nit's text\nEOF\nsudo halab up", ("halab up",)),
        ("%%host\npython3 - <<EOF\nlab.up()\nEOF", ("lab.up",)),
        ("!bash -c 'halab reset 02'", ("halab reset",)),
        ("# it's quick\nsnapshots.restore('a')", ("snapshots",)),
        ("print(lab.up())  # quick", ("lab.up",)),
        ("%%host\necho go; halab up", ("halab up",)),
    ],
)
def test_to_mention_a_helper_is_not_to_use_it(source, used):
    assert choosing.summarize(file(edited(ONE, "hosts", "added below", source))).shortcuts == used


def notes(notebooks):
    found = [HandIn(id, [file(text)]) for id, text in notebooks.items()]
    students = [Student(id, frozenset()) for id in notebooks]
    return [one.entry.notes for one in matching.plan_class(found, students, [ONE])]


def test_without_metadata_only_the_names_of_the_nodes_tell_the_edition():
    name = Variant.for_student("s01").node_name
    twin = next(f"t{k}" for k in range(999) if Variant.for_student(f"t{k}").node_name == name)
    texts = {id: without_metadata(answered(id, edition="s01")) for id in ("s01", "s02")}
    assert notes(texts) == [[], [f"{ONE} has the node names of the edition of s01"]]
    texts[twin] = without_metadata(answered(twin, edition=twin))
    assert notes(texts) == [[], [f"{ONE} has the node names of the edition of s01 or {twin}"], []]


@pytest.mark.parametrize(("option", "needed"), [("--file /etc/a.conf", True), ("", False)])
def test_the_text_of_a_file_needs_the_cell_that_reloads_it(option, needed):
    notebook = json.loads(untouched("13-membership"))
    for cell in notebook["cells"]:
        if cell["id"] == "13-07":
            cell["source"] = f"%%node pacemaker01 {option} --exercise link\nmy work"
    blank = choosing.summarize(file(json.dumps(notebook))).unanswered
    assert "link" not in blank and ("link-reload" in blank) == needed
