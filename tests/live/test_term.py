"""A small class goes the whole way on real labs, from its editions to Moodle's worksheet."""

import csv
import json

import nbformat

from halab.course.variant import Variant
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
        notebook = hand_ins.solved(hand_ins.ONE, Variant.of(student), **forgets)
        nbformat.write(notebook, folder / f"{hand_ins.ONE}.ipynb")
        file = tmp_path / f"{login}.zip"
        checks = ["--check"] if forgets else []
        said = halab(
            "submit", folder, "--student", student, "--out", file, *checks, status=len(checks)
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
