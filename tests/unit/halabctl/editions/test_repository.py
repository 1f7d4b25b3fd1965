"""A student's edition as a Git repository."""

import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from halab.core.errors import UsageError
from halabctl.editions import repository

pytestmark = pytest.mark.skipif(not shutil.which("git"), reason="needs git")


def git(folder: Path, *argv: str) -> str:
    return subprocess.check_output(["git", "-C", str(folder), *argv], text=True)


def test_everything_is_committed_and_github_grades_it(tmp_path: Path) -> None:
    (tmp_path / "01-environment.ipynb").write_text("{}")
    repository.make(tmp_path, "example/ha-workbook")
    assert git(tmp_path, "status", "--porcelain") == ""
    assert git(tmp_path, "ls-files").split() == [
        ".github/workflows/grade.yml",
        ".gitignore",
        "01-environment.ipynb",
    ]
    workflow = yaml.safe_load((tmp_path / ".github/workflows/grade.yml").read_text())
    job = workflow["jobs"]["grade"]
    assert job["uses"] == "example/ha-workbook/.github/workflows/course.yml@main"
    called = yaml.safe_load((repository.ROOT / ".github/workflows/course.yml").read_text())
    assert set(job["with"]) <= set(called[True]["workflow_call"]["inputs"])  # YAML: on is true
    assert set(job["secrets"]) == set(called[True]["workflow_call"]["secrets"])
    assert workflow["concurrency"]["group"] == "grade-${{ github.ref }}"


def refs(folder: Path) -> set[str]:
    """The versions of the course that a student's workflow calls and checks out."""
    job = yaml.safe_load((folder / ".github/workflows/grade.yml").read_text())["jobs"]["grade"]
    return {job["uses"].partition("@")[2], job["with"]["ref"]}


@pytest.mark.parametrize("ref", ["master", "1.10", "class/spring"])
def test_a_teacher_chooses_the_version_that_grades(tmp_path: Path, ref: str) -> None:
    repository.make(tmp_path, f"example/course@{ref}")
    assert refs(tmp_path) == {ref}


@pytest.mark.parametrize(
    ("switch", "course", "ref"),
    [
        ("spring", "example/course", "spring"),
        ("--detach", "example/course", "trunk"),
        ("--create=unpublished", "example/course", "trunk"),
        ("spring", "example/another", "main"),
    ],
)
def test_by_default_the_published_commit_of_the_checkout_grades(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, switch: str, course: str, ref: str
) -> None:
    remote, clone = tmp_path / "remote", tmp_path / "clone"
    remote.mkdir()
    repository.make(remote)
    git(remote, "branch", "--move", "trunk")
    git(remote, "branch", "spring")
    git(tmp_path, "clone", "--quiet", "remote", "clone")
    git(clone, "switch", "--quiet", switch)
    git(clone, "remote", "set-url", "origin", "https://github.com/example/course")
    monkeypatch.setattr(repository, "ROOT", clone)
    git(clone, "-c", "user.name=a", "-c", "user.email=a@b", "commit", "-qm", "x", "--allow-empty")
    repository.make(tmp_path / "student", course, pass_points=90)
    published = ref if ref == "main" else git(remote, "rev-parse", ref).strip()
    assert refs(tmp_path / "student") == {published}
    assert "pass_points: 90\n" in (tmp_path / "student/.github/workflows/grade.yml").read_text()


@pytest.mark.parametrize("course", ["a/b\n  evil: true", "a/b@", 'a/b@c"', "a/b@c\n", "@main"])
def test_an_invalid_name_is_refused(tmp_path: Path, course: str) -> None:
    with pytest.raises(UsageError, match="invalid repository name"):
        repository.make(tmp_path, course)


@pytest.mark.parametrize(
    ("url", "found"),
    [
        ("https://github.com/example/ha-workbook.git", "example/ha-workbook"),
        ("git@github.com:example/ha.workbook", "example/ha.workbook"),
        ("https://git.example.org/ha-workbook.git", None),
    ],
)
def test_the_course_is_where_the_checkout_came_from(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, url: str, found: str | None
) -> None:
    git(tmp_path, "init", "--quiet")
    git(tmp_path, "remote", "add", "origin", url)
    monkeypatch.setattr(repository, "ROOT", tmp_path)
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    assert repository.find_origin() == found


def test_a_checkout_without_an_origin_has_no_course(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(repository, "ROOT", tmp_path)
    assert repository.find_origin() is None
