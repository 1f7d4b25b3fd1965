"""What 0.1 and 0.2 stored goes on in a real lab."""

import json

import pytest

from halab.classes.results import Results
from halab.desk.jupyterlab import lay_out
from tests.released import unpack


def test_the_disks_of_0_2_boot(new_lab, image, tmp_path):
    live = new_lab(nodes=2)
    live.settings.state.mkdir(parents=True, exist_ok=True)
    top = unpack("lab-0.2", live.settings.state / f".{live.name}")
    (top / "released").rename(live.settings.folder)
    top.rmdir()
    # These disks hold nothing of the packages, so they fit this machine's image, too.
    record = json.loads(live.settings.paths.host_record.read_text())
    record |= {"image": str(image.folder), "image_digest": image.contents}
    record["settings"]["name"] = live.name
    live.settings.paths.host_record.write_text(json.dumps(record))
    assert "stopped" in live.halab("status").stdout
    live.up("--empty")
    assert live.halab("ssh", "pacemaker02", "cat /root/notes").stdout == "mine\n"
    assert live.halab("ssh", "pacemaker01", "curl -s http://www.example.org/").ok


def test_results_of_0_2_regrade_and_continue(new_lab, tmp_path):
    live, out = new_lab(), unpack("class-0.2", tmp_path) / "results"
    done = live.halab("grade", "--regrade", "--out", str(out), timeout=600)
    assert done.ok and "->" not in done.stdout, done.stdout + done.stderr
    options = ("--to", "01", "--out", str(out))
    done = live.halab("grade", str(tmp_path / "hand-ins"), *options, timeout=600)
    assert done.ok, done.stdout + done.stderr
    assert Results(out).known()["ada"].points == 16


@pytest.mark.slow
@pytest.mark.parametrize(("release", "updated"), [("0.1", False), ("0.1", True), ("0.2", True)])
def test_solved_work_gets_every_point(new_lab, tmp_path, release, updated):
    live, work = new_lab(), unpack(f"work-{release}", tmp_path / "work")
    if updated:
        lay_out(live.settings, work, "http://127.0.0.1:8888", "student")
    done = live.halab("run", "--notebooks", str(work), timeout=3000)
    assert done.ok, done.stdout + done.stderr
