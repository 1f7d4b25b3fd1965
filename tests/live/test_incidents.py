"""`halab incident` as a student uses it, and a teacher's replay of chapter 08."""

import json
import os
import signal
import subprocess
import tarfile
import time

import nbformat
import psutil
import pytest

from halab.core import manifests
from halab.core.command import build_python_command
from halab.core.paths import CHECKS
from halab.core.settings import Settings
from halab.core.timeouts import eventually
from halab.host import saved_clusters
from halabctl.editions import student_edition
from tests.incidents.__main__ import expect, halab, on_first_node, repair
from tests.live.livelab import Live
from tests.live.test_plain_tools import open_notebook

LAB = f"incident-{os.getpid()}"
PATHS = Settings(name=LAB).paths
pytestmark = pytest.mark.usefixtures("image")


@pytest.fixture(scope="module")
def own():
    """A lab with a student's own file on a node."""
    try:
        assert "halab up" in expect(3, halab(LAB, "incident", "check"))
        assert "halab incident list" in expect(2, halab(LAB, "incident", "start", "atlantis"))
        expect(0, halab(LAB, "reset", "08"))
        expect(0, on_first_node(LAB, "echo mine > /root/mine"))
        yield
    finally:
        halab(LAB, "down", "--yes")


def has_own_cluster():
    return on_first_node(LAB, "cat /root/mine").stdout.splitlines()[-1:] == ["mine"]


def test_a_healthy_cluster_after_chapter_07_logs_no_warning(own):
    mark = "journalctl --quiet --cursor-file /run/seen"
    expect(0, on_first_node(LAB, f"crm_resource --wait; {mark} --lines 1"))
    expect(0, halab(LAB, "check", "05"))
    assert "Fencing" in expect(0, on_first_node(LAB, "pcs status"))
    assert on_first_node(LAB, f"{mark} --priority warning").stdout == ""


def test_no_shortcut_passes_and_the_own_cluster_returns_after_a_reboot(own):
    expect(0, halab(LAB, "incident", "start", "aarhus", "--seed=1"))
    assert not has_own_cluster()
    assert "still open" in expect(2, halab(LAB, "incident", "start"))
    assert "no debriefing" in expect(2, halab(LAB, "incident", "debrief"))
    assert "WebSite" in expect(0, on_first_node(LAB, "pcs status"))
    holder = "$(crm_resource --resource ClusterIP --locate --quiet)"
    option = "crm configure property"
    shortcuts = [
        (f"ssh {holder} systemctl start apache2", "behind the cluster's back"),
        (f"ssh {holder} systemctl stop apache2; {option} stonith-enabled=false", "fencing is off"),
        (f"{option} stonith-enabled=true no-quorum-policy=ignore", "ignores quorum"),
        (f"{option} no-quorum-policy=stop; crm --force configure rename WebSite Old", "is gone"),
    ]
    for commands, said in shortcuts:
        expect(0, on_first_node(LAB, f"{commands}; crm_resource --cleanup"))
        verdicts = expect(1, halab(LAB, "incident", "check"))
        assert "failed    nothing was sacrificed" in verdicts and said in verdicts
        assert "target-role" not in verdicts
    expect(0, on_first_node(LAB, "crm configure rename Old WebSite"))
    expect(0, halab(LAB, "stop"))
    expect(0, halab(LAB, "up"))
    assert "maintenance window" in expect(0, halab(LAB, "incident", "ticket"))
    expect(0, on_first_node(LAB, repair("aarhus", 1)))
    assert "is solved" in expect(0, halab(LAB, "incident", "check"))
    assert "time to repair" in expect(0, halab(LAB, "incident", "debrief"))
    assert has_own_cluster()


def start_command(*words):
    """Start a command on the lab. Its lines, also those of stderr, are in `stdout`."""
    return subprocess.Popen(
        build_python_command("halab", *words),
        env=os.environ | {"HALAB_NAME": LAB},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def end_an_incident():
    expect(0, halab(LAB, "incident", "start", "aarhus", "--seed=1"))
    expect(0, halab(LAB, "incident", "give-up"))
    assert saved_clusters.find_cluster_before_practice(PATHS)


def test_neither_the_verdict_nor_the_next_incident_waits_for_the_own_cluster(own):
    expect(0, halab(LAB, "incident", "start", "aarhus", "--seed=1"))
    own_number = saved_clusters.find_cluster_before_practice(PATHS)
    own_disks = saved_clusters.replaced_folder(PATHS) / str(own_number) / "nodes"
    kept_since = own_disks.stat().st_ctime_ns
    expect(0, on_first_node(LAB, repair("aarhus", 1)))
    began = time.monotonic()
    with start_command("incident", "check") as check:
        assert any("aarhus is solved" in line for line in check.stdout)
        verdict_at = time.monotonic()
        check.stdout.read()
    print(f"verdict: {verdict_at - began:.1f} s; end: {time.monotonic() - began:.1f} s")
    assert check.returncode == 0
    assert "own cluster" not in expect(0, halab(LAB, "incident", "start", "aarhus", "--seed=2"))
    assert not has_own_cluster()
    expect(0, halab(LAB, "incident", "give-up"))
    assert own_disks.stat().st_ctime_ns == kept_since  # nothing has moved them

    began = time.monotonic()
    commands = [start_command("ssh", "pacemaker01", "cat /root/mine") for _ in range(2)]
    for command in commands:
        said = command.communicate(timeout=600)[0]
        assert "waiting until your own cluster is back" in said and said.endswith("mine\n"), said
    print(f"return: {time.monotonic() - began:.1f} s")


def test_a_stop_before_the_return_loses_nothing(own):
    end_an_incident()
    expect(0, halab(LAB, "stop"))
    assert "your own cluster is back" in expect(0, halab(LAB, "up"))
    assert has_own_cluster()


@pytest.mark.parametrize("victim", ["command", "lab"])
def test_a_kill_during_the_return_loses_nothing(own, victim):
    end_an_incident()
    with start_command("status") as status:
        eventually(lambda: not saved_clusters.practice_mark(PATHS).exists(), within=120, every=0.02)
        for process in psutil.Process(status.pid).children(recursive=True):
            process.kill()
        if victim == "lab":
            Live({"HALAB_NAME": LAB}).kill()
    assert saved_clusters.is_own_cluster_due(PATHS)
    if victim == "lab":
        expect(0, halab(LAB, "up", "--empty"))
    expect(0, halab(LAB, "check", "03"))
    assert has_own_cluster()


def test_a_cell_waits_for_the_own_cluster_unless_it_starts_an_incident(own):
    with open_notebook(Live({"HALAB_NAME": LAB})) as (_, client):

        def run_cell(source):
            outputs = []
            reply = client.execute_interactive(
                source, allow_stdin=True, timeout=600, output_hook=outputs.append
            )
            shown = str(
                [output["content"] for output in outputs if "code" not in output["content"]]
            )
            assert reply["content"]["status"] == "ok", shown
            return shown

        run_cell("import halab; lab = halab.lab(); lab[1].get('/root/mine')")
        end_an_incident()
        assert "own cluster" not in run_cell("halab.incident.start('aarhus', seed=2)")
        assert "aarhus" in run_cell("halab.incident.give_up()")
        assert saved_clusters.find_cluster_before_practice(PATHS)
        assert "your own cluster is back" in run_cell("halab.incident.leave()")
        end_an_incident()
        shown = run_cell("print(lab[1].get('/root/mine').upper())")
        assert "this cell waits" in shown and "MINE" in shown


def test_an_interrupted_start_loses_nothing(own):
    with start_command("incident", "start") as start:
        assert any("building a healthy cluster" in line for line in start.stdout)
        start.send_signal(signal.SIGINT)
        assert "halab incident leave" in start.stdout.read()
    assert start.returncode == 130
    expect(0, halab(LAB, "incident", "leave"))
    assert has_own_cluster()


def test_a_teacher_replays_the_repairs_and_a_hand_in_cannot_read_ours(image, tmp_path):
    halab(LAB, "down", "--yes")
    name = "08-incidents"
    notebook = student_edition.make_student_chapter(student_edition.read(name), name)
    repairs = manifests.import_course_module(CHECKS / "ch08_incidents/chapter_08.py").solutions(
        Settings()
    )
    for cell in notebook.cells:
        if cell.id == "08-15":
            cell.source = "guess = halab.predict(helps=True)"
        if cell.id == "08-32":  # the first incident stays blank, and costs only its own points
            cell.source = (
                "!cat incidents/aarhus.toml\nhalab.incident.give_up()\ntools.start(lab, 'first')"
            )
        if cell.id == "08-42":
            cell.source = f"%%node pacemaker01\n{repairs['second']}"
    (tmp_path / "in" / "ada").mkdir(parents=True)
    nbformat.write(notebook, tmp_path / "in" / "ada" / f"{name}.ipynb")
    options = ["--from", "08", "--to", "08", "--out", str(tmp_path / "out")]
    halab(LAB, "grade", str(tmp_path / "in"), *options)
    (report,) = (tmp_path / "out").rglob("report.json")
    checks = json.loads(report.read_text())["chapters"][0]["checks"]
    assert [one["points"] for one in checks] == [0, 6, 0]
    with tarfile.open(report.with_name("evidence.tar.xz")) as evidence:
        executed = evidence.extractfile(f"./executed/{name}.ipynb").read().decode()
    assert "No such file" in executed and repairs["first"] not in executed
