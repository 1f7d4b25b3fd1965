"""The packages of optional chapters: the request, the download, and a network that fails."""

import os
import subprocess
import sys
import time
from types import SimpleNamespace

import pytest

from halab.core import manifests
from halab.core.errors import ImageError, MachineLacks
from halab.core.timeouts import eventually
from halab.course import optional_packages
from halabctl.classroom.graders import grade_one, grading_lab
from halabctl.root_side.images import chapter_packages
from halabctl.root_side.images.root_file_system import Image

RECORD = manifests.read_all()["11-load-balancing"]
#: Stands for apt-get, and downloads haproxy.
APT = """#!/bin/sh
cd "${APT_CONFIG%/*}"
touch archives/lock; case "$*" in *install*) cp "$DEBS"/haproxy*.deb archives;; esac
"""


def package(folder, name):
    control = folder / name / "DEBIAN" / "control"
    control.parent.mkdir(parents=True)
    control.parent.chmod(0o755)
    fields = f"Package: {name}\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: b\n"
    control.write_text(fields)
    subprocess.run(["dpkg-deb", "--build", folder / name, folder / f"{name}_1_all.deb"], check=True)


@pytest.fixture
def image(tmp_path, monkeypatch):
    package(tmp_path, "haproxy")
    (tmp_path / "apt-get").write_text(APT)
    (tmp_path / "apt-get").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("DEBS", str(tmp_path))
    for name in ("rootfs/var/lib/dpkg/status", "repo/Packages"):
        (tmp_path / "image" / name).parent.mkdir(parents=True)
        (tmp_path / "image" / name).touch()
    return tmp_path / "image"


def test_the_image_has_no_package_of_an_optional_chapter(settings):
    words = set(Image(settings).script.split())
    optional = [one for one in manifests.read_all().values() if one.optional]
    assert [name for one in optional for name in one.packages if name in words] == []


def test_a_chapter_gets_what_the_image_lacks_once(image, settings):
    lines = []
    for _ in range(2):
        chapter_packages.fetch(image, settings, RECORD, lines.append)
    folder = image / "repo" / chapter_packages.name_repository(RECORD)
    assert sorted(path.name for path in folder.iterdir()) == ["Packages", "haproxy_1_all.deb"]
    index = (folder / "Packages").read_text()
    assert f"Size: {(folder / 'haproxy_1_all.deb').stat().st_size}\n" in index
    assert index.count("Package: ") == 1 and len(lines) == 1


def test_a_failed_download_leaves_nothing_and_says_what_to_do(image, settings):
    (image.parent / "apt-get").write_text("#!/bin/sh\necho 'E: no route' >&2; exit 100\n")
    with pytest.raises(ImageError, match=r"(?s)E: no route.*halab image --chapter 11"):
        chapter_packages.fetch(image, settings, RECORD)
    assert [path.name for path in (image / "repo").iterdir()] == ["Packages"]


def test_other_packages_get_another_repository():
    other = RECORD.model_copy(update={"packages": ("nginx",)})
    assert chapter_packages.name_repository(other) != chapter_packages.name_repository(RECORD)


def test_without_a_download_the_chapter_does_not_begin(settings, monkeypatch):
    monkeypatch.delenv(optional_packages.SERVED_VARIABLE, raising=False)
    node = SimpleNamespace(run=lambda *_: SimpleNamespace(ok=False))
    with pytest.raises(MachineLacks, match="halab image --chapter 11"):
        optional_packages.add_apt_source(SimpleNamespace(settings=settings, nodes=[node]), RECORD)


SERVER = """
import sys, types
from halab.core.settings import load
from halab.course import optional_packages
settings = load()
record = types.SimpleNamespace(image=sys.argv[1])
from halabctl.root_side.images.package_requests import serve
serve(types.SimpleNamespace(settings=settings, paths=settings.paths, record=record))
sys.stdin.read()
"""


def test_a_request_is_served_as_long_as_the_command_runs(image, settings):
    request = optional_packages._request_file(settings, RECORD)
    request.parent.mkdir(parents=True)
    with subprocess.Popen([sys.executable, "-c", SERVER, image], stdin=subprocess.PIPE):
        request.touch()
        eventually(lambda: not request.exists(), within=60)
    assert (image / "repo" / chapter_packages.name_repository(RECORD) / "Packages").exists()
    time.sleep(0.2)
    request.touch()
    time.sleep(1)
    assert request.exists()


@pytest.fixture
def notebook(image, settings, monkeypatch):
    """Give a function that begins a chapter in a lab whose command serves requests."""
    monkeypatch.setenv(optional_packages.SERVED_VARIABLE, "1")
    monkeypatch.setattr(optional_packages, "DOWNLOAD_TIMEOUT", 30)
    settings.paths.progress.mkdir(parents=True)
    node = SimpleNamespace(run=lambda *_: SimpleNamespace(ok=any(image.glob("repo/*/Packages"))))
    lab = SimpleNamespace(settings=settings, nodes=[node], each=lambda action: None)
    with subprocess.Popen([sys.executable, "-c", SERVER, image], stdin=subprocess.PIPE):
        yield lambda record: optional_packages.add_apt_source(lab, record)


def test_a_notebook_gets_the_reason_of_a_failed_download_and_can_try_again(image, notebook):
    (image.parent / "apt-get").write_text("#!/bin/sh\nprintf 'E: no route \\377' >&2; exit 100\n")
    with pytest.raises(MachineLacks, match="11-load-balancing: E: no route"):
        notebook(RECORD)
    (image.parent / "apt-get").write_text(APT)
    notebook(RECORD)
    assert (image / "repo" / chapter_packages.name_repository(RECORD) / "Packages").exists()


def test_a_request_for_an_unknown_chapter_is_answered_too(notebook):
    with pytest.raises(MachineLacks, match="knows no chapter 50-new"):
        notebook(RECORD.model_copy(update={"name": "50-new"}))


def test_a_slow_download_is_not_called_a_failed_one(image, notebook, monkeypatch):
    (image.parent / "apt-get").write_text("#!/bin/sh\nsleep 2; exit 100\n")
    monkeypatch.setattr(optional_packages, "DOWNLOAD_TIMEOUT", 0.5)
    with pytest.raises(MachineLacks, match="has not ended yet"):
        notebook(RECORD)


def test_a_failed_download_is_the_graders_error(image, settings, monkeypatch):
    (image.parent / "apt-get").write_text("#!/bin/sh\nexit 100\n")
    monkeypatch.setattr(grading_lab, "begin_in_new_lab", lambda *_: None)
    monkeypatch.setattr(grading_lab, "run_notebook", lambda *_: pytest.fail("it ran"))
    host = SimpleNamespace(settings=settings, record=SimpleNamespace(image=image))
    job = SimpleNamespace(checks={}, passed={}, notebooks={RECORD.name: ""})
    monkeypatch.setattr(grade_one.second_pass, "SecondPass", lambda *_: None)
    with pytest.raises(ImageError):
        grade_one._grade_chapters(SimpleNamespace(host=host), job, None)
