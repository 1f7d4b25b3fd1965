import json
import os
import signal
from pathlib import Path

import nbformat
import pytest

from halab.core.errors import UsageError
from halab.core.paths import NOTEBOOKS
from halab.core.settings import Settings
from halab.core.timeouts import eventually
from halab.course import chapters
from halab.grading.report import Chapter, Check, LabFacts, Report
from halabctl.editions import work_copies
from halabctl.jupyter import first_page, jupyterlab
from tests.live.hand_ins import solved
from tests.released import unpack

BASE = "http://127.0.0.1:8888"
# tests/unit/released lays out the whole course.
pytestmark = pytest.mark.usefixtures("three_chapters")


@pytest.fixture
def no_copies(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lay out only the pages, and no copies of the chapters."""
    monkeypatch.setattr(work_copies, "provide", lambda *_: "")


@pytest.mark.parametrize("edition", ["student", "solved"])
def test_chapters_are_copied_without_outputs(
    tmp_path: Path, settings: Settings, edition: str
) -> None:
    jupyterlab.fill_student_folder(settings, tmp_path, BASE, edition)
    for path in tmp_path.glob("*.ipynb"):
        code = [c for c in nbformat.read(path, as_version=4).cells if c.cell_type == "code"]
        assert not [c for c in code if c.outputs or c.execution_count]
    text = "".join(path.read_text() for path in tmp_path.glob("*.ipynb"))
    assert ("your_answer_is_missing" in text, "BEGIN SOLUTION" in text) == {
        "student": (True, False),
        "solved": (False, True),
    }[edition]


@pytest.mark.usefixtures("no_copies")
def test_the_pages_that_the_chapters_link_to_are_copied(tmp_path: Path, settings: Settings) -> None:
    jupyterlab.fill_student_folder(settings, tmp_path, BASE, "student")
    assert {path.name for path in NOTEBOOKS.glob("*.md")} < {
        path.name for path in tmp_path.glob("*.md")
    }


def test_our_extension_is_where_jupyterlab_looks(tmp_path: Path, settings: Settings) -> None:
    jupyterlab.configure(settings, tmp_path)
    folder = tmp_path / "data" / "labextensions" / "halab"
    about = json.loads((folder / "package.json").read_text())
    assert (folder / about["jupyterlab"]["_build"]["load"]).is_file()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: a folder is given to another user")
@pytest.mark.parametrize("theirs", [".", "work", "work/.jupyter"])
def test_a_strangers_folder_is_refused(tmp_path: Path, theirs: str) -> None:
    """Jupyter would run the `jupyter_server_config.py` in there."""
    (tmp_path / "work" / ".jupyter").mkdir(parents=True)
    os.chown(tmp_path / theirs, 12345, 12345)
    with pytest.raises(UsageError, match=r"notebooks: .* belongs to user 12345"):
        jupyterlab.make_server_folder(tmp_path / "work")


def test_chapters_are_copied_once_and_a_students_work_stays(
    tmp_path: Path, settings: Settings
) -> None:
    jupyterlab.fill_student_folder(settings, tmp_path, BASE, "student")
    assert sorted(p.stem for p in tmp_path.glob("[0-9]*.ipynb")) == chapters.names()[:3]
    mine = tmp_path / f"{chapters.names()[0]}.ipynb"
    mine.write_text("mine")
    jupyterlab.fill_student_folder(settings, tmp_path, BASE, "student")
    assert mine.read_text() == "mine"


@pytest.mark.parametrize(
    ("base", "prefix"),
    [(BASE, ""), ("/user/anna", "/user/anna"), ("https://example.org/user/anna", "/user/anna")],
)
@pytest.mark.usefixtures("no_copies")
def test_links_name_no_host_and_no_port(
    tmp_path: Path, settings: Settings, base: str, prefix: str
) -> None:
    jupyterlab.fill_student_folder(settings, tmp_path, base, "student")
    page = (tmp_path / jupyterlab.WELCOME).read_text()
    assert f"]({prefix}/cluster/)" in page and f"]({prefix}/cluster/page/)" in page
    for _ in range(2):  # the second start finds the file of the first one
        jupyterlab.write_workspace(tmp_path / "workspace", base)
        assert f'"url": "{prefix}/cluster/"' in (tmp_path / "workspace").read_text()


@pytest.mark.parametrize("in_checkout", [True, False])
@pytest.mark.usefixtures("no_copies")
def test_the_first_page_has_the_points_of_this_lab_only(
    tmp_path: Path, settings: Settings, monkeypatch: pytest.MonkeyPatch, in_checkout: bool
) -> None:
    monkeypatch.setattr(first_page, "RUNS", tmp_path / "elsewhere" / "runs")
    monkeypatch.setattr(first_page, "IN_CHECKOUT", in_checkout)
    # The kernels of an installed package write below the folder of their notebook.
    runs = first_page.RUNS if in_checkout else tmp_path / "runs"
    names = ("name", "engine", "release", "image_digest", "instance", "start")
    facts = LabFacts(**dict.fromkeys(names, "x"), versions={})
    for points, lab in enumerate((settings.name, "another"), 1):
        checks = [Check(id="a", title="a", verdict="passed", points=points, max_points=2)]
        report = Report(schema=1, lab=facts, chapters=[Chapter(name="02-corosync", checks=checks)])
        (runs / "checks" / lab).mkdir(parents=True)
        report.save(runs / "checks" / lab / "02-corosync.json")
    (runs / "checks" / settings.name / "03-pacemaker.json").write_text("of an older halab")
    nbformat.write(solved("02-corosync"), tmp_path / "02-corosync.ipynb")
    jupyterlab.fill_student_folder(settings, tmp_path, BASE, "student")
    page = (tmp_path / jupyterlab.WELCOME).read_text()
    assert page.count(" of 2 |") == page.count("| ✔ 1 of 2 |") == 1


def test_graded_cells_stay_locked_in_a_students_copy(tmp_path: Path, settings: Settings) -> None:
    jupyterlab.fill_student_folder(settings, tmp_path, BASE, "student")
    for path in tmp_path.glob("[0-9]*.ipynb"):
        last = [c for c in nbformat.read(path, as_version=4).cells if c.cell_type == "code"][-1]
        assert (last.metadata.deletable, last.metadata.editable) == (False, False)


def test_jupyter_proxies_to_no_host_and_its_kernels_listen_on_no_port(
    tmp_path: Path, settings: Settings
) -> None:
    jupyterlab.configure(settings, tmp_path)
    config = json.loads((tmp_path / "jupyter_server_config.json").read_text())
    assert config["ServerProxy"]["host_allowlist"] == []
    assert config["KernelManager"]["transport"] == "ipc"
    assert config["ServerApp"]["allow_root"] is True


@pytest.mark.parametrize(
    "old", ["http://127.0.0.1:41234", "http://localhost:9000", "https://example.org/user/anna"]
)
def test_a_students_arrangement_loses_the_old_address(tmp_path: Path, old: str) -> None:
    path = tmp_path / "workspace"
    path.write_text(json.dumps({"url": f"{old}/cluster/", "path": "my/cluster/"}))
    jupyterlab.write_workspace(path, BASE)
    assert json.loads(path.read_text()) == {"url": "/cluster/", "path": "my/cluster/"}


def test_a_second_jupyterlab_of_a_folder_says_where_the_first_is(tmp_path: Path) -> None:
    lock = tmp_path / "lock"
    child = os.fork()
    if not child:
        jupyterlab._lock_folder(lock, "http://first")
        Path(tmp_path / "held").touch()
        signal.pause()
    try:
        eventually((tmp_path / "held").exists, within=5)
        with pytest.raises(UsageError, match="http://first"):
            jupyterlab._lock_folder(lock, "http://second")
    finally:
        os.kill(child, 9)
        os.waitpid(child, 0)
    jupyterlab._lock_folder(lock, "http://second")
    assert lock.read_text() == "http://second"


@pytest.mark.parametrize("content", [b"", b'{"mine": "http://127', b"\xff", b"[" * 100_000])
def test_a_damaged_arrangement_is_written_anew(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "workspace"
    path.write_bytes(content)
    jupyterlab.write_workspace(path, BASE)
    assert "layout-restorer:data" in json.loads(path.read_text())["data"]


def copies(folder: Path) -> list[str]:
    return [path.read_text() for path in sorted(folder.glob("*-old-*"))]


@pytest.mark.parametrize("name", ["sheet.md", "welcome.md"])
@pytest.mark.usefixtures("no_copies")
def test_notes_in_a_page_stay_or_get_one_named_copy(tmp_path, settings, monkeypatch, name):
    def start() -> None:
        jupyterlab.fill_student_folder(settings, tmp_path, BASE, "student")

    start()
    page = tmp_path / name
    page.write_text(mine := page.read_text() + "my note")
    start()
    assert page.read_text() == mine and not copies(tmp_path)
    monkeypatch.setattr(jupyterlab, "rename_nodes", lambda text, _: text + "news")
    monkeypatch.setattr(jupyterlab, "render", lambda *_, notes, **__: f"news {notes}")
    start()
    assert name == "welcome.md" or "-old-1.md" in (tmp_path / "welcome.md").read_text()
    start()
    assert "news" in page.read_text() and copies(tmp_path) == [mine]


@pytest.mark.parametrize("release", ["work-b62ba21", "work-6128ce9"])
@pytest.mark.parametrize("note", ["", "my note"])
@pytest.mark.usefixtures("no_copies")
def test_an_update_keeps_no_copy_of_an_untouched_page(tmp_path, settings, release, note):
    folder = unpack(release, tmp_path / "work")
    for notebook in folder.glob("*.ipynb"):
        notebook.unlink()
    for page in folder.glob("*.md"):
        page.write_text(page.read_text().replace("](/cluster/", "](/user/ada/cluster/") + note)
    jupyterlab.fill_student_folder(settings, folder, BASE, "student")
    assert len(copies(folder)) == (4 if note else 0)
    assert (folder / "map.md").read_text() == (NOTEBOOKS / "map.md").read_text()


@pytest.mark.usefixtures("no_copies")
def test_a_folder_of_an_earlier_release_keeps_its_notes_and_is_repaired(tmp_path, settings):
    (tmp_path / "sheet.md").write_text("my note")
    (tmp_path / "map.md").write_text((NOTEBOOKS / "map.md").read_text())
    for name in ("glossary.md", "hand-in.ipynb"):  # as a full disk has left them
        (tmp_path / name).touch()
    jupyterlab.fill_student_folder(settings, tmp_path, BASE, "student")
    assert copies(tmp_path) == ["my note"]
    assert "halab submit" in (tmp_path / "hand-in.ipynb").read_text()
