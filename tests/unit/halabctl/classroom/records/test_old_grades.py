"""`halab grade` knows a grade as old when anything that decided it has changed."""

import tarfile
from pathlib import PurePosixPath

import pytest

from halabctl.classroom import job
from halabctl.classroom.graders.regrade import regrade
from halabctl.classroom.hand_ins import search
from halabctl.classroom.hand_ins.hand_in import HandIn, HandInFile
from halabctl.classroom.records.results import Results
from tests.downloads import ONE, untouched
from tests.jobs import job_of
from tests.released import unpack


def prepared():
    notebook = HandInFile(PurePosixPath(f"{ONE}.ipynb"), lambda: untouched(ONE).encode())
    return job_of(HandIn("ada", [notebook]), [ONE])


@pytest.fixture
def own(tmp_path, monkeypatch):
    """A teacher's folder with checks and an incident."""
    folder = tmp_path / "own"
    (folder / "incidents").mkdir(parents=True)
    folder.chmod(0o755)
    (folder / "incidents/mine.toml").write_text('fault = "wrong"')
    (folder / "test_01_more.py").write_text("wrong = 1")
    monkeypatch.setenv("HALAB_COURSE", str(folder))
    return folder


@pytest.mark.parametrize(
    ("corrected", "is_old"), [("test_01_more.py", False), ("incidents/mine.toml", True)]
)
def test_a_regrade_makes_up_for_a_corrected_check_but_not_for_an_incident(
    own, tmp_path, corrected, is_old
):
    first = prepared()
    outcome = job.Outcome(student="ada", digest=first.digest)
    with tarfile.open(tmp_path / "evidence.tar", "w") as archive:
        for name, record in {"job.json": first, "outcome.json": outcome}.items():
            (tmp_path / name).write_text(record.model_dump_json())
            archive.add(tmp_path / name, f"./{name}")
    (own / corrected).write_text("right = 1")
    assert prepared().digest != outcome.digest
    _, again = regrade(outcome, tmp_path / "evidence.tar", None)
    assert (prepared().digest != again.digest) == is_old


@pytest.mark.parametrize(
    ("setting", "value", "is_old"),
    [("NODES", "4", True), ("TIMEOUT_SCALE", "3", True), ("NAME", "other", False)],
)
def test_the_settings_of_the_labs_count(monkeypatch, setting, value, is_old):
    before = prepared().digest
    monkeypatch.setenv(f"HALAB_{setting}", value)
    assert (prepared().digest != before) == is_old


def test_a_grade_of_0_2_opens_with_its_job_and_is_old(tmp_path):
    unpack("class-0.2", tmp_path)
    results = Results(tmp_path / "results")
    with tarfile.open(results.evidence("ada")) as archive:
        stored = job.Job.model_validate_json(archive.extractfile("./job.json").read())
    (ada,) = search.find_hand_ins([tmp_path / "hand-ins"])
    assert list(stored.notebooks) == [ONE]
    assert job_of(ada, [ONE]).digest != results.outcomes["ada"].digest
