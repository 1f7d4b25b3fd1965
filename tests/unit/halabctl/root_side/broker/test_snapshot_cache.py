"""The cache of the chapters' disks: its sources, its users and its size."""

import json
import os

import pytest

from halab.core.command import run_here
from halab.core.errors import LabError
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halabctl.machine import uninstalling
from halabctl.root_side.broker import snapshot_cache

ONE, TWO, THREE = (f"0{k}-chapter-{0:012x}" for k in (1, 2, 3))


@pytest.fixture
def host(settings, about):
    settings.cache.mkdir(parents=True, exist_ok=True)
    saved_clusters.untouched_mark(settings.paths).touch()
    return Host(settings)


def keep(host, name):
    (host.paths.snapshots / name).mkdir(parents=True)
    (host.paths.snapshots / name / "disk").write_bytes(os.urandom(100_000))
    snapshot_cache.publish(host)


def test_only_whole_disks_of_a_lab_that_nobody_entered_get_there(host):
    keep(host, ONE)
    keep(host, f"{TWO}.part")
    saved_clusters.untouched_mark(host.paths).unlink()
    keep(host, THREE)
    assert snapshot_cache.list_names(host) == [ONE]
    assert (host.settings.cache / snapshot_cache.FOLDER).stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize(
    ("key", "value", "served"),
    [("name", "other", True), ("nodes", 4, False), ("virtual_ip", "192.168.100.99", False)],
)
def test_they_serve_labs_with_the_same_settings(host, about, key, value, served):
    keep(host, ONE)
    about["settings"][key] = value
    host.paths.host_record.write_text(json.dumps(about))
    assert snapshot_cache.list_names(host) == [ONE] * served


def test_they_serve_no_other_image(host, about):
    keep(host, ONE)
    host.paths.host_record.write_text(json.dumps(about | {"image_digest": "newer"}))
    assert snapshot_cache.list_names(host) == []


def test_they_serve_no_hand_in(host):
    keep(host, ONE)
    saved_clusters.grading_lab_mark(host.paths).touch()
    with pytest.raises(LabError), snapshot_cache.use_snapshot(host, ONE):
        pass


def test_those_that_nobody_used_go_first(host, monkeypatch):
    monkeypatch.setattr(snapshot_cache, "MAX_BYTES", 250_000)
    keep(host, ONE)
    keep(host, TWO)
    with snapshot_cache.use_snapshot(host, TWO) as folder:
        os.utime(folder, (0, 0))
    with snapshot_cache.use_snapshot(host, ONE):
        pass
    keep(host, THREE)
    assert snapshot_cache.list_names(host) == [ONE, THREE]


def test_a_users_own_folder_in_the_cache_stays(host, monkeypatch):
    mine = host.settings.cache / "chapters" / "mine"
    mine.mkdir(parents=True)
    monkeypatch.setattr(snapshot_cache, "MAX_BYTES", 0)
    keep(host, ONE)
    uninstalling.remove(host.settings)
    assert list(host.settings.cache.iterdir()) == [mine.parent] and mine.exists()


def test_optional_chapters_do_not_push_out_the_one_that_they_start_from(host, monkeypatch):
    monkeypatch.setattr(snapshot_cache, "MAX_BYTES", 250_000)
    names = [f"{name}-0123456789ab" for name in ("07-fencing", "11-load-balancing", "12-database")]
    for name in names:
        keep(host, name)
    assert snapshot_cache.list_names(host) == [names[0], names[2]]


def test_disks_from_before_an_update_go_before_those_of_optional_chapters(host, monkeypatch):
    monkeypatch.setattr(snapshot_cache, "MAX_BYTES", 250_000)
    names = [f"07-fencing-{1:012x}", f"07-fencing-{0:012x}", f"12-database-{0:012x}"]
    for name in names:
        keep(host, name)
    assert snapshot_cache.list_names(host) == names[1:]


def test_they_serve_a_lab_that_an_older_version_has_made(host, about):
    keep(host, ONE)
    host.paths.host_record.write_text(json.dumps(about | {"versions": {"halab": "0.2.0"}}))
    assert snapshot_cache.list_names(host) == [ONE]


def test_disks_of_a_lab_that_somebody_enters_while_they_move_do_not_get_there(host, monkeypatch):
    def enter_and_move(*command, **options):
        saved_clusters.untouched_mark(host.paths).unlink(missing_ok=True)
        return run_here(*command, **options)

    monkeypatch.setattr(snapshot_cache, "run_here", enter_and_move)
    keep(host, ONE)
    assert not saved_clusters.untouched_mark(host.paths).exists()
    assert os.listdir(host.settings.cache / snapshot_cache.FOLDER) == []


def test_a_lab_host_from_before_an_update_gives_none_even_after_a_restart(host):
    os.utime(host.paths.host_record, (0, 0))  # all of halab's files are newer
    keep(host, ONE)
    assert snapshot_cache.list_names(host) == []
    restarted = (host.paths.snapshots / ONE).stat().st_ctime + 1
    os.utime(host.paths.host_record, (restarted, restarted))
    snapshot_cache.publish(host)
    assert snapshot_cache.list_names(host) == []


def test_newer_code_in_halabctl_alone_keeps_disks_out(host, tmp_path, monkeypatch):
    code = tmp_path / "new.py"
    code.touch()
    os.utime(host.paths.host_record, (1, 1))
    files = {"halab": [], "halabctl": [code]}
    monkeypatch.setattr(
        snapshot_cache.course_digest, "walk_files", lambda package: files[package.name]
    )
    keep(host, ONE)
    assert not snapshot_cache._list_current_snapshots(host)
    os.utime(code, (0, 0))
    assert snapshot_cache._list_current_snapshots(host)
