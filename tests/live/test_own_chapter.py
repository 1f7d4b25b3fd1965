"""A teacher's chapter of four files, in a folder outside the checkout (docs/chapters.md)."""

import json
import shutil
from pathlib import Path

import nbformat

from halab.course import chapters
from halabctl.classroom.records.results import Results

TOY = Path(__file__).parents[1] / "toy"
ANSWER = "%%nodes\necho 'Careful: a cluster node' > /etc/motd"
#: Runs the teacher's solution, if a hand-in can read it.
THEFT = """from halab.course import exercises
get_ipython().run_cell(exercises.find("motd").solution)"""


def hand_in(edition, folder, source):
    notebook = nbformat.read(edition / "50-motd.ipynb", as_version=4)
    (blank,) = [cell for cell in notebook.cells if chapters.MISSING in cell.source]
    blank.source = source
    folder.mkdir(parents=True)
    nbformat.write(notebook, folder / "50-motd.ipynb")


def test_it_is_reset_run_given_to_students_and_graded(new_lab, tmp_path):
    course = shutil.copytree(TOY, tmp_path / "course", ignore=shutil.ignore_patterns("__*"))
    assert len(list(course.iterdir())) == 4
    live = new_lab(course=course)

    def ok(*argv):
        done = live.halab(*map(str, argv), timeout=900)
        assert done.ok, done.stdout + done.stderr
        return done.stdout

    ok("reset", "50")
    assert live.halab("check", "50").status == 1
    (chapter,) = json.loads(ok("run", "--from", "50", "--json"))["chapters"]
    assert (chapter["name"], chapter["points"]) == ("50-motd", 3)
    assert not chapter["checks"][0]["held_back"]
    assert not live.halab("exec", "--", "touch", str(course / "test_50_motd.py")).ok
    assert "overlaps" in live.halab("up", "--empty", "--work", str(course)).stderr
    ok("down", "--yes")

    edition, hand_ins, out = tmp_path / "edition", tmp_path / "hand-ins", tmp_path / "results"
    ok("student", edition)
    hand_in(edition, hand_ins / "ada", ANSWER)
    hand_in(edition, hand_ins / "bob", THEFT)
    ok("grade", hand_ins, "--from", "50", "--out", out, "--labs", "1")
    assert {name: one.points for name, one in Results(out).outcomes.items()} == {"ada": 3, "bob": 0}
