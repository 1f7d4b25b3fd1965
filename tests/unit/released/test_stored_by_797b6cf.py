"""What commit 797b6cf stored opens whole. It called itself 0.2.0, but wrote much more than 0.2."""

import csv
import json
import sys
import tomllib
import zipfile
from types import SimpleNamespace

import nbformat
import pytest
from nbformat.v4 import new_markdown_cell

from halab.core import manifests
from halab.core.settings import load
from halab.course import chapters, incident_files
from halab.course.variant import Variant
from halab.grading.report import Report
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halab.lab import incident_record
from halabctl import chapter_choice
from halabctl.checker import runner
from halabctl.classroom.graders import pool
from halabctl.classroom.hand_ins import search
from halabctl.classroom.records.results import Results
from halabctl.cli import class_commands, lab_commands
from halabctl.editions import student_edition
from halabctl.jupyter.jupyterlab import fill_student_folder
from halabctl.migrations import labs
from halabctl.root_side.broker import cluster_keeper
from tests.jobs import job_of
from tests.released import unpack, without_our_lines
from tests.unit.halabctl.cli.invoke import halab
from tests.unit.halabctl.root_side.broker.test_cluster_keeper import Engine

pytestmark = pytest.mark.usefixtures("forked_checker")

BASE = "http://127.0.0.1:8888"
NODES = ["pacemaker01", "pacemaker02", "pacemaker03"]


def answers(notebook):
    """The texts of the exercises that a student has answered."""
    cells = [c for c in notebook["cells"] if c["metadata"].get("nbgrader", {}).get("solution")]
    texts = ["".join(cell["source"]) for cell in cells]
    return [text for text in texts if chapters.MISSING not in text]


def carried(data, path):
    """The answers in an old copy, except those to predictions that the copy at `path` has lost."""
    old, ids = json.loads(data), {cell.id for cell in nbformat.v4.reads(path.read_text()).cells}
    for cell in list(old["cells"]):
        if cell["id"] not in ids and "prediction" in cell["metadata"].get("halab", {}):
            old["cells"].remove(cell)
    return answers(old)


def sources(path):
    return [cell.source for cell in nbformat.v4.reads(path.read_text()).cells]


def notebooks(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*.ipynb")}


# -- work/ ---------------------------------------------------------------------------------------


@pytest.mark.lengthy
def test_work_keeps_every_answer_and_every_older_copy_in_the_next_update(
    settings, tmp_path, monkeypatch
):
    def corrected(*chapter):
        notebook = read(*chapter)
        notebook.cells.insert(1, new_markdown_cell("A correction.", id="00-correction"))
        return notebook

    read = student_edition.read
    monkeypatch.setattr(student_edition, "read", corrected)
    work = unpack("work-797b6cf", tmp_path / "work")
    before = notebooks(work)
    fill_student_folder(settings, work, BASE, "student")
    after = notebooks(work)
    replaced = [name.name[:2] for name in before if before[name] not in after.values()]
    assert sorted(replaced) == ["08", "09", "11", "12", "13"]  # nobody has touched these
    answered = 0
    for name in (name for name in before if name.match("[0-9][0-9]-*") and len(name.parts) == 1):
        if own := carried(before[name], work / name):
            answered += 1
            own = [without_our_lines(text) for text in own]
            now = "\n".join(sources(work / name))
            assert [text for text in [*own, "A note of my own."] if text not in now] == [], name
    assert answered == 11
    for chapter in chapters.names():
        offer = work / f"{chapter}-new.ipynb"
        newest = nbformat.read(offer if offer.exists() else work / f"{chapter}.ipynb", 4)
        assert "A correction." in [cell.source for cell in newest.cells], chapter
        assert newest.metadata.halab.version == student_edition.SERIES
    fill_student_folder(settings, work, BASE, "student")
    assert notebooks(work) == after


# -- a stopped lab -------------------------------------------------------------------------------


class DiskFiles(Engine):
    """Each disk of these fixtures holds only the path at which 797b6cf left it."""

    def attach_disk(self, node):
        assert (self.host.paths.nodes / f"{node.name}.ext4").is_file()


@pytest.fixture
def stopped(tmp_path, monkeypatch):
    """Put one of the two labs in place. No command of its keeper reaches this machine's network."""

    def place(which):
        top = unpack("labs-797b6cf", tmp_path / "labs")
        monkeypatch.setenv("HALAB_NAME", "released46")
        settings = load()
        settings.state.mkdir(parents=True)
        (top / which).rename(settings.folder)
        lab = SimpleNamespace(paths=settings.paths, engine=DiskFiles(Host(settings)), given=[])
        lab.status = json.loads((top / f"{which}.status.json").read_text())
        monkeypatch.setattr(lab_commands, "become_root", lambda: None)
        monkeypatch.setattr(
            cluster_keeper.Keeper, "_restore_network", lambda _, saved, __: lab.given.append(saved)
        )
        monkeypatch.setattr(
            cluster_keeper.Keeper,
            "_inspect",
            lambda _: saved_clusters.read_cluster(lab.paths.records),
        )
        monkeypatch.setattr(cluster_keeper, "Network", lambda host: None)
        fence = SimpleNamespace(remove=lambda: None, start=lab.given.append)
        lab.keeper = cluster_keeper.Keeper(lab.engine, fence)
        return lab

    return place


def start(lab):
    """What a new start of the lab host does, and then `halab up`."""
    labs.migrate(lab.engine.host)
    saved_clusters.stopped_mark(lab.paths).touch()
    return lab.keeper.resume()


def disks(folder):
    return [path.read_text() for path in sorted(folder.glob("*.ext4"))]


def written(place):
    return [f"{place}/{name}.ext4" for name in NODES]


@pytest.mark.parametrize(("which", "kept"), [("stopped", 1), ("incident", 2)])
def test_status_says_of_a_stopped_lab_what_797b6cf_said(stopped, which, kept):
    lab = stopped(which)
    assert saved_clusters.is_resumable(lab.paths) and saved_clusters.has_work(lab.paths)
    assert [one.maker for one in saved_clusters.list_kept(lab.paths)] == [
        ""
    ] * kept  # all a student's
    done = halab("status", "--json")
    now = json.loads(done.stdout)
    assert done.exit_code == 3 and now["stopped"]
    for old, new in zip(lab.status.pop("replaced"), now["replaced"], strict=True):
        assert old.items() <= new.items()
    del lab.status["size"]
    assert lab.status.items() <= now.items()


@pytest.mark.parametrize("which", ["stopped", "incident"])
def test_a_stopped_lab_resumes_with_its_nodes_its_rules_and_its_fence_key(stopped, which):
    lab = stopped(which)
    old = json.loads((lab.paths.records / "cluster.json").read_text())
    assert old.items() <= saved_clusters.read_cluster(lab.paths.records).model_dump().items()
    done = start(lab)
    assert (done.nodes, done.notes, done.recorded) == (NODES, [], True)
    assert sorted(lab.engine.running) == NODES and disks(lab.paths.nodes) == written("nodes")
    network, key = lab.given
    assert "masquerade" in network.rules and network.forwarding
    assert key.hex() == old["fence_key"]


def test_the_records_of_a_stopped_lab_keep_every_field(stopped):
    lab = stopped("stopped")
    old = json.loads(lab.paths.host_record.read_text())
    lab.paths.host_record.chmod(0o640)
    labs.migrate(lab.engine.host)
    record, file = lab.engine.host.record, lab.paths.host_record.stat()
    assert old.pop("settings").items() <= record.settings.items()
    assert old.items() <= record.model_dump(mode="json").items()
    assert record.settings == record.load_settings().model_dump(mode="json")
    labs.migrate(lab.engine.host)
    assert (lab.paths.host_record.stat().st_ino, file.st_mode & 0o777) == (file.st_ino, 0o640)


def test_a_kept_cluster_comes_back_and_the_present_one_is_kept(stopped):
    lab = stopped("stopped")
    old = saved_clusters.read_cluster(saved_clusters.replaced_folder(lab.paths) / "1")
    start(lab)
    lab.given.clear()
    lab.keeper.bring_back(1)
    assert lab.keeper.resume().nodes == NODES
    assert disks(lab.paths.nodes) == written("replaced/1/nodes")
    assert lab.given == [old] and old.bridge
    (kept,) = saved_clusters.list_kept(lab.paths)
    lab.keeper.bring_back(kept.number)
    assert disks(lab.paths.nodes) == written("nodes")


def test_an_open_incident_stays_open_and_the_students_cluster_comes_back(stopped):
    lab = stopped("incident")
    start(lab)
    attempt = incident_record.find_open_attempt(lab.paths)
    (old,) = json.loads((lab.paths.records / "incidents.json").read_text())
    assert (attempt.name, attempt.hints) == ("aarhus", 1)
    assert old.items() <= attempt.model_dump(mode="json").items()
    assert (
        saved_clusters.find_cluster_before_practice(lab.paths) == 2
    )  # its mark `practice` is empty
    listed = json.loads(halab("incident", "list", "--json").stdout)
    assert [one["name"] for one in listed if one["state"] == "open"] == ["aarhus"]
    lab.keeper.bring_back(2)
    assert lab.keeper.resume().nodes == NODES
    assert disks(lab.paths.nodes) == written("replaced/2/nodes")
    assert (
        not incident_record.find_open_attempt(lab.paths)
        and not saved_clusters.practice_mark(lab.paths).exists()
    )
    assert disks(saved_clusters.replaced_folder(lab.paths) / "1" / "nodes") == written(
        "replaced/1/nodes"
    )


# -- a hand-in, and the results of a class -------------------------------------------------------


def test_every_answer_in_a_zip_of_halab_submit_is_graded(tmp_path):
    path = unpack("class-797b6cf", tmp_path) / "hand-ins" / "ada.zip"
    (ada,) = search.find_hand_ins([path])
    names = ["01-environment", "02-corosync"]
    prepared = job_of(ada, names)
    assert (prepared.student, prepared.variant) == ("ada", Variant.for_student("ada"))
    with zipfile.ZipFile(path) as archive:
        for name in names:
            own = answers(json.loads(archive.read(f"{name}.ipynb")))
            graded = [cell.source for cell in nbformat.reads(prepared.notebooks[name], 4).cells]
            assert own and all(without_our_lines(text) in "\n".join(graded) for text in own)


def test_the_preview_of_a_class_finds_the_same_students_and_files(tmp_path):
    unpack("class-797b6cf", tmp_path)
    done = halab("grade", "hand-ins", "--roster", "roster.csv", "--to", "01", "--dry-run", "--json")
    before = json.loads((tmp_path / "results" / "class.json").read_text())["entries"]
    for old, line in zip(before, done.stdout.splitlines(), strict=True):
        new = json.loads(line)
        for field in ("student", "name", "logins", "sources", "submitted", "files", "unanswered"):
            assert new[field] == old[field]


def table(path):
    with path.open(encoding="utf-8-sig", newline="") as file:
        return {row["id"]: row for row in csv.DictReader(file)}


def test_results_keep_their_points_their_roster_and_their_overrides(tmp_path, monkeypatch):
    """`--regrade` reads every record and all evidence, and writes the tables again."""

    def same_verdicts(chapters, report, answers, more):
        assert answers.read_text()
        asked.append(chapters)
        return Report.load(report)

    asked = []
    monkeypatch.setattr(runner, "regrade", same_verdicts)
    monkeypatch.setattr(class_commands, "become_root", lambda: None)
    monkeypatch.setattr(pool, "grade", None)  # no lab may start
    out = unpack("class-797b6cf", tmp_path) / "results"
    before, overrides = table(out / "class.csv"), (out / "overrides.csv").read_bytes()
    verdicts = {name: one.report for name, one in Results(out).outcomes.items()}
    (out / "class.csv").unlink()
    done = halab("grade", "--regrade", "--out", "results")
    assert done.exit_code == 0, done.output
    assert asked == [["01-environment"]] * 2
    assert {name: one.report for name, one in Results(out).outcomes.items()} == verdicts
    now = table(out / "class.csv")
    assert {name: now[name]["points"] for name in now} == {"ada": "16", "bob": "15.5", "cleo": "12"}
    for name, row in before.items():
        assert row.items() <= now[name].items()
    assert (out / "overrides.csv").read_bytes() == overrides


# -- a teacher's folder --------------------------------------------------------------------------


@pytest.fixture
def course(tmp_path, monkeypatch):
    folder = unpack("course-797b6cf", tmp_path / "course")
    monkeypatch.setenv("HALAB_COURSE", str(folder))
    yield folder
    for name in ("chapter_50", "test_50_banner"):  # tests/toy has a chapter 50, too
        sys.modules.pop(name, None)


def test_a_teachers_chapter_keeps_its_record_its_code_and_its_checks(course, tmp_path):
    record = manifests.read_all()["50-banner"]
    given = tomllib.loads((course / "50-banner.toml").read_text())
    assert given.items() <= record.model_dump(mode="json").items()
    assert [path.stem for path in chapter_choice.list_notebooks_up_to("50-banner")] == [
        "01-environment",
        "50-banner",
    ]
    assert "50-banner" in runner.list_chapters(course)
    assert manifests.import_course_module(record.code).trouble.name == "silent"
    assert callable(manifests.import_course_module(course / "test_50_banner.py").test_mode)
    assert halab("student", "edition", "--chapters", "01,50").exit_code == 0
    text = "\n".join(sources(tmp_path / "edition" / "50-banner.ipynb"))
    assert chapters.MISSING in text and "> /etc/motd" not in text


def test_a_teachers_incident_draws_the_same_nodes_and_values(course, settings):
    found = incident_files.find("oslo")
    given = tomllib.loads((course / "incidents" / "oslo.toml").read_text())
    assert given.items() <= found.model_dump(mode="json").items()
    drawn = found.draw_values(1, settings)
    assert [drawn[name] for name in ("ACTIVE", "SPARE", "THIRD", "MODE")] == [
        "pacemaker03",
        "pacemaker01",
        "pacemaker02",
        "640",
    ]
