"""The records of the chapters, and a teacher's own folder."""

import re

import pytest

from halab.core import manifests
from halab.core.errors import UsageError
from halab.core.paths import CHECKS, RUNS
from halab.core.settings import load
from halab.course import chapters
from halab.grading import checked_chapters
from halabctl import chapter_choice
from halabctl.checker import runner
from halabctl.root_side.images import chapter_packages
from halabctl.root_side.images.root_file_system import Image
from tests.source import MODULES


@pytest.fixture
def add(tmp_path, monkeypatch):
    folder = tmp_path / "course"
    folder.mkdir(mode=0o755)
    monkeypatch.setenv("HALAB_COURSE", str(folder))

    def write(record, name="50-toy"):
        (folder / f"{name}.ipynb").write_text("{}")
        (folder / f"{name}.toml").write_text(record)

    return write


def test_a_teachers_chapter_builds_on_the_one_it_names_and_runs_only_if_asked_for(add):
    add('after = "02-corosync"')
    assert [path.stem[:2] for path in chapter_choice.list_notebooks_up_to("50")] == [
        "01",
        "02",
        "50",
    ]
    assert chapter_choice.select_range(None, None)[-1] == "07-fencing"
    assert (
        chapter_choice.select_range("50", None)
        == ["50-toy"]
        == chapter_choice.select_range(None, "50")[-1:]
    )


def test_a_chapter_that_we_add_does_not_change_where_a_teachers_chapters_start(add):
    add("")
    add("", "51-next")
    assert [path.stem[:2] for path in chapter_choice.list_notebooks_up_to("51")][-4:] == [
        "07",
        "13",
        "50",
        "51",
    ]


def test_its_record_reaches_every_table(add, settings):
    plain = Image(settings).script
    add('nodes = 5\nbreaks = true\npackages = ["haproxy"]\ncapabilities = ["has_screen"]')
    assert checked_chapters.breaks_cluster("50-toy/check") and not checked_chapters.breaks_cluster(
        "05-apache/page"
    )
    assert Image(load()).script == plain
    assert chapter_packages.has_extra_packages(chapters.all_manifests()["50-toy"])
    with pytest.raises(UsageError, match="at least 5 nodes"):
        chapter_choice.require_nodes(["50-toy"], 3)
    with pytest.raises(UsageError, match="has_screen"):
        chapters.select_runnable(["50-toy"], load())


@pytest.mark.parametrize(
    ("record", "message"),
    [
        ("nodes = 1", "nodes: Input should be greater"),
        ('pakages = ["a"]', "pakages: Extra inputs"),
        ('packages = ["a; reboot"]', "packages: 0: String should match"),
        ('evidence = ["etc"]', "evidence: 0: String should match"),
        ('capabilities = ["flies"]', "flies is none of"),
        ('after = "50-toy"', "50-toy is no earlier chapter"),
        ("after = ", "Invalid value"),
    ],
)
def test_a_wrong_record_is_named(add, record, message):
    add(record)
    with pytest.raises(UsageError, match=rf"50-toy\.toml: .*{message}"):
        chapters.names()


def test_two_chapters_cannot_share_a_number(add):
    add("", "05-mine")
    with pytest.raises(UsageError, match="same number"):
        chapters.names()


def test_root_runs_no_checks_from_a_folder_that_others_can_change(tmp_path, monkeypatch):
    (tmp_path / "open").mkdir()
    (tmp_path / "open").chmod(0o777)
    RUNS.mkdir(exist_ok=True)
    for folder in (tmp_path / "open", RUNS, "relative", tmp_path / "missing"):
        monkeypatch.setenv("HALAB_COURSE", str(folder))
        with pytest.raises(UsageError, match="course"):
            manifests.list_teacher_folders()


def test_every_chapter_of_ours_has_its_record_and_knows_its_result():
    for record in manifests.read_all().values():
        assert record.notebook.with_suffix(".toml").exists()
        assert record.optional or callable(manifests.import_course_module(record.code).missing)


def test_halab_names_no_resource_of_the_course():
    names = [name for record in manifests.read_all().values() for name in record.resources]
    quoted = re.compile(rf"[\"' ]({'|'.join(names)})[\"']")
    assert [path.name for path in MODULES if quoted.search(path.read_text())] == []


@pytest.mark.parametrize(
    ("own", "ours"), [("16-mine", "16-placement"), ("17-mine", "17-monitoring")]
)
def test_a_teachers_chapter_hides_ours_of_its_number(add, own, ours):
    add("", own)
    add("", "18-next")
    assert own in chapters.names() and ours not in [*chapters.names(), *runner.list_chapters()]
    assert manifests.read_all()["18-next"].after == own


def test_the_checks_import_each_other_only_relatively():
    """Their folder is a package of that name only here, where the checkout is on the path."""
    imports_by_name = re.compile(r"(?m)^\s*(?:lazy )?(?:from|import) checks\b")
    assert not [path for path in CHECKS.rglob("*.py") if imports_by_name.search(path.read_text())]
