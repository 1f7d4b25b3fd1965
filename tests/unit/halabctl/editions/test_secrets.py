"""The marks of otter, nbgrader and Jupyter Book, and the files beside a teacher's notebook."""

import json

import nbformat
import pytest
from click.testing import CliRunner
from nbformat.v4 import new_code_cell, new_markdown_cell, new_raw_cell

from halab.core.errors import UsageError
from halab.course import hidden_content, notebook_file
from halabctl.classroom.graders import sandbox
from halabctl.classroom.request import Request
from halabctl.cli.course_commands import student
from halabctl.editions import student_edition
from tests.unit.halabctl.editions import test_examination
from tests.unit.halabctl.editions.test_examination import SOLVED, read_with

real, desk = test_examination.real, test_examination.desk
REMOVE = {"nbgrader": {"remove": True}}


@pytest.mark.parametrize(
    "cell",
    [
        new_code_cell('loop = "SECRET"  # SOLUTION'),
        new_code_cell("%%nodes\necho `date` SECRET #SOLUTION NO PROMPT"),
        new_code_cell("SECRET  # solution"),
        new_code_cell("SELECT SECRET; -- SOLUTION"),
        new_code_cell(f"{SOLVED}\nSECRET  # SOLUTION"),
        new_code_cell("# BEGIN SOLUTION NO PROMPT\nSECRET\n# END SOLUTION"),
        new_code_cell("## Solution ##\nSECRET"),
        new_code_cell("# HIDDEN\nSECRET"),
        new_code_cell("## Hidden Test ##\nSECRET"),
        new_code_cell('""" # BEGIN TEST CONFIG\nhidden: true\n""" # END TEST CONFIG\nSECRET'),
        new_code_cell("SECRET  # IGNORE"),
        new_code_cell("# BEGIN IGNORE\nSECRET\n# END IGNORE"),
        new_code_cell("SECRET", metadata={"tags": ["otter_assign_solution_cell"]}),
        new_raw_cell("# BEGIN TESTS"),
        new_markdown_cell("<!-- solution: SECRET -->"),
        new_markdown_cell("**SOLUTION:** SECRET"),
        new_markdown_cell("```{solution} why\nSECRET\n```"),
    ],
)
def test_a_foreign_mark_is_a_slip(cell):
    slips, shown = read_with(cell)
    assert 5 in slips and "SECRET" not in shown


TITLES = [
    "**Solution:** SECRET",
    "**Answer:** SECRET",
    "**Answer**: SECRET",
    "Why is that? **Answer:** SECRET",
    "> *Model answer.* SECRET",
    "- __Solution 2b:__ SECRET",
    "Answer: SECRET.",
    "The solution:\n\nSECRET",
    "### Solution to exercise 3\nSECRET",
    "## 💡 Answer key (do not share)\nSECRET",
    "Solutions\n---\nSECRET",
    "**Musterlösung:** SECRET",
    "Why?\n\n<strong>Solution</strong>\n\nSECRET",
    "<h3>Answers</h3>SECRET",
    ":::{admonition} Solution\nSECRET\n:::",
    "```{dropdown} Solution\nSECRET\n```",
    '??? note "Solution"\n    SECRET',
    '<div class="alert solution">SECRET</div>',
    "<details><summary>Solution</summary>SECRET</details>",
    "<details>\n<summary class='a'>\n<b>Click to see the answer</b>\n</summary>\nSECRET</details>",
    "**Instructors only:** SECRET",
    "**Expected answer:** SECRET",
    "### Exercise 1: Solution\nSECRET",
    "**Exercise 1 (solution)** SECRET",
    "Here is the solution:\n\n    SECRET",
    "**Instructor note:** SECRET",
    "**Note for teachers:** SECRET",
    "<details><summary>Spoiler</summary>SECRET</details>",
    "**Proposed solution for teachers:** SECRET",
    "### Solution sketch\nSECRET",
    "Why?\n\nsolution: SECRET",
    "<details><summary>Show me the answer</summary>SECRET</details>",
]
HIDING_TEXTS = [
    "<details><summary>If you are stuck</summary>SECRET</details>",
    "<DETAILS>\n\nSECRET\n</DETAILS>",
    "```{dropdown} More\nSECRET\n```",
    "```{admonition} More\n:name: more\n:class: tip, dropdown\nSECRET\n```",
    '<p style="display: none">SECRET</p>',
    '<p style="opacity:0">SECRET</p>',
    '<span style="font-size: 0px">SECRET</span>',
    "<span hidden>SECRET</span>",
]
HIDING_METADATA = [
    {"jupyter": {"source_hidden": True}},
    {"tags": ["hide-cell"]},
    {"hide_input": True},
    {"solution2": "hidden"},
    {"cellView": "form"},
]


@pytest.mark.parametrize(
    "cell",
    [
        *map(new_markdown_cell, TITLES),
        *map(new_markdown_cell, HIDING_TEXTS),
        *(new_code_cell("SECRET", metadata=metadata) for metadata in HIDING_METADATA),
        new_raw_cell("Solution: SECRET"),
        new_code_cell("# Solution: SECRET"),
        new_code_cell("# answer\nSECRET"),
        new_code_cell("%%nodes\n# hidden\nSECRET"),
        *(
            new_code_cell("SECRET", metadata={"tags": [tag]})
            for tag in ("solution-hint", "Answer", "remove-cell", "teacher-only")
        ),
    ],
)
def test_a_doubtful_cell_is_a_slip_unless_it_is_for_students(cell):
    slips, shown = read_with(cell)
    assert "for-students" in slips[5] and "SECRET" not in shown
    cell.metadata.setdefault("tags", []).append("for-students")
    slips, shown = read_with(cell)
    assert not slips and "SECRET" in shown


def test_a_doubtful_cell_is_refused_unless_it_is_for_students(desk):
    cell = new_markdown_cell(TITLES[0])
    desk.notebook.cells.insert(5, cell)
    desk.refuses("cell 6.*for-students")
    cell.metadata.setdefault("tags", []).append("for-students")
    desk.save()
    student_edition.write_student(desk.out / "second", only=["50-motd"])
    assert "SECRET" in desk.text()


@pytest.mark.parametrize(
    "text",
    [
        "The solution is a second ring. Answer the questions:",
        "There is one **solution** to this, and only one node can\nanswer: the DC.",
        "We have found the\nsolution.",
        "**Your answer:**",
        "Answer the question:",
        "**Answer this:** which node is the DC?",
        "### Answer questions 1-3",
        "Answer below:",
        "## Solutions for a split brain",
        "Write `<details>` or `<p hidden>`.",
        "Write `**Solution:**` above it.",
        ";; ANSWER SECTION:",
        f"<details><summary>Solution</summary>\n\n{SOLVED}\n</details>",
    ],
)
def test_prose_may_use_the_words(text):
    code = new_code_cell("answer: int = 1  # the answer of a node")
    slips, shown = read_with(code, new_markdown_cell(text))
    assert not slips and "SECRET" not in shown


def test_a_task_may_have_folds_and_a_cell_may_hide_its_input(desk):
    desk.notebook.cells[3].source = "<details><summary>Why does no node answer?</summary>It is off."
    metadata = {"tags": ["hide-input"], "jupyter": {"source_hidden": True}}
    desk.notebook.cells.insert(5, new_code_cell("plumbing = 1", metadata=metadata))
    desk.edition()
    assert "It is off." in desk.text() and "plumbing = 1" in desk.text()


@pytest.mark.parametrize(
    "text",
    [
        "Before <!-- SECRET --> after",
        "Before\n<!-- a\n\n```\nSECRET\n```\n-->\nafter",
        "Before `\n<!-- SECRET `a` -->\nafter",
        "Before\n\n[//]: # (SECRET)\nafter",
        "- Before\n\n    <!-- SECRET -->\n\nafter",
        "Before and after\n\n<!-- SECRET",
        f"Before\n{SOLVED.replace('SECRET', 'SECRET <!--')}\nafter",
    ],
)
@pytest.mark.parametrize("tags", [[], ["for-students"]])
def test_a_comment_stays_behind(text, tags):
    slips, chapter = read_with(new_markdown_cell(text, id="mine", metadata={"tags": tags}))
    assert not slips and "SECRET" not in chapter
    (shown,) = [cell["source"] for cell in json.loads(chapter)["cells"] if cell["id"] == "mine"]
    assert "Before" in shown and "after" in shown


@pytest.mark.parametrize("magic", ["%%html", "%%HTML", "%%markdown", "%%svg"])
def test_a_rendered_code_cell_hides_nothing_either(magic):
    slips, chapter = read_with(new_code_cell(f"{magic}\n<p>Before</p><!-- SECRET -->"))
    assert not slips and "SECRET" not in chapter and "<p>Before</p>" in chapter
    slips, chapter = read_with(new_code_cell(f"{magic}\n<details><summary>A</summary>SECRET"))
    assert slips and "SECRET" not in chapter


def test_indented_html_is_no_quoted_code():
    assert "SECRET" not in hidden_content.remove_comments("%%html\n\n    <!-- SECRET -->")


def test_unknown_metadata_of_a_cell_stays_behind():
    slide = {"slideshow": {"slide_type": "slide"}}
    slips, chapter = read_with(new_markdown_cell("Text", metadata={"notes": "SECRET"} | slide))
    assert not slips and "SECRET" not in chapter and "slide_type" in chapter


@pytest.mark.parametrize(
    "text", ["`<!-- a -->`", "```xml\n<!-- a -->\n```", "A:\n\n    <!-- a -->"]
)
def test_quoted_xml_keeps_its_comments(text):
    assert hidden_content.remove_comments(text) == text


def test_a_helper_that_students_lack_gives_a_warning(desk, capsys):
    (desk.folder / "helper.py").write_text("A = 1")
    desk.notebook.cells.insert(5, new_code_cell("import helper"))
    desk.edition()
    assert "cell 6" in capsys.readouterr().err


def test_a_file_that_is_named_like_a_solution_is_refused(desk):
    (desk.folder / "answers.txt").write_text("SECRET")
    (desk.folder / "chapter_50.py").write_text("A = 'answers.txt'")
    desk.refuses("would get .*answers.txt")
    with pytest.raises(UsageError, match="answers"):  # what a hand-in would see
        sandbox.build_edition.__wrapped__()
    sandbox.build_edition.cache_clear()
    (desk.out / "results").mkdir(parents=True)
    Request((), desk.out / "results")._refuse_unsafe_or_missing()  # a command that starts no lab


def test_a_picture_that_is_named_like_a_solution_is_refused(desk):
    (desk.folder / "solution.svg").write_text("SECRET")
    desk.notebook.cells[3].source = "![](solution.svg)"
    desk.refuses("named like a solution")


def test_a_corrected_picture_leaves_a_copy_only_of_the_students_own(desk):
    desk.notebook.cells[3].source = "![](a.svg)"
    desk.save()
    for text in ("first", "second", "third"):
        (desk.folder / "a.svg").write_text(text)
        desk.open_lab()
        assert (desk.out / "a.svg").read_text() == text
        if text == "second":
            (desk.out / "a.svg").write_text("my drawing")
    assert [path.read_text() for path in desk.out.glob("*-old-*")] == ["my drawing"]


@pytest.mark.parametrize("is_touched", [False, True])
def test_an_update_keeps_the_old_chapter_only_if_the_student_has_touched_it(desk, is_touched):
    desk.cell.source = SOLVED.replace("SECRET", "pass")
    desk.save()
    desk.open_lab()
    copy = desk.out / desk.path.name
    if is_touched:
        copy.write_text(copy.read_text().replace("YOUR ANSWER HERE", "my note", 1))
    desk.notebook.cells[3].source = "A better task"
    desk.save()
    assert "was updated" in desk.open_lab() and "A better task" in copy.read_text()
    assert len(list(desk.out.glob("*/*.ipynb"))) == is_touched


def test_what_was_handed_out_stays_as_it_is(tmp_path):
    cells = [new_code_cell("a  # SOLUTION")]
    made = nbformat.v4.new_notebook(cells=cells, metadata={"halab": {"solutions": False}})
    nbformat.write(made, tmp_path / "50-a.ipynb")
    assert notebook_file.load(tmp_path / "50-a.ipynb") == (made, {})


def test_a_mark_that_shows_nothing_is_accepted(desk):
    desk.cell.source = "# Solution:\n" + SOLVED.replace("SECRET", "SECRET  # SOLUTION")
    desk.notebook.cells[3].source = f"[It](#solution) has `# SOLUTION`.\n**Solution:**\n\n{SOLVED}"
    desk.notebook.cells.insert(5, new_code_cell("a; SOLUTION=1  # a solution  # type: ignore"))
    desk.edition()


@pytest.mark.parametrize(
    "cell",
    [
        new_code_cell("%%node pacemaker01\ncrm node standby SECRET", metadata=REMOVE),
        new_markdown_cell("**Solution:** SECRET ![](a.svg)", metadata=REMOVE),
        new_markdown_cell("SECRET", metadata={"tags": ["remove-cell"]}),
        new_raw_cell("SECRET", metadata={"tags": ["remove_cell"]}),
        new_code_cell("", metadata={"solution": "SECRET", "halab": {"my_solution": "SECRET"}}),
        new_markdown_cell(
            SOLVED.replace("SECRET", "a"), attachments={"old.png": {"image/png": "SECRET"}}
        ),
    ],
)
def test_what_is_for_the_teacher_stays_behind(desk, cell):
    (desk.folder / "a.svg").write_text("SECRET")
    desk.notebook.metadata["otter"] = {"tests": "SECRET"}
    desk.notebook.cells.insert(5, cell)
    desk.edition()
    student_edition.write_course(desk.out / "course", ["50-motd"])
    assert desk.text().count("SECRET") == 1  # nbgrader's source has the exercise's solution


def test_a_removed_cell_may_be_the_place_of_a_check_but_no_exercise(desk):
    desk.notebook.cells.insert(5, new_code_cell("SECRET", id="wait", metadata=REMOVE))
    desk.cell.metadata.halab.after = "wait"
    desk.cell.metadata.update(REMOVE)
    desk.refuses("students need this exercise")
    made = nbformat.read(desk.out / desk.path.name, as_version=4)
    assert "check-motd" in [cell.id for cell in made.cells]


@pytest.mark.parametrize("line", ["A = 'SECRET'  # SOLUTION", SOLVED.replace("SEC", "A = SEC")])
def test_a_mark_counts_although_the_module_loses_its_comments(desk, line):
    (desk.folder / "chapter_50.py").write_text(f"{line}\ndef solutions(s): return 1")
    desk.refuses(r"chapter_50.py, but line \d is marked")


def test_marks_around_the_function_with_the_solutions_are_accepted(desk):
    code = SOLVED.replace("SECRET", "def solutions(s): return 'SECRET'  # SOLUTION")
    (desk.folder / "chapter_50.py").write_text(f"{code}\nA = 1")
    desk.edition()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_marked_file_is_refused(desk, encoding):
    (desk.folder / "chapter_50.py").write_text("A = 'a.conf'")
    (desk.folder / "a.conf").write_text("a\r\nSECRET # SOLUTION\r\n", encoding=encoding)
    desk.refuses("a.conf, but line 2")


def test_the_command_names_what_students_get_and_what_they_lack(desk):
    for name in ("units/report.service", "data/jobs.csv"):
        (desk.folder / name).parent.mkdir()
        (desk.folder / name).write_text("text")
    (desk.folder / "chapter_50.py").write_text("A = 'units/report.service'")
    desk.notebook.cells[3].source = "[a](handout.pdf) [b](map.md#a) [c](https://example.org/c)"
    desk.notebook.cells.insert(5, new_code_cell("open('data/jobs.csv'); open('new.txt', 'w')"))
    desk.save()
    said = CliRunner().invoke(student, [str(desk.out), "--chapters", "50"])
    assert "\n  .course/units/report.service\n" in said.stdout
    link, data = [line for line in said.stderr.splitlines() if "warning" in line]
    assert "handout.pdf" in link and "data/jobs.csv" in data
    assert sandbox.build_edition.__wrapped__()[desk.folder / "units/report.service"] == b"text"
