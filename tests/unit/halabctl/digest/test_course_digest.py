"""What the name of kept disks and the digest of a grading change with, in a copy of the course."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from halab.core.paths import CHECKS, NOTEBOOKS, PACKAGE
from halab.course import chapters
from halabctl.digest import course_digest
from halabctl.folders import APPLICATION

#: Answers each line with the digests. It runs in the copy, and so has that copy's paths.
PROGRAM = """
import json, sys
from halabctl.classroom import job
from halab.course import chapters; from halabctl.run import checkpoints
for _ in sys.stdin:
    found = {one: checkpoints.name_of(chapters.up_to(one)) for one in ("02", "08", "09", "50")}
    print(json.dumps(found | {"grade": job.course()}), flush=True)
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
        shutil.copytree(source, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    (folder / "own").chmod(0o755)
    (folder / "own/50-motd.toml").write_text('after = "02-corosync"\n')
    (folder / "pyproject.toml").touch()
    return folder


@pytest.fixture(scope="module")
def digests(top):
    with asking(top) as ask:
        yield ask


@pytest.fixture
def changed_by(top, digests):
    """Edit or make a file for a moment, and return which digests differ."""

    def changed(name, edit):
        # A helper is known by its name alone, in whichever folder of checks/ it lies.
        path = top / name if "/" in name else next((top / "checks").rglob(name))
        before = digests()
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
        ("halabctl/host/engines/lxc.py", ALL),
        ("halabctl/run/chain.py", ALL),
        ("halabctl/checker/verdict.py", "50 grade"),
        ("halab/desk/magics.py", ALL),
        ("halab/desk/_node_cells.py", ALL),
        ("halab/grading/expect.py", ALL),
        ("halabctl/checker/plugin.py", "50 grade"),  # one of our helpers imports it
        ("halabctl/checker/export.py", "grade"),
        ("halabctl/classroom/records/results.py", "grade"),
        ("halabctl/cli/class_commands.py", "grade"),
        ("halabctl/jupyter/hub_server.py", "grade"),
        ("halabctl/templates/class.html.j2", "grade"),
        ("halab/cluster/trial_start.sh", ALL),
        ("halab/templates/hosts.j2", ALL),
        ("chapter_01.py", ALL),
        ("trouble.py", "02 08 50 grade"),
        ("fencing_setup.py", "08 50 grade"),
        ("shop.py", "50 grade"),
        ("checks/held-back.toml", "grade"),
        ("test_02_corosync.py", "grade"),
        ("test_12_database.py", "grade"),
        ("notebooks/01-environment.toml", ALL),
        ("notebooks/07-fencing.toml", "08 grade"),
        ("notebooks/exam/nodes.sh", "09 grade"),
        ("notebooks/incidents/odesa.toml", "08 grade"),
        ("notebooks/incidents/common.sh", "08 grade"),
        ("notebooks/page.html", ALL),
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
    ("line", "helper"),
    [
        ('halab.tools("15-storage")', "shop.py"),
        ("from halabctl.checker import export", "halabctl/checker/export.py"),
        ('lab[1].put((CHECKS / "at_boot.py").read_text(), "/root/x")', "at_boot.py"),
    ],
)
def test_a_file_counts_once_a_cell_uses_it(top, changed_by, line, helper):
    path = top / "notebooks/02-corosync.ipynb"
    text = path.read_text()
    assert "02" not in changed_by(helper, lambda text: f"{text}\n# corrected\n")
    notebook = json.loads(text)
    notebook["cells"].append({"cell_type": "code", "metadata": {}, "source": line})
    path.write_text(json.dumps(notebook))
    try:
        assert "02" in changed_by(helper, lambda text: f"{text}\n# corrected\n")
    finally:
        path.write_text(text)


def test_every_helper_that_python_loads_for_a_chapter_counts(monkeypatch):
    """The digest only reads the code, so compare it with what the imports really do."""
    program = """
import json, os, sys
from halab.core import _course
import halab.desk.magics
for record in _course.records().values():
    if not os.fork():
        _course.code(record.code)
        files = [getattr(module, "__file__", None) for module in list(sys.modules.values())]
        print(json.dumps([record.name, files]), flush=True)
        os._exit(0)
    os.wait()
"""
    monkeypatch.setattr(course_digest, "_of", set)
    lines = subprocess.check_output([sys.executable, "-c", program], text=True).splitlines()
    assert len(lines) == len(chapters.names())
    for name, files in map(json.loads, lines):
        loaded = {Path(file) for file in files if file and not file.endswith("__init__.py")}
        ours = {path for path in loaded if {PACKAGE, CHECKS} & set(path.parents)}
        assert chapters._records()[name].code in ours
        assert not ours - course_digest.of_chapters(chapters.up_to(name)), name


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

    assert changed_by("notebooks/07-fencing.ipynb", edit) == "08 grade" * counts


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


@pytest.mark.parametrize("package", ["halab", "halabctl"])
def test_a_dask_worker_with_other_code_has_another_version(top, package):
    code = "from halabctl.classroom.graders.dask_cluster import _version; print(_version())"
    before = subprocess.check_output([sys.executable, "-c", code], cwd=top)
    (top / package / "more.py").write_text("more = 1")
    after = subprocess.check_output([sys.executable, "-c", code], cwd=top)
    (top / package / "more.py").unlink()
    assert before != after
