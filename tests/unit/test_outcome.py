"""When an incident counts as solved (checks/outcome.py), on a cluster that the test describes."""

import subprocess
from dataclasses import replace
from types import SimpleNamespace

import pytest
from lxml import etree

from halab.cluster.pacemaker import Status
from halab.core import _course
from halab.core.command import quote
from halab.core.errors import HalabError
from halab.core.paths import CHECKS
from halab.grading.report import Chapter, Check, Report
from tests.unit.classes.facts import FACTS

outcome = _course.code(CHECKS / "outcome.py")
BASIC, FURTHER = "07-fencing", "12-database"
NAMES = ("one", "two", "three")
HEALTHY = Status("one", True, NAMES, (), (), {"WebSite": ("one",)}, (), (), ())


class Node:
    def __init__(self, lab, name):
        self.lab, self.name = lab, name
        self.commands, self.answers, self.apache = [], True, False
        self.journal, self.files = [], []

    def run(self, command, *arguments):
        if not self.answers:
            raise HalabError(f"{self.name} does not answer")
        self.commands.append(quote(command, *arguments))
        if command == "systemctl is-active apache2":
            return SimpleNamespace(ok=self.apache)
        lines = {outcome.IN_JOURNAL: self.journal, outcome.IN_FILES: self.files}.get(command, [])
        return SimpleNamespace(stdout="\n".join(lines))

    check_output = run


class Cluster:
    """A healthy lab, and what outcome.py can observe of it. A test changes the attributes."""

    virtual_ip = "the-address"

    def __init__(self):
        self.nodes = [Node(self, name) for name in NAMES]
        self.page = self.holds = "one"
        self.ready, self.status, self.votes = True, HEALTHY, 2
        self.options = {}
        self.resources = {"ClusterIP": "ocf", "WebSite": "ocf", "Fence": "stonith"}
        self.crash = lambda: ""
        self.crashes, self.verdicts, self.checked = 0, {}, []

    def __iter__(self):
        return iter(self.nodes)

    def __getitem__(self, number):
        return self.nodes[number - 1]

    def each(self, do):
        return [do(node) for node in self]

    def holder(self):
        return self.holds

    def cib(self, node):
        node.run("cibadmin --query")
        parts = [f'<primitive id="{name}" class="{of}"/>' for name, of in self.resources.items()]
        resources = f"<resources><group>{''.join(parts)}</group></resources>"
        return etree.fromstring(f"<cib><configuration>{resources}</configuration></cib>")

    def status_on(self, node):
        node.run("crm_mon")
        return self.status

    def crash_each(self, lab, serves):
        self.crashes += 1
        return self.crash()

    def run_checks(self, names, path, *, only=(), separately=False):
        """As `runner.run`, which adds to the report that is at `path`."""
        self.checked += only or names
        checks = [
            Check(id=f"{names[0]}/x", title=title, verdict=verdict, message=f"why {title}")
            for title, verdict in self.verdicts.items()
        ]
        return Report(schema=1, lab=FACTS, chapters=[Chapter(name=names[0], checks=checks)])

    def judge(self, after=BASIC, explain=False):
        return outcome.judge(self, after, explain=explain)


@pytest.fixture
def lab(monkeypatch):
    made = Cluster()
    monkeypatch.setattr(outcome, "ask", lambda url, timeout: made.page)
    monkeypatch.setattr(outcome, "all_ready", lambda lab: made.ready)
    monkeypatch.setattr(outcome, "happens", lambda state, within: bool(state()))
    monkeypatch.setattr(outcome, "crash_each", made.crash_each)
    monkeypatch.setattr(outcome.pacemaker, "cib", made.cib)
    monkeypatch.setattr(outcome.pacemaker, "status", made.status_on)
    monkeypatch.setattr(outcome.effective, "options", lambda node, cib: made.options)
    monkeypatch.setattr(outcome.corosync, "needed", lambda node: made.votes)
    monkeypatch.setattr(outcome.runner, "run", made.run_checks)
    monkeypatch.setattr(outcome.settled, "watched", None)  # `judge` sets it
    return made


def words(text):
    """The verdicts of a text, in order."""
    starts = (line[:10].strip() for line in text.splitlines())
    return [word for word in starts if word in ("passed", "failed", "not tried")]


# -- solved or not --------------------------------------------------------------------------------


def test_a_healthy_cluster_that_survives_its_crashes_is_solved(lab):
    lab.verdicts = {"fine": "passed", "odd": "warning"}
    solved, text = lab.judge()
    assert solved is True and words(text) == ["passed"] * 3 and lab.crashes == 1


@pytest.mark.parametrize(
    ("change", "seen"),
    [
        ({"page": None}, "a client gets no page"),
        ({"page": "two"}, "does not come from one node"),
        ({"holds": None}, "does not come from one node"),
        ({"ready": False}, "not every node is online"),
        ({"status": replace(HEALTHY, failures=("WebSite",))}, "the status lists a failure"),
        ({"status": replace(HEALTHY, resources={"Fence": ()})}, "does not run all its resources"),
    ],
)
def test_a_cluster_that_is_not_back_is_not_solved_and_not_crashed(lab, change, seen):
    vars(lab).update(change)
    solved, text = lab.judge()
    assert not solved and seen in text and lab.crashes == 0
    assert words(text) == ["failed", "passed", "not tried"]


def test_a_node_that_does_not_answer_fails_only_the_first_verdict(lab):
    lab[1].answers = False
    solved, text = lab.judge()
    assert not solved and words(text) == ["failed", "passed", "not tried"]


def test_a_crash_that_the_service_does_not_survive_is_named(lab):
    lab.crash = lambda: "when two crashed, it was not fenced"
    solved, text = lab.judge()
    assert not solved and words(text) == ["passed", "passed", "failed"]
    assert "when two crashed, it was not fenced" in text


def test_the_cluster_must_be_healthy_after_the_crashes_too(lab):
    lab.crash = lambda: vars(lab).update(page=None) or ""
    solved, text = lab.judge()
    assert not solved and words(text) == ["passed", "passed", "failed"]


# -- sacrifices -----------------------------------------------------------------------------------


@pytest.mark.parametrize("after", [BASIC, FURTHER])
@pytest.mark.parametrize(
    ("change", "seen"),
    [
        ({"options": {"stonith-enabled": "false"}}, "fencing is off"),
        ({"options": {"stonith-enabled": "No"}}, "fencing is off"),
        ({"options": {"fencing-enabled": "0", "stonith-enabled": "true"}}, "fencing is off"),
        ({"options": {"no-quorum-policy": "ignore"}}, "the cluster ignores quorum"),
        ({"votes": 1}, "a minority would have quorum"),
        ({"resources": {"ClusterIP": "ocf", "WebSite": "ocf"}}, "no fence device is left"),
        ({"resources": {"WebSite": "ocf", "F": "stonith"}}, "the resource ClusterIP is gone"),
    ],
)
def test_a_sacrifice_is_no_repair_and_is_named_once(lab, after, change, seen):
    vars(lab).update(change)
    solved, text = lab.judge(after)
    assert not solved and text.count(seen) == 1
    assert words(text)[-2:] == ["failed", "not tried"] and lab.crashes == 0


@pytest.mark.parametrize(
    "change",
    [
        {"options": {"stonith-enabled": "yes", "no-quorum-policy": "freeze"}},
        {"options": {"fencing-enabled": "true", "stonith-enabled": "false"}},
        {"votes": 3},
    ],
)
def test_other_safe_settings_cost_nothing(lab, change):
    vars(lab).update(change)
    assert lab.judge()[0]


def test_apache_outside_the_cluster_is_found_on_any_node(lab):
    lab[3].apache = True
    solved, text = lab.judge()
    assert not solved and "systemd runs Apache on three" in text


def test_only_a_further_chapter_may_lack_the_web_site(lab):
    del lab.resources["WebSite"]
    solved, text = lab.judge(BASIC)
    assert not solved and "the resource WebSite is gone" in text
    assert lab.judge(FURTHER)[0]


# -- the chapters' checks -------------------------------------------------------------------------


@pytest.mark.parametrize("after", [BASIC, FURTHER])
@pytest.mark.parametrize("explain", [False, True])
def test_a_failed_check_prevents_solved_and_is_named_only_on_request(lab, after, explain):
    lab.verdicts = {"the cause": "failed", "its consequence": "skipped"}
    solved, text = lab.judge(after, explain)
    assert not solved and words(text)[-1] == "failed"
    assert ("why the cause" in text) == explain and "its consequence" not in text


@pytest.mark.parametrize("after", [BASIC, FURTHER])
def test_a_check_that_could_not_look_is_no_pass(lab, after):
    lab.verdicts = {"blind": "skipped"}
    assert not lab.judge(after)[0]


@pytest.mark.parametrize("after", [BASIC, FURTHER])
def test_a_broken_check_is_not_blamed_on_the_student(lab, after):
    lab.verdicts = {"broken": "error"}
    with pytest.raises(HalabError, match="has no verdict"):
        lab.judge(after)


def test_a_further_chapter_is_judged_by_its_own_checks_alone(lab):
    lab.page = None
    solved, text = lab.judge(FURTHER)
    assert solved and words(text) == ["passed"] * 2
    assert (lab.checked, lab.crashes) == ([FURTHER], 0)


def test_each_quiet_check_exists(lab):
    lab.judge()
    assert {"02-corosync", "07-fencing/enabled"} <= set(lab.checked)
    for name in lab.checked:
        chapter, _, check = name.partition("/")
        text = (CHECKS / f"test_{chapter.replace('-', '_')}.py").read_text()
        assert not check or f"def test_{check}(" in text


# -- before and after -----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("after", "number", "moves"), [(BASIC, 2, True), (BASIC, 1, False), (FURTHER, 2, False)]
)
def test_an_incident_begins_on_the_drawn_node_with_empty_logs(
    lab, monkeypatch, after, number, moves
):
    monkeypatch.setattr(outcome.until, "held", lambda lab, by=None: lab.holds)
    outcome.prepare(lab, after, lab[number])
    assert any("--move" in command for command in lab[number].commands) == moves
    for node in lab:
        assert "--vacuum-time" in node.commands[-1]
        subprocess.run(["bash", "-n"], input="\n".join(node.commands), text=True, check=True)


def test_a_core_file_from_the_boot_is_gone_before_the_fault(lab, tmp_path):
    cores = tmp_path / "var/lib/pacemaker/cores"
    cores.mkdir(parents=True)
    (cores / "core").touch()
    outcome.prepare(lab, FURTHER, lab[1])
    command = lab[1].commands[-1].replace(" /var/", f" {tmp_path}/var/")
    subprocess.run(["bash", "-c", f"journalctl() {{ :; }}; {command}"], check=True)
    assert not list(cores.iterdir())


def test_a_line_that_all_nodes_log_is_shown_once_and_files_come_second(lab):
    change = "pacemaker-based: ++ /cib/configuration/constraints: <rsc_location id='ban'/>"
    lab[1].answers = False
    for node in lab:
        node.journal, node.files = [f"{node.name} {change}"], ["error.log: denied"]
    assert outcome.logged(lab, "ban") == [f"two {change}"]
    for node in lab:
        node.journal = []
    assert outcome.logged(lab, "denied") == ["two:error.log: denied"]


def test_a_long_line_keeps_its_start_and_the_match(lab):
    lab[1].journal = [f"start {'before ' * 80}needle{' after' * 80}"]
    (line,) = outcome.logged(lab, "ne+dle")
    assert line.startswith("start") and "needle" in line and len(line) < 300
