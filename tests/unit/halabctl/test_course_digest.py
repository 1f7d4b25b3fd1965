"""What the name of snapshots and the digest of a grading change with, in a copy of the course."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager

import pytest

from halab.core.paths import APPLICATION, CHECKS, NOTEBOOKS, PACKAGE
from halabctl import course_digest
from halabctl.classroom.graders import dask_cluster

#: Answers each line with the digests. It runs in the copy, and so has that copy's paths.
PROGRAM = """
import functools, json, sys
from halabctl.classroom import job
from halabctl import chapter_choice, course_digest; from halabctl.run import snapshots
of_file, files = course_digest._digest_file, course_digest.walk_files
for _ in sys.stdin:  # the digests of one answer read each file only once
    course_digest._digest_file = functools.cache(of_file)
    course_digest.walk_files = functools.cache(lambda folder: list(files(folder)))
    numbers = ("02", "08", "09", "50")
    found = {one: snapshots.make_name(chapter_choice.list_notebooks_up_to(one)) for one in numbers}
    grade = job.make_empty_job({}).make_part("50-motd").checks
    print(json.dumps(found | {"grade": grade}), flush=True)
"""
ALL = "02 08 09 50 grade"


@contextmanager
def asking(top):
    env = {key: value for key, value in os.environ.items() if not key.startswith("HALAB_")}
    env |= {"PYTHONPATH": str(top), "HALAB_COURSE": str(top / "own")}
    env |= {"HALAB_STATE": str(top / "state"), "HALAB_CACHE": str(top / "cache")}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-c", PROGRAM], cwd=top, env=env, **pipes) as process:

        def digests():
            print(file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        yield digests


@pytest.fixture(scope="module")
def top(tmp_path_factory):
    """A checkout, with a teacher's folder `own`."""
    folder = tmp_path_factory.mktemp("checkout")
    parts = {"halab": PACKAGE, "halabctl": APPLICATION, "checks": CHECKS, "notebooks": NOTEBOOKS}
    for name, source in (parts | {"own": CHECKS.parent / "tests/toy"}).items():
        shutil.copytree(source, folder / name)  # with its compiled files, which save seconds
    (folder / "own").chmod(0o755)
    (folder / "own/50-motd.toml").write_text('after = "02-corosync"\n')
    (folder / "pyproject.toml").touch()
    return folder


@pytest.fixture(scope="module")
def digests(top):
    with asking(top) as ask:
        yield ask


@pytest.fixture(scope="module")
def changed_by(top, digests):
    """Edit or make a file for a moment, and return which digests differ."""
    before = digests()

    def changed(name, edit):
        # A helper is known by its name alone, in whichever folder of checks/ it lies.
        path = top / name if "/" in name else next((top / "checks").rglob(name))
        old = path.read_text() if path.exists() else None
        path.parent.mkdir(exist_ok=True)
        path.write_text(edit(old or ""))
        try:
            return " ".join(key for key, value in digests().items() if value != before[key])
        finally:
            path.unlink() if old is None else path.write_text(old)

    return changed


@pytest.mark.parametrize(
    ("name", "changed"),
    [
        ("halab/lab/disk_files.py", ALL),
        ("halabctl/root_side/engines/lxc.py", ALL),
        ("halab/templates/hosts.j2", ALL),
        ("chapter_01.py", ALL),
        ("test_02_corosync.py", "grade"),
        ("notebooks/01-environment.toml", ALL),
        ("notebooks/exam/nodes.sh", ALL),
        ("own/test_50_motd.py", "grade"),
        ("own/50-motd.toml", "50 grade"),
        ("own/helper.py", "50 grade"),
        ("own/data/page.md", "50 grade"),
        ("own/incidents/mine.toml", "50 grade"),
    ],
)
def test_a_file_counts_for_all_that_can_use_it(changed_by, name, changed):
    assert changed_by(name, lambda text: f"{text}\n# corrected\n") == changed


@pytest.mark.parametrize(
    "name",
    [
        "notebooks/glossary.md",
        "checks/README.md",
        "checks/__pycache__/facts.pyc",
        "notebooks/.ipynb_checkpoints/02-corosync-checkpoint.ipynb",
        "own/README.md",
        "own/chapter_50.py~",
        "own/runs/report.json",
        "own/work/notes.txt",
    ],
)
def test_prose_results_and_leftovers_do_not_count(changed_by, name):
    assert changed_by(name, lambda text: f"{text}\nmore\n") == ""


@pytest.mark.parametrize(
    ("kind", "fields", "counts"),
    [
        ("markdown", {"source": "other words"}, False),
        ("code", {"outputs": [{"output_type": "stream"}], "execution_count": 99}, False),
        ("code", {"source": "other = 1"}, True),
        ("code", {"metadata": {"tags": ["raises-exception"]}}, True),
    ],
)
def test_of_a_notebook_only_what_runs_counts(changed_by, kind, fields, counts):
    def edit(text):
        notebook = json.loads(text)
        next(cell for cell in notebook["cells"] if cell["cell_type"] == kind).update(fields)
        return json.dumps(notebook)

    assert changed_by("notebooks/07-fencing.ipynb", edit) == ALL * counts


def test_the_way_in_which_an_editor_saves_a_notebook_does_not_count(changed_by):
    def edit(text):
        notebook = json.loads(text)
        for cell in notebook["cells"]:
            cell["source"] = "".join(cell["source"])
            cell["metadata"]["scrolled"] = True
        return json.dumps(notebook)

    assert changed_by("notebooks/01-environment.ipynb", edit) == ""


def test_a_linked_folder_counts_and_what_cannot_be_read_does_no_harm(top, changed_by):
    (top / "shared").mkdir()
    links = {"incidents-link": "../shared", "circle": ".", "broken": "nowhere"}
    for name, target in links.items():
        (top / "own" / name).symlink_to(target)
    os.mkfifo(top / "own/pipe")
    assert changed_by("shared/mine.toml", lambda text: "level = 1") == "50 grade"


@pytest.mark.lengthy
def test_a_wheel_in_another_place_agrees_with_the_checkout(top, digests, tmp_path):
    site = tmp_path / "site"
    for name in ("halab", "halabctl"):
        shutil.copytree(top / name, site / name)
    for name in ("checks", "notebooks"):
        left_out = shutil.ignore_patterns("__pycache__", ".*", "ruff.toml")  # as in setup.py
        shutil.copytree(top / name, site / "halab/_data" / name, ignore=left_out)
    (site / "own").symlink_to(top / "own")
    with asking(site) as of_wheel:
        assert of_wheel() == digests()


@pytest.mark.parametrize("package", [PACKAGE, APPLICATION], ids=lambda package: package.name)
def test_a_dask_worker_with_other_code_has_another_version(tmp_path, monkeypatch, package):
    packages = [tmp_path if folder == package else folder for folder in dask_cluster.PACKAGES]
    monkeypatch.setattr(dask_cluster, "PACKAGES", packages)
    before = dask_cluster._digest_installation.__wrapped__()
    (tmp_path / "more.py").write_text("more = 1")
    assert dask_cluster._digest_installation.__wrapped__() != before


@pytest.mark.parametrize(
    ("name", "text", "affected"),
    [
        ("test_50_motd.py", "# corrected", "50 51"),
        ("chapter_51.py", "A = 1", "51"),
        ("52-more.ipynb", "{}", "52"),
        ("helper.py", "A = 1", "50 51"),
        ("test_16_placement.py", "A = 1", "16"),
        ("incidents/mine.toml", "level = 1", "08 50 51"),
    ],
)
def test_a_teachers_file_counts_only_for_grades_that_it_can_affect(
    tmp_path, monkeypatch, name, text, affected
):
    folder = shutil.copytree(CHECKS.parent / "tests/toy", tmp_path / "own")
    folder.chmod(0o755)
    shutil.copy(folder / "50-motd.ipynb", folder / "51-next.ipynb")
    (folder / "incidents").mkdir(exist_ok=True)
    monkeypatch.setenv("HALAB_COURSE", str(folder))
    before = course_digest.digest_teacher_files()
    (folder / name).write_text(text)
    after = course_digest.digest_teacher_files()
    changed = [chapter[:2] for chapter in after if after[chapter] != before.get(chapter)]
    assert " ".join(changed) == affected


def test_held_back_checks_count_only_for_grades_that_they_can_affect():
    checks = {
        "test_02_a.py": "import test_04_b",
        "test_04_b.py": "",
        "test_05_c.py": "",
        "a.py": "",
    }
    assert course_digest.select_held_back(checks, "01-environment") == {}
    selected = course_digest.select_held_back(checks, "03-pacemaker")
    assert selected.keys() == {"test_02_a.py", "test_04_b.py", "a.py"}
