"""The guest's launcher, without a guest."""

import hashlib
import io
import json
import os
import socket
import subprocess
import sys
import tarfile
from types import SimpleNamespace

import pytest

from install.guest import ROOT, Failure, debian, full_disk, given, qemu


def test_dependencies_are_followed_by_their_first_choice():
    packages = {
        "dpkg": {"Essential": "yes", "Pre-Depends": "libc6 (>= 2.38), awk"},
        "apt": {"Depends": "base-passwd (>= 3.6.1) | adduser, libstdc++6:any, libc6"},
    } | {name: {} for name in ("libc6", "base-passwd", "adduser", "libstdc++6")}
    assert debian.base(packages, "apt") == ["apt", "dpkg", "base-passwd", "libstdc++6", "libc6"]


@pytest.mark.parametrize("compression", ["xz", "none"])
def test_a_package_of_dpkg_is_unpacked(tmp_path, compression):
    (tmp_path / "p/DEBIAN").mkdir(parents=True, mode=0o755)
    (tmp_path / "p/DEBIAN/control").write_text("Package: p\nVersion: 1\nArchitecture: all\n")
    (tmp_path / "p/file").write_text("text")
    subprocess.run(["dpkg-deb", f"-Z{compression}", "--build", tmp_path / "p"], check=True)
    contents = debian.contents((tmp_path / "p.deb").read_bytes())
    with tarfile.open(fileobj=io.BytesIO(contents), mode="r:") as archive:
        assert archive.extractfile("./file").read() == b"text"


def test_a_changed_package_is_refused_and_a_damaged_cache_is_renewed(tmp_path, monkeypatch):
    monkeypatch.setattr(debian, "MIRROR", tmp_path.as_uri())
    monkeypatch.setattr(debian, "CACHE", tmp_path)
    package = {"Filename": "p.deb", "SHA256": hashlib.sha256(b"right").hexdigest()}
    (tmp_path / "p.deb").write_text("changed")
    with pytest.raises(Failure, match="not what Debian signed"):
        debian.download(package)
    (tmp_path / "p.deb").write_text("right")
    assert debian.download(package) == b"right"
    (tmp_path / "packages" / package["SHA256"]).write_text("ri")
    assert debian.download(package) == b"right"


def test_only_work_and_runs_are_writable_and_only_loopback_listens():
    argv = qemu.guest(2222, kvm=False)
    writable = [word for word in argv if "mount_tag" in word and "readonly=on" not in word]
    assert [word.split(",")[1] for word in writable] == [f"path={ROOT}/work", f"path={ROOT}/runs"]
    assert " ".join(argv).count("hostfwd") == " ".join(argv).count("hostfwd=tcp:127.0.0.1:") == 1


def test_settings_reach_the_guest_but_no_path_and_no_uplink(tmp_path, monkeypatch):
    settings = tmp_path / "my.toml"
    settings.write_text("timeout_scale = 20\n")
    mine = {"HALAB_CONFIG": str(settings), "HALAB_NODES": "2", "HALAB_STATE": "/x", "SECRET": "x"}
    monkeypatch.setattr(os, "environ", mine | {"http_proxy": "http://localhost:3128"})
    found = given.variables(kvm=False)
    assert (found["HALAB_NODES"], found["http_proxy"]) == ("2", "http://10.0.2.2:3128")
    assert not found.keys() & {"HALAB_TIMEOUT_SCALE", "HALAB_STATE", "HALAB_CONFIG", "SECRET"}
    settings.write_text("uplink = true\n")
    with pytest.raises(Failure, match="uplink = false"):
        given.settings()


@pytest.mark.parametrize(("reply", "stays"), [("", True), ("n\n", True), ("y\n", False)])
def test_the_guest_is_removed_only_after_a_yes(tmp_path, reply, stays):
    files = [tmp_path / ".local/share/halab-guest/disk", tmp_path / ".cache/halab-guest/package"]
    for path in files:
        path.parent.mkdir(parents=True)
        path.touch()
    argv, env = [sys.executable, "-S", "-m", "install.guest", "remove"], {"HOME": str(tmp_path)}
    done = subprocess.run(argv, cwd=ROOT, env=env, input=reply, text=True, check=False)
    assert [done.returncode, *(path.exists() for path in files)] == [stays] * 3


@pytest.mark.parametrize("folder", ["/srv/mine", "../mine", "~/mine"])
def test_a_course_that_the_guest_cannot_see_is_refused(tmp_path, monkeypatch, folder):
    (tmp_path / "my.toml").write_text(f'course = "{folder}"\n')
    monkeypatch.setattr(os, "environ", {"HALAB_CONFIG": str(tmp_path / "my.toml")})
    with pytest.raises(Failure, match="remove the setting course"):
        given.settings()


def test_a_full_disk_is_explained_once_and_the_guest_goes_on_with_room(monkeypatch, capsys):
    free = iter([0, 1e6, 1e9])
    monkeypatch.setattr(full_disk, "POLL", 0)
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=next(free)))
    done, stopped = {"return": {}}, {"return": {"status": "io-error"}}
    answers = [{"QMP": {}}, done, {"event": "STOP"}, stopped, stopped, stopped, done]
    ours, theirs = socket.socketpair()
    with theirs, theirs.makefile() as requests:
        for answer in [*answers, {"return": {"status": "running"}}]:
            theirs.sendall(json.dumps(answer).encode() + b"\r\n")
        theirs.shutdown(socket.SHUT_WR)
        full_disk.watch(ours)
        asked = [json.loads(line)["execute"] for line in requests]
    assert asked[1:] == ["query-status"] * 3 + ["cont"] + ["query-status"] * 2
    pause, end = capsys.readouterr().err.splitlines()
    assert "Free at least 100 MB" in pause and "room again" in end
