"""A student's edition as a Git repository, which GitHub can grade after each push."""

import re
import shutil
import subprocess
from pathlib import Path

from halab.core.errors import LabError, UsageError
from halab.core.paths import IN_CHECKOUT, ROOT

#: A repository on GitHub, as OWNER/NAME.
NAME = re.compile(r"[\w.-]+/[\w.-]+")
#: A branch, a tag or a commit.
_REF = re.compile(r"\w[\w./+-]*")
#: Calls the workflow of the course's repository (GitHub's documentation, "Reuse workflows").
WORKFLOW = """\
# After each push, GitHub runs your notebooks on a new cluster and grades the cluster. The summary
# page of the workflow run shows your points.
on: push
# A new push ends the run for the push before it.
concurrency:
  group: grade-${{{{ github.ref }}}}
  cancel-in-progress: true
jobs:
  grade:
    uses: {course}/.github/workflows/course.yml@{ref}
    secrets:
      # Only a private course needs this secret.
      workbook_token: ${{{{ secrets.WORKBOOK_TOKEN }}}}
    with:
      workbook: {course}
      ref: "{ref}"
      notebooks: .
"""
#: Ends the workflow, if the teacher asks for points.
_PASS_POINTS_LINES = """      # With fewer points, the run is red.
      pass_points: {:g}
"""
#: What JupyterLab writes beside the notebooks.
IGNORED = ".jupyter/\n.ipynb_checkpoints/\n.last-replay.json\n"


def make(
    folder: Path, course: str | None = None, pass_points: float = 0, only: list[str] | None = None
) -> None:
    """Make this folder a repository with one commit, if Git is installed.

    `course` is a GitHub repository that contains this course, as OWNER/NAME or OWNER/NAME@REF. Its
    workflow at that branch, tag or commit grades the new repository. Without `course`, GitHub
    grades nothing. A run with fewer than `pass_points` is red. `only` are the chapters that
    count. Raises UsageError if `course` has another form.
    """
    if course:
        name, ref = split_name_and_ref(course)
        path = folder / ".github" / "workflows" / "grade.yml"
        path.parent.mkdir(parents=True)
        text = WORKFLOW.format(course=name, ref=ref or _find_default_ref(name))
        if only:
            text += f'      chapters: "{",".join(chapter[:2] for chapter in only)}"\n'
        path.write_text(text + (_PASS_POINTS_LINES.format(pass_points) if pass_points else ""))
    (folder / ".gitignore").write_text(IGNORED)
    if shutil.which("git"):
        _run_git(folder, "init", "--quiet", "--initial-branch=main")
        _run_git(folder, "add", "--all")
        author = ("-c", "user.name=halab", "-c", "user.email=halab@localhost")
        _run_git(
            folder, *author, "commit", "--quiet", "--no-gpg-sign", "--message=Add the chapters"
        )


def split_name_and_ref(course: str) -> tuple[str, str]:
    """Split OWNER/NAME[@REF]. Raises UsageError for another form."""
    name, has_ref, ref = course.partition("@")
    if not NAME.fullmatch(name) or (has_ref and not _REF.fullmatch(ref)):
        raise UsageError(
            f'invalid repository name "{course}"', fix="write OWNER/NAME or OWNER/NAME@BRANCH"
        )
    return name, ref


def find_origin() -> str | None:
    """Return the repository on GitHub from which this checkout was cloned; None for another one."""
    if not (IN_CHECKOUT and shutil.which("git")):
        return None
    url = _query_checkout("remote", "get-url", "origin")
    match = re.search(r"github\.com[:/]([\w.-]+/[\w.-]+?)(\.git)?$", url)
    return match[1] if match else None


def _find_default_ref(course: str) -> str:
    """Return the newest commit of this checkout that the course's repository has, else `main`.

    A branch would move on during the term, and with it the checks.
    """
    if course == find_origin():
        for name in ("@{upstream}", "origin/HEAD"):
            if _query_checkout("rev-parse", "--abbrev-ref", name).startswith("origin/"):
                return _query_checkout("merge-base", "HEAD", name) or "main"
    return "main"


def _query_checkout(*argv: str) -> str:
    """Run git on this checkout, and return its output; empty if the command fails."""
    # Git refuses a checkout of another user, but we run this one's code anyway.
    command = ["git", "-c", f"safe.directory={ROOT}", "-C", str(ROOT), *argv]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    return "" if result.returncode else result.stdout.strip()


def _run_git(folder: Path, *argv: str) -> None:
    result = subprocess.run(["git", "-C", str(folder), *argv], capture_output=True, text=True)
    if result.returncode:
        raise LabError(f"git could not make the edition's repository: {result.stderr.strip()}")
