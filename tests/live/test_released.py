"""What the releases stored goes on in a real lab."""

import json
import shutil
import subprocess

import pytest

from halabctl.classroom.records.results import Results
from halabctl.editions import maximum_points
from halabctl.jupyter.jupyterlab import fill_student_folder
from tests import older_hand_ins
from tests.live.livelab import REPOSITORY, Live
from tests.released import unpack
from tools.inputs import GIT

#: What each released commit called itself.
VERSIONS = {
    "797b6cf": "0.2.0",
    "3b76499": "0.4.0",
    "b62ba21": "0.5.0",
    "26c1355c": "0.6.0",
    "6128ce9b": "0.7.0",
    "2bfa5704": "0.8.0",
}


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


def checked_out(commit, tmp_path):
    """A release from git's history. Disks of a lab with keys do not belong into a fixture."""
    folder = tmp_path / commit
    (folder / "halab.egg-info").mkdir(parents=True)
    (folder / "halab.egg-info" / "PKG-INFO").write_text(
        f"Name: halab\nVersion: {VERSIONS[commit]}\n"
    )
    git = [*GIT, "-C", REPOSITORY, "archive", commit]
    archive = subprocess.run(git, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this clone lacks commit {commit}; `git fetch --unshallow` gets it")
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    if commit == "797b6cf":  # it calls a function that conda's Python lacks
        call = r"s/os.pidfd_open(\(.*\))/__import__('ctypes').CDLL(None).syscall(434, \1, 0)/"
        subprocess.run(["sed", "-i", call, folder / "halab/course/_packages.py"], check=True)
    return folder


def ok(live, *argv):
    done = live.halab(*argv, timeout=600)
    assert done.ok, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("commit", VERSIONS)
def test_a_lab_that_a_release_stopped_resumes_and_restores(new_lab, tmp_path, commit):
    live, old_code = new_lab(nodes=2), checked_out(commit, tmp_path)
    old = Live(live.env | {"PYTHONPATH": str(old_code)}, folder=old_code)
    ok(old, "up")
    which = ok(old, "exec", "--", "python", "-P", "-c", "import halab; print(halab.__file__)")
    assert which.startswith(str(old_code))
    ok(old, "ssh", "pacemaker02", "echo kept > /root/notes")
    ok(old, "reset", "01")
    ok(old, "up")
    ok(old, "ssh", "pacemaker02", "echo present > /root/notes")
    ok(old, "stop")

    seen = json.loads(live.halab("status", "--json").stdout)
    assert seen["stopped"] and [one["number"] for one in seen["replaced"]] == [1]
    ok(live, "up")
    assert ok(live, "ssh", "pacemaker02", "cat /root/notes") == "present\n"
    ok(live, "restore")
    assert ok(live, "ssh", "pacemaker02", "cat /root/notes") == "kept\n"
    ok(live, "ssh", "pacemaker01", "curl -s http://www.example.org/")
    ok(live, "restore")
    assert ok(live, "ssh", "pacemaker02", "cat /root/notes") == "present\n"


@pytest.mark.parametrize("commit", ["797b6cf", "6128ce9b", "2bfa5704"])
def test_a_lab_that_a_release_still_runs_gets_one_message_and_stops(new_lab, tmp_path, commit):
    live, old_code = new_lab(), checked_out(commit, tmp_path)
    old = Live(live.env | {"PYTHONPATH": str(old_code)}, folder=old_code)
    ok(old, "up")
    ok(old, "ssh", "pacemaker02", "echo kept > /root/notes")

    commands = ["up", "ssh pacemaker01 true", "check 01", "reset 02", "run --to 01"]
    commands += ["exec -- true", "kernel", "incident start aarhus", "tour", "drill power-cut"]
    answers = {command: live.halab(*command.split()) for command in commands}
    message = answers["up"].stderr
    assert "older version" in message and "`halab stop`" in message
    others = {k: done for k, done in answers.items() if (done.status, done.stderr) != (3, message)}
    assert not others, {command: done.stdout + done.stderr for command, done in others.items()}
    shutil.copytree(REPOSITORY / "halab", old_code / "runs/halab")  # notebooks see this folder
    kernel = "import sys; sys.tracebacklimit = 0; sys.path[:0] = ['runs']; import halab"
    assert (
        "older version" in old.halab("exec", "--", "python", "-c", f"{kernel}; halab.lab()").stderr
    )
    assert "older version" in ok(live, "status")
    ok(live, "stop")
    ok(live, "up")
    assert ok(live, "ssh", "pacemaker02", "cat /root/notes") == "kept\n"


def test_results_of_0_2_regrade_and_continue(new_lab, tmp_path):
    live, out = new_lab(), unpack("class-0.2", tmp_path) / "results"
    done = live.halab("grade", "--regrade", "--out", str(out), timeout=600)
    assert done.ok and "->" not in done.stdout, done.stdout + done.stderr
    options = ("--to", "01", "--out", str(out))
    done = live.halab("grade", str(tmp_path / "hand-ins"), *options, timeout=600)
    assert done.ok, done.stdout + done.stderr
    assert Results(out).outcomes["ada"].points == 16


@pytest.mark.slow
@pytest.mark.timeout(9000)
def test_results_of_0_8_with_chapter_17_get_the_same_points_in_a_regrade(new_lab, tmp_path):
    """The checks of chapter 17 now ask more than 0.8 has recorded, so Ada needs a new lab."""
    out = unpack("class-2bfa570", tmp_path) / "results"
    done = new_lab().halab("grade", "--regrade", "--out", str(out), timeout=9000)
    assert done.ok and "->" not in done.stdout, done.stdout + done.stderr
    points = {student: outcome.points for student, outcome in Results(out).outcomes.items()}
    assert points == {"ada": 42, "ben": 13}


@pytest.mark.slow
def test_updated_work_gets_every_point(new_lab, tmp_path):
    live, work = new_lab(), unpack("work-b62ba21", tmp_path / "work")
    fill_student_folder(live.settings, work, "http://127.0.0.1:8888", "student")
    done = live.halab("run", "--notebooks", str(work), "--to", "07", timeout=3000)
    assert done.ok, done.stdout + done.stderr


@pytest.mark.slow
@pytest.mark.timeout(9000)
@pytest.mark.parametrize(
    ("release", "withheld"),
    [("0.2", ["02", "06", "07"]), ("26c1355", []), ("6128ce9", []), ("2bfa570", [])],
)
def test_a_solved_chapter_gets_every_point_or_no_grade(new_lab, tmp_path, release, withheld):
    work, out = unpack(f"work-{release}", tmp_path / "hand-ins" / "ada"), tmp_path / "results"
    options = ("--chapters", "01-07", "--labs", "1", "--out", str(out))
    done = new_lab().halab("grade", str(work.parent), *options, timeout=9000)
    assert done.ok != bool(withheld), done.stdout + done.stderr
    ada = Results(out).outcomes["ada"]
    assert [name[:2] for name, part in ada.parts.items() if "0.7.0" in part.error] == withheld
    solved = [path.stem for path in work.glob("0[1-7]*.ipynb") if path.name[:2] not in withheld]
    assert ada.points == sum(map(maximum_points.compute_for_chapter, solved))


@pytest.mark.slow
def test_hand_ins_of_b62ba21_get_every_point(new_lab, tmp_path):
    folder, out = older_hand_ins.write(tmp_path / "hand-ins"), tmp_path / "results"
    options = ("--chapters", "04-07", "--out", str(out))
    done = new_lab().halab("grade", str(folder), *options, timeout=9000)
    assert done.ok, done.stdout + done.stderr
    full = sum(map(maximum_points.compute_for_chapter, older_hand_ins.PRINTING))
    points = {student: one.points for student, one in Results(out).outcomes.items()}
    assert points == dict.fromkeys(older_hand_ins.STUDENTS, full)


@pytest.mark.slow
@pytest.mark.timeout(9000)
def test_the_notebooks_of_6128ce9b_get_every_point(new_lab, tmp_path):
    live, work = new_lab(), tmp_path / "work"
    work.mkdir()
    for notebook in checked_out("6128ce9b", tmp_path).glob("notebooks/[01]*.ipynb"):
        shutil.copy(notebook, work)
    for first, last in (("01", "14"), ("16", "16")):
        ok(live, "reset", first)
        chapters = ("--from", first, "--to", last, "--labs", "1")
        done = live.halab("run", "--notebooks", str(work), *chapters, timeout=7200)
        assert done.ok, done.stdout + done.stderr
