"""Chapter 15, in the lab that its record demands."""

import json
import sys

import nbformat
import pytest

import halab
from halab.course import chapters
from tests.incidents.__main__ import expect
from tests.incidents.__main__ import halab as command
from tests.live.livelab import labs
from tests.live.servers import Servers
from tests.live.test_further import hand_in
from tests.real_servers import Section

NAME = "15-storage"
#: Seconds after which a command counts as hanging, on the busiest machine.
TIME_LIMIT = 3 * 3600


@pytest.fixture
def live():
    with labs() as make:
        one = make(**chapters.collect_demanded_settings(NAME))
        ok(one, "up", "--empty")
        yield one


def ok(live, *argv):
    done = live.halab(*argv, timeout=TIME_LIMIT)
    assert done.ok, done.stdout + done.stderr
    return done.stdout


def test_the_disks_survive_a_stop_and_go_with_the_lab(live):
    write = "echo {0} | dd of=/dev/disk/by-id/virtio-{1} conv=sync,fsync status=none"
    read = "dd if=/dev/disk/by-id/virtio-{0} count=1 iflag=direct status=none | tr -d '\\0'"
    ok(live, "up")
    ok(live, "ssh", "pacemaker01", write.format("mine", "data"))
    ok(live, "ssh", "pacemaker01", write.format("ours", "shared"))
    ok(live, "stop")
    ok(live, "up")
    both = f"{read.format('data')}; {read.format('shared')}"
    assert ok(live, "ssh", "pacemaker01", both) == "mine\nours\n"
    assert ok(live, "ssh", "pacemaker02", both) == "ours\n"
    ok(live, "reset", "15")
    ok(live, "up")
    assert ok(live, "ssh", "pacemaker01", both) == ""
    ok(live, "down", "--yes")
    assert not live.settings.folder.exists()


def test_it_prints_what_is_committed(live):
    ok(live, "exec", "--", sys.executable, "-m", "tests.nbval", str(chapters.path(NAME)))


def test_the_student_edition_gets_full_points_from_a_teacher_with_containers(tmp_path):
    (tmp_path / "in" / "ada").mkdir(parents=True)
    nbformat.write(hand_in(NAME, "crm"), tmp_path / "in" / "ada" / f"{NAME}.ipynb")
    options = ["--chapters", "15", "--out", str(tmp_path / "out")]
    expect(0, command("storage", "grade", str(tmp_path / "in"), *options, timeout=TIME_LIMIT))
    (report,) = (tmp_path / "out").rglob("report.json")
    checks = json.loads(report.read_text())["chapters"][0]["checks"]
    assert sum(one["points"] for one in checks) == chapters.read_stated_points(NAME)


def test_the_commands_for_real_servers_pass_the_checks(live, monkeypatch):
    # Only the lab host's programs learn by themselves how slow its machines are.
    slowness = live.lab.host.record.slowness
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", str(slowness))

    def ready_pair():
        halab.tools(NAME).ready_pair(halab.begin(NAME))

    live.within(ready_pair, timeout=TIME_LIMIT)
    servers = Servers(live)
    servers.follow(Section("15"))
    # A reader leaves out the split brain.
    assert set(servers.failed_checks("15")) == {f"{NAME}/reunited"}
