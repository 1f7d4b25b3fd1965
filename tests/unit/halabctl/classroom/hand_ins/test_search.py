"""Whose notebook is it? Folders, archives and names as teachers get them."""

import io
import os
import stat
import zipfile
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halab.core.errors import StudentError, UsageError
from halabctl.classroom.hand_ins import archives, search
from halabctl.classroom.hand_ins.search import find_hand_ins
from tests.damage import PROPERTY, damaged_bytes

ONE, TWO = "01-environment.ipynb", "02-corosync.ipynb"


def make(folder: Path, *files: str) -> Path:
    """Write files whose content is their name; a part that ends in `.zip` is an archive."""
    for file in files:
        before, archive, inside = file.partition(".zip/")
        path = folder / (before + (".zip" if archive else ""))
        path.parent.mkdir(parents=True, exist_ok=True)
        if archive:
            with zipfile.ZipFile(path, "a") as packed:
                packed.writestr(inside, file)
        else:
            path.write_text(file)
    return folder


def found(*paths: Path, pattern: str | None = None) -> dict[str, list[str]]:
    """Student -> what their notebooks contain."""
    result = {}
    for one in find_hand_ins(paths, pattern):
        result[one.student] = [notebook.read().decode() for notebook in one.notebooks]
    return result


@pytest.mark.parametrize(
    "files",
    [
        [f"alice/{ONE}", f"alice/{TWO}", f"bob/{ONE}"],
        [
            f"submitted/alice/01-environment/{ONE}",
            f"submitted/alice/02-corosync/{TWO}",
            f"submitted/bob/01-environment/{ONE}",
        ],
        [f"alice.zip/{ONE}", f"alice.zip/work/{TWO}", f"bob.zip/{ONE}"],
        [
            f"all.zip/alice_12_assignsubmission_file_/{ONE}",
            f"all.zip/alice_12_assignsubmission_file_/{TWO}",
            f"all.zip/bob_13_assignsubmission_file_/{ONE}",
        ],
        [f"alice_{ONE}", f"alice-{TWO}", f"bob {ONE}"],
    ],
)
def test_each_student_has_their_own_notebooks(tmp_path: Path, files: list[str]) -> None:
    top = make(tmp_path / "class", *files)
    seen = found(*([top / "all.zip"] if "all.zip" in files[0] else [top]))
    without_numbers = {name.split("_")[0]: len(notebooks) for name, notebooks in seen.items()}
    assert without_numbers == {"alice": 2, "bob": 1}
    assert {text for texts in seen.values() for text in texts} == set(files)


def test_a_folder_or_an_archive_of_one_student_has_their_name(tmp_path: Path) -> None:
    make(tmp_path, f"alice/work/{ONE}", "bob/Untitled.ipynb", f"carol.zip/{ONE}")
    assert list(found(*sorted(tmp_path.iterdir()))) == ["alice", "bob", "carol"]
    assert list(found(tmp_path / "alice" / "work" / ONE)) == ["work"]


def test_each_of_several_paths_is_a_student(tmp_path: Path) -> None:
    make(tmp_path, f"alice/homework/{ONE}", f"bob/homework/{ONE}", f"bob/homework/{TWO}")
    seen = found(*sorted(tmp_path.iterdir()))
    assert {name: len(texts) for name, texts in seen.items()} == {"alice": 1, "bob": 2}


def test_a_pattern_finds_other_names(tmp_path: Path) -> None:
    top = make(tmp_path / "class", f"group1/s-alice-7/{ONE}", f"group2/s-bob-8/{ONE}")
    assert list(found(top, pattern="/s-([a-z]+)-")) == ["alice", "bob"]


@pytest.mark.parametrize(
    ("pattern", "message"),
    [("(", "unterminated"), ("alice", "no such group"), ("(zoe)", "finds nobody in")],
)
def test_a_pattern_that_does_not_fit_is_refused(tmp_path: Path, pattern: str, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        find_hand_ins([make(tmp_path / "class", f"alice/{ONE}")], pattern)


def test_hidden_folders_have_no_hand_ins(tmp_path: Path) -> None:
    top = make(
        tmp_path / "class",
        f"alice/{ONE}",
        f"alice/.ipynb_checkpoints/{ONE}",
        f"__MACOSX/alice/._{ONE}",
        f"bob.zip/{ONE}",
        f"bob.zip/__MACOSX/._{ONE}",
    )
    assert {name: len(texts) for name, texts in found(top).items()} == {"alice": 1, "bob": 1}


def test_a_link_is_not_followed(tmp_path: Path) -> None:
    top = make(tmp_path / "class", f"alice/{ONE}")
    os.symlink("/etc/passwd", top / "alice" / TWO)
    os.symlink(make(tmp_path, f"other.zip/{ONE}") / "other.zip", top / "carol.zip")
    entry = zipfile.ZipInfo(ONE)
    entry.external_attr = (stat.S_IFLNK | 0o777) << 16
    with zipfile.ZipFile(top / "bob.zip", "w") as archive:
        archive.writestr(entry, "/etc/passwd")
    alice, bob, carol = find_hand_ins([top])
    with pytest.raises(StudentError, match="not a regular file"):
        carol.notebooks[0].read()
    with pytest.raises(StudentError, match="not a regular file"):
        alice.notebooks[1].read()
    with pytest.raises(StudentError, match="is a link"):
        bob.notebooks[0].read()


def test_a_notebook_that_is_too_large_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search.archives, "LARGEST", 10)
    (alice,) = find_hand_ins([make(tmp_path / "class", f"alice.zip/{ONE}")])
    with pytest.raises(StudentError, match="larger than"):
        alice.notebooks[0].read()


def test_students_of_the_same_name_stay_two(tmp_path: Path) -> None:
    names = [f"Wei Zhang_{number}_assignsubmission_file_/{ONE}" for number in (1, 2)]
    assert list(found(make(tmp_path / "class", *names))) == ["Wei Zhang_1", "Wei Zhang_2"]


def test_an_archive_cannot_speak_for_another_student(tmp_path: Path) -> None:
    top = make(tmp_path / "class", f"bob/{ONE}", f"zoe.zip//bob/{ONE}", f"zoe.zip/../bob/{TWO}")
    assert {name: len(texts) for name, texts in found(top).items()} == {"bob": 1, "zoe": 1}


def test_archives_in_archives_and_capital_letters_are_read(tmp_path: Path) -> None:
    inner = make(tmp_path, f"alice.zip/{ONE}") / "alice.zip"
    with zipfile.ZipFile(tmp_path / "CLASS.ZIP", "w") as archive:
        archive.write(inner, "alice_1_assignsubmission_file_/work.ZIP")
    assert found(tmp_path / "CLASS.ZIP") == {"alice_1": [f"alice.zip/{ONE}"]}


def test_a_damaged_archive_is_refused_and_has_a_student(tmp_path: Path) -> None:
    top = make(tmp_path / "class", f"alice/{ONE}")
    (top / "bob.zip").write_bytes(b"PK\x03\x04 and nothing more")
    bob = find_hand_ins([top])[1]
    assert bob.student == "bob"
    with pytest.raises(StudentError, match=r"bob\.zip is damaged"):
        bob.notebooks[0].read()


@pytest.mark.parametrize("there", [True, False])
def test_a_path_without_notebooks_is_wrong_use(tmp_path: Path, there: bool) -> None:
    path = tmp_path / "class"
    if there:
        path.mkdir()
    with pytest.raises(UsageError, match="has no notebook" if there else "does not exist"):
        find_hand_ins([path])


def test_an_archive_in_too_many_archives_is_refused(tmp_path: Path) -> None:
    """There are archives that contain themselves, and some with millions of archives in them."""
    make(tmp_path, f"0.zip/{ONE}")
    for number in range(archives.DEEPEST):
        with zipfile.ZipFile(tmp_path / f"{number + 1}.zip", "w") as archive:
            archive.write(tmp_path / f"{number}.zip", f"{number}.zip")
    assert found(tmp_path / f"{archives.DEEPEST - 1}.zip")
    (student,) = find_hand_ins([tmp_path / f"{archives.DEEPEST}.zip"])
    with pytest.raises(StudentError, match="too many other archives"):
        student.notebooks[0].read()


def test_a_file_without_a_name_in_an_archive_is_no_notebook(tmp_path: Path) -> None:
    path = tmp_path / "alice.zip"
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr(ONE, "{}")
        archive.writestr("nameless", "")
    path.write_bytes(path.read_bytes().replace(b"nameless", b"\0ameless"))  # a name ends at a zero
    assert len(find_hand_ins([path])[0].notebooks) == 1


@PROPERTY
@given(data=st.data())
def test_any_archive_has_notebooks_or_is_refused(
    tmp_path_factory: pytest.TempPathFactory, data: st.DataObject
) -> None:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr(f"alice/{ONE}", "{}")
        archive.writestr("bob.zip", b"PK")
    path = tmp_path_factory.getbasetemp() / "class.zip"
    path.write_bytes(data.draw(damaged_bytes(packed.getvalue())))
    with suppress(UsageError):
        for student in find_hand_ins([path]):
            for notebook in student.notebooks:
                with suppress(StudentError):
                    notebook.read()
