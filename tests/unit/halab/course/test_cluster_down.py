"""What the first cell of each chapter says when the lab's cluster is down, or is another one."""

import subprocess
from contextlib import nullcontext

import pytest

from halab.core import manifests
from halab.core.capabilities import NodeState
from halab.core.command import Result, quote
from halab.core.errors import StudentError
from halab.course import begin, prerequisites
from halab.course.begin import NotThere
from halab.lab.lab import Lab
from halab.lab.node import Node

#: Chapters 01 and 15 make their nodes, and each incident of chapter 08 builds its cluster.
CHAPTERS = [name for name in manifests.read_all() if name[:2] not in ("01", "08", "15")]
PART_TWO = [one.name for one in manifests.read_all().values() if one.rebuilds]
#: The chapters that go on with the site of chapter 05, and that the exam's cluster does not fit.
ON_THE_SITE = [one for one in CHAPTERS if one > "05" and one[:2] not in ("09", "14")]
CIB = "var/lib/pacemaker/cib/cib.xml"


@pytest.fixture
def disk(settings, monkeypatch, tmp_path):
    """Writes a file of the nodes. Their commands run here, below this folder."""

    def write(path, text=""):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)

    def run(node, command, *args, **_):
        line = quote(command, *args).replace(" /", " ./")
        script = f"systemctl() {{ test -e active; }}\n{line}"
        status = subprocess.run(["sh", "-c", script], cwd=tmp_path, check=False).returncode
        return Result(node.name, line, status, "", "")

    def missing(record, lab):
        is_there = record.name[:2] == "01" or (tmp_path / "active").exists()
        return {} if is_there and record.name < "04" else {"pacemaker01": "nothing"}

    monkeypatch.setattr(Node, "run", run)
    monkeypatch.setattr(Node, "state", NodeState.RUNNING)
    monkeypatch.setattr(prerequisites, "find_missing", missing)
    monkeypatch.setattr(begin.mutual_ssh, "allow", lambda lab: None)
    monkeypatch.setattr(begin, "get_current_lab", lambda *_, **__: Lab(settings))
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.01")
    write(CIB, '<primitive id="ClusterIP"/>')
    return write


def said(chapter, capsys):
    try:
        begin.begin(chapter)
    except NotThere as error:
        return str(error)
    return capsys.readouterr().out


@pytest.mark.parametrize("chapter", CHAPTERS)
def test_each_chapter_says_how_to_start_a_cluster_that_is_down(disk, capsys, chapter):
    if chapter in PART_TWO:
        disk(f"etc/apt/sources.list.d/{chapter}.list")
    text = said(chapter, capsys)
    way = "tools.cold_start(lab)" if chapter == "12-database" else "systemctl start pacemaker"
    assert "cluster is down" in text and way in text
    assert "Go on" not in text and "go back" not in text


@pytest.mark.parametrize("chapter", PART_TWO)
def test_a_chapter_whose_cluster_runs_goes_on(disk, capsys, chapter):
    disk(f"etc/apt/sources.list.d/{chapter}.list")
    disk("active")
    assert said(chapter, capsys).startswith("This chapter has begun here. Go on")


def test_a_node_that_is_off_is_powered_on_first(disk, capsys, monkeypatch):
    disk("etc/apt/sources.list.d/12-database.list")
    states = property(lambda node: NodeState.RUNNING if node.number > 1 else NodeState.ABSENT)
    monkeypatch.setattr(Node, "state", states)
    assert "`halab up`" in said("12-database", capsys)


@pytest.mark.parametrize("chapter", ON_THE_SITE)
def test_after_the_exam_no_chapter_sends_a_student_back(disk, capsys, chapter):
    disk("root/fence_xvm.key")
    disk("active")
    text = said(chapter, capsys)
    assert "has the cluster of chapter 09-exam" in text and f'halab.reset("{chapter}")' in text
    assert "go back" not in text


@pytest.mark.parametrize(
    ("conf", "begun", "refused"),
    [
        ("cluster_name: debian\nring0_addr: 127.0.0.1\n", False, False),
        ("cluster_name: pair\ncluster_uuid: 1\n" + "ring0_addr: a\n" * 2, True, False),
        ("cluster_name: typo\ncluster_uuid: 1\n" + "ring0_addr: a\n" * 2, True, False),
        ("cluster_name: exam\ncluster_uuid: 1\n" + "ring0_addr: a\n" * 3, True, True),
        ("cluster_name: web\ncluster_uuid: 1\n" + "ring0_addr: a\n" * 2, False, True),
    ],
    ids=["example", "own", "own with a wrong name", "the exam with pcs", "chapter 13 with pcs"],
)
def test_chapter_14_refuses_the_nodes_of_another_cluster(disk, settings, conf, begun, refused):
    disk("etc/corosync/corosync.conf", conf)
    if begun:
        disk("var/lib/halab-two-nodes")
    expectation = pytest.raises(StudentError, match="reset") if refused else nullcontext()
    with expectation:
        manifests.import_course_module(
            manifests.read_all()["14-two-nodes"].code
        ).require_empty_nodes(Lab(settings))


def test_a_student_who_has_skipped_a_chapter_is_sent_back(disk, capsys):
    disk(CIB, "<cib/>")
    text = said("04-virtual-ip", capsys)
    assert "go back to chapter 02" in text and "is down" not in text
