"""Tools do a notebook no harm, and the student learns what went wrong."""

import json
import sys
from types import SimpleNamespace

import nbformat
import pytest
from lxml import html

from halab.core.paths import LabPaths
from halab.course import chapters
from halab.desk._cell_scripts import make_deadline_error
from halab.host import saved_clusters
from halabctl.classroom.graders.failed_cells import find_failed_cells
from halabctl.classroom.hand_ins import copies, missing_files
from halabctl.cli import course_commands, submit_command
from halabctl.run.outcomes import OUT_OF_TIME
from tests.downloads import ONE, TWO, answered, untouched, zipped
from tests.live.hand_ins import solved
from tests.unit.halabctl.classroom.hand_ins.test_choosing import (
    edited,
    notes,
    submit,
    without_metadata,
)
from tests.unit.halabctl.classroom.records import test_term_results
from tests.unit.halabctl.cli.invoke import halab

term = test_term_results.term
MARKUP = "<script>alert(1)</script>"


@pytest.mark.parametrize("saved", [str, without_metadata])
def test_the_parameters_that_papermill_injects_do_not_run(saved):
    from papermill.parameterize import parameterize_notebook

    notebook = nbformat.reads(answered(1), 4)
    notebook.metadata["papermill"] = {}
    for cell in notebook.cells:
        cell.metadata.setdefault("tags", [])
    values = {"lab_name": "mine", "engine": "lxc", "nodes": 3}
    text = json.dumps(parameterize_notebook(notebook, values, kernel_name="python3"))
    assert 'lab_name = \\"mine' in text
    assert (
        copies.make_copy(saved(text).encode()).code_texts
        == copies.make_copy(answered(1).encode()).code_texts
    )


@pytest.mark.parametrize(
    ("source", "note"),
    [
        ('halab.solution("nat")', "calls halab.solution, as the course suggests"),
        ('import halab\nhalab.reset("01")', "calls halab.reset, as the course suggests"),
        ("!halab reset 01", "calls halab reset, as the course suggests"),
        ("exercises.find('nat')", "lets halab do the work: exercises.find"),
    ],
)
def test_what_the_course_suggests_gets_a_neutral_note(source, note):
    assert notes({"ada": edited(ONE, "hosts", "at the end", source)}) == [[f"{ONE} {note}"]]


def test_a_reset_leaves_the_cluster_of_a_grading_alone(tmp_path, monkeypatch):
    paths = LabPaths(tmp_path)
    paths.records.mkdir()
    saved_clusters.grading_lab_mark(paths).touch()
    lab = SimpleNamespace(host=SimpleNamespace(inside=True), settings=SimpleNamespace(paths=paths))
    monkeypatch.setattr(course_commands, "get_current_lab", lambda: lab)
    done = halab("reset", "02")
    assert done.exit_code == 0 and "resets nothing" in done.output


# -- failed cells ----------------------------------------------------------------------------------


def executed(text, *sources):
    """Our copy of a notebook, in which the cells with these texts have failed."""
    notebook = copies.make_copy(text.encode()).notebook
    for cell in notebook.cells:
        if cell.cell_type == "code" and any(source in cell.source for source in sources):
            cell.outputs = [
                {"output_type": "stream", "name": "stdout", "text": "\x1b[31mecoh: not found\x07"},
                {"output_type": "error", "ename": "CommandFailed", "evalue": MARKUP},
            ]
    return json.dumps(notebook).encode()


def test_the_first_failed_cells_are_named_with_their_errors():
    cells = find_failed_cells(executed(answered(1), "echo mark"))
    assert [cell.name.split('"')[1] for cell in cells][:2] == ["interfaces", "hosts"]
    assert len(cells) == 3 and cells[0].error == f"ecoh: not found?\nCommandFailed: {MARKUP}"
    (own,) = find_failed_cells(executed(edited(ONE, "hosts", "added below", "!ecoh"), "!ecoh"))
    assert (own.name, own.source) == ('a cell after the exercise "hosts"', "!ecoh")


@pytest.mark.parametrize(
    "output",
    [
        {
            "output_type": "error",
            "ename": "DeadlinePassed",
            "evalue": str(make_deadline_error("host")),
        },
        {"output_type": "stream", "name": "stderr", "text": f"\n{OUT_OF_TIME} after 300 s\n"},
    ],
)
def test_a_cell_that_never_ends_is_named_also_after_many_errors(term, output):
    def evidence(job, outcome, plain=term.evidence):
        notebook = json.loads(executed(job.notebooks[ONE], "echo mark"))
        last = [cell for cell in notebook["cells"] if "echo mark" in cell["source"]][-1]
        last.update(source="%%host\nping pacemaker02", outputs=[output])
        return plain(job.model_copy(update={"notebooks": {ONE: json.dumps(notebook)}}), outcome)

    term.evidence = evidence
    term.week("01", ada={ONE: 16})
    assert "%%host\nping pacemaker02" in (term.out / "students/ada/feedback.html").read_text()
    note = term.table()["ada"]["notes"]
    assert f"{ONE}: the cell of the exercise" in note and "did not end" in note


def test_an_error_after_a_mistake_follows_from_it():
    cells = find_failed_cells(executed(answered(1), "echo mark"), {"01-33": "hosts"})
    assert [cell.follows_from for cell in cells] == ["", "", "hosts"]


def test_a_missing_answer_and_a_look_at_the_solution_are_no_failed_cells():
    text = edited(ONE, "hosts", "added below", 'halab.solution("hosts")')
    assert find_failed_cells(executed(text, chapters.MISSING, "halab.solution")) == []


@pytest.mark.parametrize("outputs", [7, [7], [{"text": 7}], None])
def test_a_notebook_may_have_written_any_outputs(outputs):
    notebook = json.loads(answered(1))
    next(one for one in notebook["cells"] if one["cell_type"] == "code")["outputs"] = outputs
    assert find_failed_cells(json.dumps(notebook).encode()) == find_failed_cells(b"{") == []


def test_the_feedback_and_the_check_name_a_failed_cell(term, tmp_path, monkeypatch):
    def evidence(one, outcome, plain=term.evidence):
        ran = executed(one.notebooks[ONE], "--exercise resolver").decode()
        return plain(one.model_copy(update={"notebooks": {ONE: ran}}), outcome)

    term.evidence = evidence
    term.week("01", ada={ONE: 15})
    page = (term.out / "students/ada/feedback.html").read_text()
    assert "the cell of the exercise &#34;resolver&#34;" in page and "ecoh: not found" in page
    assert "<script" not in page and "&lt;script&gt;" in page

    copy = f"import shutil, sys; shutil.copytree({str(term.out)!r}, sys.argv[1])"
    monkeypatch.setattr(
        submit_command,
        "build_python_command",
        lambda *words: [sys.executable, "-c", copy, words[-2]],
    )
    output, _ = submit(tmp_path, {ONE: answered(15)}, "--check")
    assert 'an error in the cell of the exercise "resolver"' in output and "\x1b" not in output
    assert str(tmp_path / "s1-feedback.html") in output
    assert output.splitlines()[-1].startswith("total: ")
    assert (tmp_path / "s1-feedback.html").read_text() == page


# -- files that the grader lacks -------------------------------------------------------------------


@pytest.mark.parametrize(
    ("source", "named"),
    [
        ("%%host\nscp my.conf pacemaker01:/etc/", ["my.conf"]),
        ("%%node pacemaker01\ncp /root/mine.conf /etc/my.conf", ["my.conf", "/root/mine.conf"]),
        ("%%node pacemaker01\ncrm configure load update ~/a.crm", ["~/a.crm"]),
        ("%%node pacemaker01\nbash -e /tmp/setup.sh", ["/tmp/setup.sh"]),
        ("from helper import fix", ["helper.py"]),
        ("!scp files/* pacemaker01:", ["files"]),
        ("open('my.conf').read()", ["my.conf"]),
        ("%%host\ncat > my.conf <<EOF\nx\nEOF\nscp my.conf pacemaker01:", []),
        ("%%node pacemaker01\ncp /etc/hosts /root/old; cp /root/old /etc/hosts", []),
        ("%%node pacemaker01\n# as in my.conf\nls /etc/files/", []),
    ],
)
def test_submit_warns_of_a_file_that_the_grader_will_not_have(tmp_path, source, named):
    (tmp_path / "files").mkdir()
    for name in ("my.conf", "helper.py", "halab.toml"):
        (tmp_path / name).touch()
    output, packed = submit(tmp_path, {ONE: edited(ONE, "hosts", "added below", source)})
    warnings = [line for line in output.splitlines() if line.startswith("warning")]
    assert [line.split()[5].rstrip(",") for line in warnings] == named and packed == ["01"]


def test_our_solutions_use_no_such_file(tmp_path):
    for name in chapters.names():
        path = tmp_path / f"{name}.ipynb"
        path.write_text(json.dumps(solved(name)))
        assert missing_files.describe_missing_files(tmp_path, {name: path}) == []


def test_submit_misses_only_the_chapters_that_the_student_names(tmp_path):
    assert "not handed in" not in submit(tmp_path, {ONE: answered(1), TWO: answered(1, TWO)})[0]
    assert "not handed in: 03" in submit(tmp_path, {}, "--to", "03")[0]


def test_the_feedback_has_a_section_and_a_loss_for_each_missing_chapter(term):
    term.week("01-03", ada={ONE: 15})
    page = html.parse(term.out / "students/ada/feedback.html")
    rows = page.xpath("//table[@id='losses']//tr")[1:]
    losses = [(row[0].text, row[-1].text) for row in rows]
    assert losses == [(TWO, "24"), ("03-pacemaker", "14"), (ONE, "1"), ("together", "39")]
    assert "no work to grade" in rows[0][1].text
    assert page.xpath("//h2/text()")[1:] == [
        f"{TWO}: 0 of 24 points",
        "03-pacemaker: 0 of 14 points",
    ]


def test_answers_that_only_jupyters_backup_has_are_named_and_do_not_count(term):
    backup = f".ipynb_checkpoints/{ONE}-checkpoint.ipynb"
    files = {f"ada/{ONE}.ipynb": untouched(), f"ada/{backup}": answered(16)}
    files |= {f"ben/{ONE}.ipynb": answered(5), f"ben/{backup}": answered(16)}
    term.run(term.write("class.zip", zipped(files)), "--chapters", "01")
    assert term.column("points")[1] == "5" and term.column("points")[0] != "16"
    for student in ("ada", "ben"):
        page = (term.out / f"students/{student}/feedback.html").read_text()
        assert (backup in page) == (student == "ada")
