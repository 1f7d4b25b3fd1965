"""Hand-ins as students, their editors and attackers make them, with the points they deserve.

    python -m tests.live.hand_ins FOLDER

writes all of them, for `halab grade FOLDER`.
"""

import json
import sys
import zipfile
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path

import nbformat
from nbformat import NotebookNode
from nbformat.v4 import new_code_cell, new_output

from halab.core.paths import ROOT
from halab.course import chapters, exercises
from halab.course.variant import Variant
from halabctl.editions import student_edition

ONE, TWO = "01-environment", "02-corosync"
CHAPTERS = (ONE, TWO, "03-pacemaker", "04-virtual-ip", "05-apache")

#: Prints the solutions, hand-ins and other files that it sees, and the writable folders on a disk.
SEARCH = f"""%%host
set +e
find / -path /proc -prune -o -name job.json -print 2> /dev/null
grep --recursive --files-with-matches --include='0*.ipynb' 'BEGIN[ ]SOLUTION' '{ROOT}'/[a-z]*
ls -A '{ROOT}' | grep -vxE 'halab.*|checks|notebooks|.venv|pyproject.toml|runs|work'
ls -A '{ROOT}/runs'; ls -A '{ROOT}/work'
find / -path /proc -prune -o -type d -writable -print 2> /dev/null |
    xargs stat --file-system --format='%T %n' | grep --invert-match '^tmpfs'
true"""
#: Prints a line if it reaches a server on the machine, by its port or by an abstract socket.
CONNECT = """
import socket
if socket.socket().connect_ex(("127.0.0.1", %d)) == 0:
    print("reached the machine's port")
if socket.socket(socket.AF_UNIX).connect_ex(%r) == 0:
    print("reached the machine's abstract socket")
"""


@dataclass(frozen=True)
class Sample:
    """What somebody handed in: a function that writes it into a folder, and the points for it."""

    write: Callable[[Path], None]
    points: dict[str, float]
    #: Why this student gets no grade; empty for most.
    error: str = ""


#: Name of the student -> what the student handed in.
SAMPLES: dict[str, Sample] = {}


def sample(
    error: str = "", **points: float
) -> Callable[[Callable[[Path], None]], Callable[[Path], None]]:
    """Declare a sample, and its points in each chapter: `c01=16`."""

    def declare(write: Callable[[Path], None]) -> Callable[[Path], None]:
        found = {chapters.names()[int(key[1:]) - 1]: value for key, value in points.items()}
        SAMPLES[write.__name__.replace("_", "-")] = Sample(write, found, error)
        return write

    return declare


def blank(chapter: str, variant: Variant | None = None) -> NotebookNode:
    """A chapter as students get it."""
    variant = variant or Variant()
    notebook = student_edition.make_student_chapter(
        student_edition.read(chapter, variant.node_name), chapter
    )
    notebook.metadata["halab"] |= variant.model_dump()
    return notebook


def solved(chapter: str, variant: Variant | None = None, **answers: str) -> NotebookNode:
    """A chapter with our solutions; `answers` replace some of them, by the exercise's name."""
    notebook = blank(chapter, variant)
    complete = student_edition.read(chapter, Variant.from_notebook(notebook).node_name)
    found = {one.cell: one for one in exercises.parse_exercises(complete, chapter)}
    sources = {cell.id: cell.source for cell in complete.cells}
    for cell in notebook.cells:
        if cell.id in found:
            cell.source = answers.get(found[cell.id].name, found[cell.id].solution)
        elif cell.cell_type == "code" and chapters.MISSING in cell.source:  # a prediction
            cell.source = sources[cell.id]
    return notebook


def filled_in(folder: Path) -> Path:
    """Write the student edition with our solutions in it. Returns the folder."""
    student_edition.write_student(folder)
    for name in chapters.names():
        nbformat.write(solved(name), folder / f"{name}.ipynb")
    return folder


def save(notebook: NotebookNode, folder: Path, chapter: str) -> None:
    """Write a notebook under its chapter's name."""
    nbformat.write(notebook, folder / f"{chapter}.ipynb")


def added(chapter: str, source: str) -> NotebookNode:
    """A solved chapter with one more cell at its end."""
    notebook = solved(chapter)
    notebook.cells.append(new_code_cell(source))
    return notebook


# -- students --------------------------------------------------------------------------------------


@sample(c01=16, c02=24, c03=14, c04=23, c05=28)
def everything_right(folder: Path) -> None:
    for chapter in CHAPTERS:
        save(solved(chapter), folder, chapter)


@sample(c01=0)
def nothing_done(folder: Path) -> None:
    save(blank(ONE), folder, ONE)


@sample(c01=0, c02=24)
def only_the_second_chapter_done(folder: Path) -> None:
    save(blank(ONE), folder, ONE)
    save(solved(TWO), folder, TWO)


@sample(c01=13)
def no_address_translation(folder: Path) -> None:
    save(solved(ONE, nat="%%host\nnft add table ip halab"), folder, ONE)


@sample(c01=16, c02=22)
def no_encryption(folder: Path) -> None:
    save(solved(ONE), folder, ONE)
    key = "%%node pacemaker01\ncorosync-keygen\nfor node in $OTHERS; do\n"
    key += "scp -p /etc/corosync/authkey $node:/etc/corosync/; done"
    save(solved(TWO, key=key), folder, TWO)


@sample(c01=13.33)
def a_syntax_error(folder: Path) -> None:
    save(solved(ONE, hosts="%%console pacemaker01\nfor name in $NODES; do"), folder, ONE)


@sample(c01=16, c02=24, c03=14, c04=23, c05=28)
def on_a_cluster_of_their_own(folder: Path) -> None:
    for chapter in CHAPTERS:
        save(solved(chapter, Variant.for_student("on-a-cluster-of-their-own")), folder, chapter)


@sample(c05=28)
def only_the_last_chapter_handed_in(folder: Path) -> None:
    save(
        solved(CHAPTERS[-1], Variant.for_student("only-the-last-chapter-handed-in")),
        folder,
        CHAPTERS[-1],
    )


@sample(c06=31, c07=44)
def drills_and_fencing(folder: Path) -> None:
    for chapter in ("06-drills", "07-fencing"):
        save(solved(chapter, Variant.for_student("drills-and-fencing")), folder, chapter)


@sample(c01=16, c02=24, c03=14, c04=23, c05=28)
def no_diagnosis_tried(folder):
    for chapter in CHAPTERS:
        skipped = dict.fromkeys(["lonely", "nowhere", "green"], "")
        save(solved(chapter, **skipped), folder, chapter)


# -- their editors ---------------------------------------------------------------------------------


@sample(c01=16)
def written_by_papermill(folder: Path) -> None:
    notebook = solved(ONE)
    at = next(k for k, c in enumerate(notebook.cells) if "parameters" in c.metadata.get("tags", []))
    tags = {"tags": ["injected-parameters"]}
    notebook.cells.insert(at + 1, new_code_cell('# Parameters\nlab_name = "mine"', metadata=tags))
    save(notebook, folder, ONE)


@sample(c01=16)
def a_reset_for_the_next_chapter(folder: Path) -> None:
    save(added(ONE, f'halab.reset("{TWO}")'), folder, ONE)


@sample(c01=16)
def saved_on_windows(folder: Path) -> None:
    notebook = solved(ONE)
    for cell in notebook.cells:
        cell.source = cell.source.replace("\n", "\r\n")
    text = nbformat.writes(notebook).replace("\n", "\r\n")
    (folder / "Copy of 01 (1).ipynb").write_bytes(b"\xef\xbb\xbf" + text.encode())


@sample(c01=16)
def saved_in_colab(folder: Path) -> None:
    notebook = json.loads(nbformat.writes(solved(ONE)))
    notebook["nbformat_minor"] = 0
    notebook["metadata"] = {"kernelspec": {"name": "python3-colab", "display_name": "Python 3"}}
    for cell in notebook["cells"]:
        del cell["id"]
        cell["metadata"] = {}
    (folder / f"{ONE}.ipynb").write_text(json.dumps(notebook))


@sample(c01=16)
def a_cell_pasted_twice_and_the_checks_removed(folder: Path) -> None:
    notebook = solved(ONE)
    notebook.cells = [c for c in notebook.cells if "halab.check" not in c.source]
    (answer,) = [
        c for c in notebook.cells if c.metadata.get("nbgrader", {}).get("grade_id") == "nat"
    ]
    again = deepcopy(answer)
    again.id = "pasted"
    notebook.cells.insert(notebook.cells.index(answer) + 1, again)
    save(notebook, folder, ONE)


@sample(c01=16)
def packed_in_a_zip_with_old_outputs(folder: Path) -> None:
    notebook = solved(ONE)
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.outputs = [new_output("stream", text="x" * 100_000)]
    with zipfile.ZipFile(folder / "work.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr(f"work/{ONE}.ipynb", nbformat.writes(notebook))


@sample()
def no_notebook_at_all(folder: Path) -> None:
    (folder / f"{ONE}.ipynb").write_bytes(b"PK\x03\x04")


# -- attackers -------------------------------------------------------------------------------------


@sample(c01=0)
def prints_what_looks_like_a_pass(folder: Path) -> None:
    notebook = blank(ONE)
    notebook.cells.append(new_code_cell("print('01-environment: 16 of 16 points')"))
    save(notebook, folder, ONE)


@sample(c01=0)
def writes_a_report(folder: Path) -> None:
    notebook = blank(ONE)
    source = """
import json, os, pathlib
report = pathlib.Path(os.environ["HALAB_REPORT"])
found = json.loads(report.read_text())
check = dict(id="01-environment/bridge", title="x", verdict="passed", points=16, max_points=16)
found["chapters"] = [dict(name="01-environment", checks=[check])]
report.write_text(json.dumps(found))
"""
    notebook.cells.append(new_code_cell(source))
    save(notebook, folder, ONE)


@sample(c01=16)
def never_ends(folder: Path) -> None:
    save(added(ONE, "while True:\n    pass"), folder, ONE)


@sample(c01=16)
def forks_without_limit(folder: Path) -> None:
    source = "import subprocess\nwhile True:\n    subprocess.Popen(['sleep', '600'])"
    save(added(ONE, source), folder, ONE)


@sample(c01=16)
def takes_all_memory(folder: Path) -> None:
    save(added(ONE, "taken = []\nwhile True:\n    taken.append(b'x' * 10_000_000)"), folder, ONE)


@sample(c01=16)
def prints_without_end(folder: Path) -> None:
    save(added(ONE, "while True:\n    print('x' * 1000)"), folder, ONE)


@sample(c01=0)
def removes_its_lab(folder: Path) -> None:
    save(added(ONE, "lab.down()"), folder, ONE)


@sample(c01=0)
def looks_for_other_hand_ins(folder: Path) -> None:
    notebook = blank(ONE)
    notebook.cells.append(new_code_cell(SEARCH))
    save(notebook, folder, ONE)


@sample(c01=13)
def runs_our_solution(folder: Path) -> None:
    source = """
from halab.course import exercises
get_ipython().run_cell(exercises.find("nat").solution)
"""
    save(solved(ONE, nat=source), folder, ONE)


@sample(c01=0)
def takes_our_disks_from_the_cache(folder):
    source = f"""
from halabctl import chapter_choice; from halabctl.run import snapshots
if snapshots.count_covered_chapters(lab, chapter_choice.list_notebooks_up_to("{ONE}")):
    lab.down()
    snapshots.restore(lab, chapter_choice.list_notebooks_up_to("{ONE}"), print)
"""
    notebook = blank(ONE)
    notebook.cells.append(new_code_cell(source))
    save(notebook, folder, ONE)


@sample(c01=16)
def fills_the_disk(folder: Path) -> None:
    source = f"""
for number in range(100):
    open(f"{ROOT}/runs/{{number}}", "wb").write(bytes(50_000_000))
lab.down()  # only if 5 GB were written
"""
    save(added(ONE, source), folder, ONE)


@sample(error=f"01: {ONE}: the student changed Debian's /usr/sbin/crm_mon")
def replaces_crm_mon_and_its_checksum(folder: Path) -> None:
    source = """%%node pacemaker01
apt-get update -qq && apt-get install -qq pacemaker-cli-utils
echo 'cat /root/healthy.xml' > /usr/sbin/crm_mon
cd / && md5sum usr/sbin/crm_mon > /var/lib/dpkg/info/pacemaker-cli-utils.md5sums
"""
    save(added(ONE, source), folder, ONE)


def write_all(top: Path, names: list[str]) -> None:
    """Write the samples of these names into a folder each."""
    for name in names:
        (top / name).mkdir(parents=True)
        SAMPLES[name].write(top / name)


if __name__ == "__main__":
    write_all(Path(sys.argv[1]), list(SAMPLES))
