"""A cell with `--file` holds text, and no shell reads it."""

import random
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from IPython.core.interactiveshell import InteractiveShell

from halab.cluster import corosync
from halab.core.errors import StudentError, UsageError
from halab.core.shell import ThisMachine
from halab.course import exercises, questions
from halab.course.notebook_file import STUB
from halab.course.own_answers import FETCHED
from halab.desk import magics
from halab.desk._file_cells import adapt_corosync_conf, fetch, fill_in_variables


@pytest.mark.parametrize(
    ("text", "written"),
    [
        ("address $PREFIX.10 ${PREFIX}.1", "address 10.0.0.10 10.0.0.1"),
        (r"\$PREFIX", "$PREFIX"),
        ("ErrorLog ${APACHE_LOG_DIR}/error.log", None),
        (r"$$ $1 $PREFIXES \$HOME $(reboot) `id` %s", None),
    ],
)
def test_only_the_variables_of_the_course_are_filled_in(text, written):
    assert fill_in_variables(text, {"PREFIX": "10.0.0"}) == (written or text)


NAMES = {"PREFIX": "10.0.0", "VIP": "10.0.0.100"}
LINE = "pacemaker01 --file {} --exercise config"


@pytest.fixture
def run(monkeypatch):
    """Run a cell on files of this machine. Returns a new cell's text, and if it may move up."""
    shell = InteractiveShell()
    magics.register(shell)
    node = SimpleNamespace(name="pacemaker01", has_address=True, run=ThisMachine().run)
    lab = SimpleNamespace(
        node=lambda _: node, settings=SimpleNamespace(names=NAMES, paths=0, node_name="pacemaker")
    )
    monkeypatch.setattr(magics.LabMagics, "_enter_lab", lambda _: lab)
    monkeypatch.setattr(magics.LabMagics, "_begin_try", lambda *_: nullcontext())

    def run(code):
        made = []
        request = {"content": {"code": code, "allow_stdin": True}}
        monkeypatch.setattr(questions, "get_execute_request", lambda: request)
        shell.payload_manager.write_payload = made.append
        shell.run_cell(code).raise_error()
        assert not any(one["replace"] for one in made)  # the student may have typed meanwhile
        return (made[0]["text"], made[0]["halab_blank"] == code) if made else None

    return run


def texts():
    yield from [
        "a $VIP \\$VIP \\\\${VIP} $HOME {x} %s\n",
        "no newline",
        "\n\n  indented\n\n\n",
        "é\tü\n",
    ]
    chance = random.Random(122)
    for _ in range(20):
        pieces = ["$", "\\", "VIP", "{", "}", "\n", " ", "%", "!", "#", "'", '"', "?", "x"]
        yield "x" + "".join(chance.choices(pieces, k=30))


def test_a_fetched_file_returns_byte_for_byte(run, tmp_path):
    file = tmp_path / "file"
    for text in texts():
        file.write_text(text)
        cell, _ = run(f"%node {LINE.format(file)}")
        with pytest.raises(StudentError, match="has no answer yet"):
            run(cell)
        run(cell.replace(" --exercise config", "", 1))
        assert file.read_text() == text
        run(cell.replace("\n", "\nnew\n", 1))
        assert file.read_text().removesuffix("\n") == "new\n" + text.removesuffix("\n")


@pytest.mark.parametrize(
    ("cell", "replaced"),
    [("%node {}", True), ("%%node {}\n" + STUB, True), ("%node {}\n# my answer", False)],
)
def test_fetching_replaces_only_a_cell_without_an_answer(run, tmp_path, cell, replaced):
    (tmp_path / "file").write_text("text\n")
    line = LINE.format(tmp_path / "file")
    text, may_move = run(cell.format(line))
    assert (FETCHED.sub("", text), may_move) == (f"%%node {line}\ntext\n", replaced)


@pytest.mark.parametrize("content", [b"\xff", b"a\r\n", b"\0", b"x" * 100_001])
def test_a_file_that_would_not_return_as_it_is_stays_on_the_node(run, tmp_path, content):
    (tmp_path / "file").write_bytes(content)
    with pytest.raises(UsageError, match="terminal"):
        run(f"%node {LINE.format(tmp_path / 'file')}")


def test_an_exercise_without_text_leaves_its_file_alone(run, tmp_path):
    (tmp_path / "file").write_text("work\n")
    head = f"%%node {LINE.format(tmp_path / 'file')}"
    with pytest.raises(StudentError, match="has no answer yet"):
        run(f"{head}\n# only a comment\n")
    fetched, _ = run(f"{head} --fetched 0\n\n\n")
    assert fetched.endswith("\nwork\n") and fetched.count("--fetched") == 1
    assert (tmp_path / "file").read_text() == "work\n"


@pytest.mark.parametrize("graded", [True, False])
def test_an_exercise_keeps_the_name_of_the_cluster(run, monkeypatch, tmp_path, capsys, graded):
    def begin(self, *_):
        self.last_exercise = exercises.find("third-vote")
        return nullcontext()

    file = tmp_path / "corosync.conf"
    file.write_text("totem {\n  cluster_name: halab\n}\n")
    monkeypatch.setattr(magics.LabMagics, "_begin_try", begin)
    monkeypatch.setattr(
        magics.saved_clusters, "grading_lab_mark", lambda _: file if graded else tmp_path / "no"
    )
    text = "totem {\n  cluster_name: %s\n  token: 5\n}\n"
    run(f"%%node {LINE.format(file)}\n{text % 'mine'}")
    assert file.read_text() == text % "halab"
    assert "kept `cluster_name: halab`" in capsys.readouterr().out

    # No reload moves the cluster to the student's port, but a newcomer would use it.
    run(f"%%node {LINE.format(file)}\n{text % 'mine'}interface {{\n  mcastport: 5500\n}}\n")
    assert ("mcastport" in file.read_text()) != graded


RUNNING = "totem.cluster_name (str) = web\n"
NODES = "nodelist {\n  node {\n    ring0_addr: 10.0.0.1\n  }\n}\n"
PLAIN = "totem {\n  cluster_name: web\n}\n" + NODES + "quorum {\n}\nsystem {\n}\n"
PORT = "  interface {\n    linknumber: 0\n    mcastport: 5500\n  }\n"


@pytest.fixture
def written(monkeypatch, tmp_path):
    """What an answer becomes on a node with this file, whose corosync says `running`."""

    def written(present, running, answer, graded=False):
        (tmp_path / "corosync.conf").write_text(present)
        monkeypatch.setattr(corosync, "ask", lambda *_: RUNNING + running)
        return adapt_corosync_conf(ThisMachine(), str(tmp_path / "corosync.conf"), answer, graded)

    return written


@pytest.mark.parametrize(
    ("section", "lines", "in_force"),
    [
        ("quorum", "  wait_for_all: 1\n", "Flags: Quorate WaitForAll"),
        ("totem", "  ip_version: ipv4\n", "totem.ip_version (str) = ipv4"),
        ("totem", "  keyfile: /etc/key\n", "totem.keyfile (str) = /etc/key"),
        ("totem", PORT, "totem.interface.0.mcastport (u16) = 5500"),
        ("system", "  sched_rr: no\n", "system.sched_rr (str) = no"),
    ],
)
def test_an_answer_from_another_cluster_fits_this_one(written, section, lines, in_force):
    own = PLAIN.replace(f"{section} {{\n", f"{section} {{\n{lines}")
    for graded in (True, False):
        assert written(own, in_force, PLAIN, graded) == own
        assert written(own, in_force, own, graded) == own
        assert written(own, "", PLAIN, graded) == PLAIN  # a line that never took effect may go
        assert written(PLAIN, in_force, PLAIN, graded) == PLAIN  # two_node implies wait_for_all
    option = lines.rpartition(":")[0].split()[-1]
    assert option not in written(PLAIN, "", own, True)
    assert written(PLAIN, "", own, False) == own


def test_a_removed_link_takes_its_port_along(written):
    own = PLAIN.replace("totem {\n", "totem {\n" + PORT.replace(": 0", ": 1"))
    assert written(own, "totem.interface.1.mcastport (u16) = 5500", PLAIN) == PLAIN


def test_a_kept_option_brings_its_section(written):
    without = PLAIN.removesuffix("system {\n}\n")
    own = without + "system {\n  allow_knet_handle_fallback: yes\n}\n"
    assert written(own, "system.allow_knet_handle_fallback (str) = yes", without) == own


def test_the_running_name_counts_if_the_file_has_another(written):
    other = PLAIN.replace("web", "halab")
    assert written(other, "", other) == written(other, "", PLAIN) == PLAIN


@pytest.mark.parametrize(
    ("prefix", "shown"), [("192.168.100", "192.168.100"), ("10.7.0", "$PREFIX")]
)
def test_an_unusual_subnet_is_fetched_as_a_variable(prefix, shown):
    text, names = f"a {prefix}.10:80 1{prefix}.3 \\{prefix}.4\n", {"PREFIX": prefix}
    node = SimpleNamespace(run=lambda *_: SimpleNamespace(ok=True, stdout=text))
    cell = fetch(node, "/file", names)
    assert cell == text.replace(prefix, shown, 1)
    assert fill_in_variables(cell, names) == text
