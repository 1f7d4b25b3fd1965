"""A small class goes the whole way on real labs, from its editions to Moodle's worksheet."""

import csv
import json

import nbformat
import pytest

from halab.course.variant import Variant
from halabctl import chapter_choice
from halabctl.classroom.records.results import folder_name
from tests.downloads import PEOPLE, zipped
from tests.live import hand_ins

WORKSHEET = (
    "Identifier,Full name,Email address,Grade,Maximum grade,Last modified (grade)\n"
    + "".join(
        f"Participant {number},{first} {last},{login}@example.org,,100.00,-\n"
        for login, first, last, number in PEOPLE
    )
)


def column(path, name):
    return [row[name] for row in csv.DictReader(path.read_text().splitlines())]


def test_editions_submit_preview_grades_a_latecomer_an_override_and_the_worksheet(
    new_lab, tmp_path
):
    live, sheet, out = new_lab(), tmp_path / "worksheet.csv", tmp_path / "results"

    def halab(*argv, status=0):
        done = live.halab(*map(str, argv), timeout=1200)
        assert done.status == status, done.stdout + done.stderr
        return done.stdout

    sheet.write_text(WORKSHEET)
    halab("student", tmp_path / "editions", "--roster", sheet)
    uploads = []
    for (login, first, last, number), folder in zip(
        PEOPLE, sorted(tmp_path.glob("editions/*")), strict=True
    ):
        student = f"{login}@example.org"
        forgets = {"nat": "%%host\nyour_answer_is_missing"} if login == "cdunn" else {}
        notebook = hand_ins.solved(hand_ins.ONE, Variant.for_student(student), **forgets)
        nbformat.write(notebook, folder / f"{hand_ins.ONE}.ipynb")
        file = tmp_path / f"{login}.zip"
        way = "--check" if forgets else "--no-replay"
        said = halab(
            "submit", folder, "--student", student, "--out", file, way, status=len(forgets)
        )
        assert ("no answer to nat" in said and "13 of 16" in said) == bool(forgets), said
        uploads.append(
            {f"{first} {last}_{number}_assignsubmission_file/{file.name}": file.read_bytes()}
        )

    download, late = tmp_path / "download.zip", tmp_path / "late.zip"
    download.write_bytes(zipped(uploads[0] | uploads[1]))
    late.write_bytes(zipped(uploads[2]))
    options = ["--roster", sheet, "--to", "01", "--out", out, "--labs", "1"]
    preview = halab("grade", download, *options, "--dry-run", "--json").splitlines()
    assert [json.loads(line)["problems"] for line in preview] == [[], [], ["handed in nothing"]]
    halab("grade", download, *options)
    assert column(out / "class.csv", "points") == ["16", "13", ""]
    assert column(out / "class.csv", "unanswered") == ["", "01: nat", ""]

    with (out / "overrides.csv").open("a") as overrides:
        overrides.write("cdunn@example.org,01,14,explained NAT in person\n")
    assert "students: 3; graded before: 2" in halab("grade", download, late, *options)
    assert column(out / "class.csv", "notes") == ["", "", ""]
    assert column(out / "moodle-worksheet.csv", "Grade") == ["100.00", "87.50", "100.00"]


@pytest.mark.slow
def test_three_weeks_with_a_team_a_latecomer_and_a_bonus(new_lab, tmp_path):
    live, sheet, out = new_lab(), tmp_path / "worksheet.csv", tmp_path / "results"
    one, two, three = chapter_choice.select_range("01", "03")
    head = "Identifier,Full name,Email address,Group,Grade,Maximum grade,Feedback comments\n"

    def week(number, uploads, *options):
        """Moodle numbers the participants anew for each assignment."""
        lines = [
            f"Participant {number}{k},{first} {last},{login}@example.org,Team {team},,100.00,\n"
            for k, ((login, first, last, _), team) in enumerate(zip(PEOPLE, "AAB", strict=True))
        ]
        sheet.write_text(head + "".join(lines))
        files = {}
        for team, chapter, answers in uploads:
            notebook = nbformat.writes(hand_ins.solved(chapter, **answers))
            files[f"Team {team}_{ord(team)}_assignsubmission_file/{chapter}.ipynb"] = notebook
        download = tmp_path / f"week{number}.zip"
        download.write_bytes(zipped(files))
        argv = ["grade", download, "--roster", sheet, "--out", out, "--labs", "1", *options]
        done = live.halab(*map(str, argv), timeout=1800)
        assert done.ok, done.stdout + done.stderr
        return done.stdout

    week(1, [("A", one, {"nat": "%%host\nyour_answer_is_missing"})], "--chapters", "01")
    assert column(out / "class.csv", "points") == ["13", "13", ""]
    week(2, [("A", two, {}), ("B", one, {})], "--chapters", "02")
    assert column(out / "class.csv", "points") == ["37", "37", "16"]
    with (out / "overrides.csv").open("a") as overrides:
        overrides.write("aberg@example.org,03,19,a bonus of 5\n")
    said = week(3, [("A", three, {}), ("B", one, {})], "--chapters", "03")
    assert "students: 3; graded before: 1" in said and "3 of 3 grades written" in said
    assert column(out / "class.csv", "points") == ["56", "51", "16"]
    assert column(out / "moodle-worksheet.csv", "Grade") == ["100.00", "94.44", "29.63"]
    said = live.halab("grade", "--regrade", "--out", str(out), timeout=600).stdout
    assert "new labs needed: 0" in said and "->" not in said
    assert (
        "masquerade"
        in (out / f"students/{folder_name('efrey@example.org')}/{one}.html").read_text()
    )
