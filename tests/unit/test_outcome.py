"""When an incident counts as solved (outcome.py), on a cluster that the test describes."""

import subprocess
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest
from lxml import etree

from halab.cluster.pacemaker import Status
from halab.core import manifests, progress_events
from halab.core.command import quote
from halab.core.errors import HalabError, LabError
from halab.core.paths import CHECKS
from halab.core.timeouts import CHECK_WAITS, WAITS, seconds
from halab.grading.report import Chapter, Check, Report
from halabctl.checker import runner
from tests import listing
from tests.unit.halabctl.classroom.facts import FACTS

outcome = manifests.import_course_module(CHECKS / "incidents/outcome.py")
BASIC, FURTHER = "07-fencing", "12-database"
NAMES = ("one", "two", "three")
HEALTHY = Status("one", True, NAMES, (), (), {"WebSite": ("one",)}, (), (), ())
LATE = "WebSite_monitor_5000 on one: Error occurred"
REFUSED = "WebSite_start_0 on two: Not installed"


class Node:
    def __init__(self, lab, name):
        self.lab, self.name = lab, name
        self.commands, self.answers, self.apache = [], True, False
        self.journal, self.files, self.changed = [], [], "100.0"

    def run(self, command, *arguments):
        if not self.answers:
            raise HalabError(f"{self.name} does not answer")
        self.commands.append(quote(command, *arguments))
        if self.commands[-1] == "systemctl is-active apache2":
            return SimpleNamespace(ok=self.apache)
        if command == outcome.LAST_CHANGE:
            return SimpleNamespace(stdout=self.changed)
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
        self.messages, self.looks, self.waits = {}, [], []
        self.load, self.at_work = 0.5, False
        self.wrong_setup = self.wrong_recovery = False

    def __iter__(self):
        return iter(self.nodes)

    def __getitem__(self, number):
        return self.nodes[number - 1]

    def each(self, do):
        return {node.name: do(node) for node in self}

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

    def digest(self, node):
        node.run("cibadmin --query")
        return repr(self.options)

    def happens(self, state, within, patience=None):
        self.waits.append((within, patience))
        return bool(state())

    def run_checks(self, names, path, *, only=(), separately=False, _first_failure=False):
        """As `runner.run`. The first chapter has the checks in `verdicts`.

        A list has the verdicts of one run after the other; its last one stays.
        """
        self.checked += only or names
        checks = []
        for title, verdict in self.verdicts.items():
            name = f"{names[0]}/{title}"
            if only and name not in only:
                continue
            if isinstance(verdict, list):
                verdict = verdict.pop(0) if len(verdict) > 1 else verdict[0]
            self.looks.append((title, seconds(CHECK_WAITS)))
            message = self.messages.get(title, f"why {title}")
            checks.append(Check(id=name, title=title, verdict=verdict, message=message))
        return Report(schema=1, lab=FACTS, chapters=[Chapter(name=names[0], checks=checks)])

    def judge(self, after=BASIC, untouched=False):
        solved, criteria, self.details = outcome.judge(self, after, untouched=untouched)
        return solved, "\n".join(map(str, criteria))


@pytest.fixture
def lab(monkeypatch):
    made = Cluster()
    monkeypatch.setattr(outcome, "ask", lambda url, timeout: made.page)
    monkeypatch.setattr(outcome, "is_all_ready", lambda lab: made.ready)
    monkeypatch.setattr(outcome, "wait_for", made.happens)
    monkeypatch.setattr("os.getloadavg", lambda: (made.load, 0, 0))
    monkeypatch.setattr("os.sched_getaffinity", lambda pid: {0, 1})
    monkeypatch.setattr(outcome.settled, "read_views", lambda lab: None if made.at_work else {})
    monkeypatch.setattr(outcome.pacemaker, "read_digest", made.digest)
    monkeypatch.setattr(outcome, "crash_each", made.crash_each)
    monkeypatch.setattr(outcome.pacemaker, "cib", made.cib)
    monkeypatch.setattr(outcome.pacemaker, "status", made.status_on)
    monkeypatch.setattr(outcome.effective, "options", lambda node, cib: made.options)
    monkeypatch.setattr(outcome.corosync, "read_quorum_votes", lambda node: made.votes)
    monkeypatch.setattr(outcome.runner, "run", made.run_checks)
    monkeypatch.setattr(
        outcome.lasting_mistakes, "has_setup_mistake", lambda lab, way: made.wrong_setup
    )
    monkeypatch.setattr(
        outcome.lasting_mistakes, "has_recovery_mistake", lambda lab, way: made.wrong_recovery
    )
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
    assert not solved and words(text) == ["failed", "passed", "failed"]


@pytest.mark.parametrize("missing", ["", "two did not take over"])
def test_a_cluster_whose_monitor_fails_during_the_crashes_is_not_called_healthy(lab, missing):
    lab.crash = lambda: vars(lab).update(status=replace(HEALTHY, failures=(LATE,))) or missing
    text = lab.judge()[1]
    assert words(text) == ["failed", "passed", "failed"] and text.count("lists a failure") == 1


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
    assert not solved and "systemd runs apache2 on three" in text


def test_only_a_further_chapter_may_lack_the_web_site(lab):
    del lab.resources["WebSite"]
    solved, text = lab.judge(BASIC)
    assert not solved and "the resource WebSite is gone" in text
    assert lab.judge(FURTHER)[0]


# -- the chapters' checks -------------------------------------------------------------------------


@pytest.mark.parametrize("after", [BASIC, FURTHER])
def test_a_failed_check_prevents_solved_and_is_named_only_in_the_details(lab, after):
    lab.verdicts = {"the cause": "failed", "its consequence": "skipped", "broken": "error"}
    solved, text = lab.judge(after)
    assert not solved and words(text)[-1] == "failed" and "why" not in text
    assert lab.details == "the cause\n  why the cause"


@pytest.mark.parametrize(("failed", "solved"), [("backup", True), ("alerts", False)])
def test_a_repair_may_make_the_backup_older_than_the_configuration(lab, failed, solved):
    lab.resources |= dict.fromkeys(manifests.read_all()["10-operations"].resources, "ocf")
    lab.verdicts = {"healthy": "passed", failed: "failed"}
    assert lab.judge("10-operations")[0] is solved


def test_ignored_checks_come_last_so_that_they_end_no_run_early():
    for name, record in manifests.read_all().items():
        ignored = [f"test_{word}" for word in record.incident.ignored]
        checks = [word for word in vars(listing.modules()[name]) if word.startswith("test_")]
        assert set(checks[len(checks) - len(ignored) :]) == set(ignored)


@pytest.mark.parametrize("after", [BASIC, FURTHER])
@pytest.mark.parametrize("verdict", ["skipped", "error"])
def test_a_check_that_could_not_look_is_no_pass_and_blames_nobody(lab, after, verdict):
    lab.verdicts = {"blind": verdict}
    with pytest.raises(LabError, match="blind has no verdict: why blind"):
        lab.judge(after)


@pytest.mark.parametrize("first", ["failed", "skipped", "error"])
def test_a_check_that_was_short_of_time_runs_again_with_full_waits(lab, first):
    lab.verdicts = {"fine": "passed", "slow": [first, "passed"]}
    assert lab.judge()[0]
    assert lab.looks == [("fine", CHECK_WAITS), ("slow", CHECK_WAITS), ("slow", 1)]
    assert seconds(1) == 1


def test_a_check_that_needed_a_slow_one_still_finds_the_cause(lab):
    lab.verdicts = {"slow": ["failed", "passed"], "the cause": ["skipped", "failed"]}
    assert not lab.judge()[0] and lab.details == "the cause\n  why the cause"


@pytest.mark.parametrize(("load", "solved"), [(1, False), (6, False), (6.1, True)])
def test_a_failed_drill_is_repeated_only_under_load_and_with_the_same_limits(lab, load, solved):
    lab.verdicts, lab.load = {"drill": ["failed", "passed"]}, load
    assert lab.judge(FURTHER)[0] is solved
    assert {scale for _, scale in lab.looks} == {CHECK_WAITS}


def test_no_finding_is_told_twice(lab):
    lab.verdicts = {"address": "failed", "Apache": "failed", "other": "failed"}
    lab.messages = {"address": "a ban", "Apache": "a ban"}
    assert outcome.explain(BASIC) == "address\n  a ban\nother\n  why other"
    shared = [
        Check(id=f"{name}/ready", title="ready", verdict="failed", message=name) for name in "ab"
    ]
    assert outcome._describe_checks(shared) == "ready\n  a"


def test_a_crash_that_failed_keeps_its_details(lab):
    lab.crash, lab.verdicts = lambda: "two was not fenced", {"the map": "failed"}
    assert not lab.judge()[0] and "why the map" in lab.details


def test_the_verdict_on_a_crash_stands_if_the_checks_break(lab, monkeypatch):
    def broken(*words, **options):
        raise LabError("the checks did not run to the end")

    lab.crash = lambda: "two was not fenced"
    monkeypatch.setattr(outcome.runner, "run", broken)
    assert "two was not fenced" in lab.judge()[1] and lab.details is None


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
        text = runner.find_module(chapter).read_text()
        assert not check or f"def test_{check}(" in text


# -- time and load --------------------------------------------------------------------------------


def test_a_service_that_is_down_gets_its_verdict_without_any_check(lab):
    lab.page = None
    assert not lab.judge(untouched=True)[0]
    assert (lab.waits, lab.checked, lab.details) == ([("http", 0)], [], None)


def test_a_repair_has_more_time_to_work(lab):
    lab.page = None
    lab.judge()
    ((within, patience),) = lab.waits
    assert WAITS[within] > WAITS["http"] and patience > 0


def test_a_hidden_fault_that_nobody_touched_is_found_without_a_crash(lab):
    lab.verdicts = {"the cause": "failed"}
    solved, text = lab.judge(untouched=True)
    assert not solved and words(text) == ["passed", "passed", "failed"] and "took over" not in text
    assert lab.crashes == 0 and "why the cause" in lab.details


@pytest.mark.parametrize("load", [1, 20])
@pytest.mark.parametrize(("page", "first"), [("one", "passed"), (None, "failed")])
def test_a_wrong_setup_fails_at_once_under_any_load(lab, load, page, first):
    lab.wrong_setup, lab.page, lab.load, lab.at_work = True, page, load, True
    solved, text = lab.judge()
    assert not solved and words(text) == [first, "passed", "failed"]
    assert (lab.waits, lab.crashes, lab.checked, lab.details) == ([], 0, [], None)


def test_the_recovery_is_judged_once_the_cluster_is_healthy_and_before_any_crash(lab):
    lab.wrong_recovery, lab.page = True, None
    assert words(lab.judge()[1]) == ["failed", "passed", "not tried"]
    lab.page = "one"
    assert words(lab.judge()[1]) == ["passed", "passed", "failed"] and lab.crashes == 0


def test_a_sacrifice_fails_at_once_under_any_load_and_gets_no_advice(lab):
    lab.votes, lab.ready, lab.at_work, lab.load = 1, False, True, 20
    assert words(lab.judge()[1]) == ["failed", "failed", "not tried"]
    assert (lab.waits, lab.details) == ([], "")


@pytest.mark.parametrize("in_a_crash", [False, True])
@pytest.mark.parametrize("failure", [LATE, REFUSED])
def test_only_a_failure_that_load_cannot_cause_outranks_the_load(lab, in_a_crash, failure):
    def fail():
        lab.status = replace(HEALTHY, failures=(failure,))
        return "two did not take over"

    lab.at_work, lab.load, lab.crash = True, 20, fail
    if not in_a_crash:
        fail()
    with pytest.raises(LabError, match="overloaded") if failure == LATE else nullcontext():
        assert words(lab.judge()[1])[0] == "failed"


def test_a_repair_that_changed_no_file_is_tested_in_full(lab):
    assert lab.judge(untouched=True)[0] and lab.crashes == 1


def test_a_crash_that_fails_on_an_overloaded_machine_blames_nobody(lab):
    lab.crash, lab.load = lambda: "two did not return", 20
    with pytest.raises(LabError, match="overloaded: two did not return"):
        lab.judge()


def test_a_cluster_that_is_still_at_work_on_an_overloaded_machine_has_no_verdict(lab):
    lab.ready, lab.at_work, lab.load = False, True, 20
    with pytest.raises(LabError, match="overloaded"):
        lab.judge()


@pytest.mark.parametrize(("load", "at_work"), [(20, False), (1, True)])
def test_load_excuses_no_cluster_that_has_settled_and_nothing_else_does(lab, load, at_work):
    lab.page, lab.at_work, lab.load = None, at_work, load
    assert words(lab.judge()[1])[0] == "failed"


@pytest.mark.parametrize(
    "change",
    [
        lambda lab: vars(lab[3]).update(changed="200.0"),
        lambda lab: vars(lab[2]).update(answers=False),
        lambda lab: lab.options.update(x="y"),
    ],
)
def test_the_setup_changes_with_a_file_a_node_or_the_configuration(lab, change):
    before = outcome.digest_setup(lab)
    assert outcome.digest_setup(lab) == before
    change(lab)
    assert outcome.digest_setup(lab) != before


def test_a_cleanup_changes_the_state_but_not_the_setup(lab):
    before = outcome.digest_setup(lab), outcome.describe_state(lab, BASIC)
    lab.status = replace(HEALTHY, failures=("WebSite",))
    assert (
        outcome.digest_setup(lab) == before[0] and outcome.describe_state(lab, BASIC) != before[1]
    )


# -- the records of the chapters ------------------------------------------------------------------


def own_chapter(folder, monkeypatch, record):
    (folder / "50-mail.ipynb").touch()
    (folder / "50-mail.toml").write_text(record)
    monkeypatch.setattr(manifests, "list_teacher_folders", lambda: [folder])
    return "50-mail"


def test_a_teachers_record_says_what_must_hold(lab, tmp_path, monkeypatch):
    record = """after = "07-fencing"
        rebuilds = true
        resources = ["Mail"]
        incident = { resources = [], units = [] }"""
    chapter = own_chapter(tmp_path, monkeypatch, record)
    lab.resources, lab[1].apache = {"Fence": "stonith"}, True
    assert "seen: the resource Mail is gone\n" in lab.judge(chapter)[1]
    lab.resources["Mail"] = "ocf"
    assert lab.judge(chapter)[0]
    lab.options = {"stonith-enabled": "false"}
    assert "fencing is off" in lab.judge(chapter)[1]


def test_an_early_chapter_is_not_asked_for_the_results_of_later_ones(lab):
    lab.resources, lab.options = {"ClusterIP": "ocf"}, {"stonith-enabled": "false"}
    assert lab.judge("04-virtual-ip")[0]
    assert (lab.checked, lab.crashes) == (["04-virtual-ip"], 0)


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
    assert "stonith_admin --cleanup --history '*'" in lab[number].commands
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
    assert outcome.find_log_lines(lab, "ban") == [f"two {change}"]
    for node in lab:
        node.journal = []
    assert outcome.find_log_lines(lab, "denied") == ["two:error.log: denied"]


@pytest.mark.parametrize(
    "line",
    [
        "fence_a: passwd=s3cr3t",
        "+ nvpair[@id='fence_a-instance_attributes-snmp_priv']:  @value=s3cr3t",
        '++ <nvpair id="fence_a-instance_attributes-0-priv" name="priv" value="s3cr3t"/>',
    ],
)
def test_a_debriefing_quotes_no_secret(lab, line):
    lab[1].journal = [line]
    (shown,) = outcome.find_log_lines(lab, "fence_a")
    assert "fence_a" in shown and "s3cr3t" not in shown


def test_a_long_word_is_not_cut_out_if_it_matches(lab):
    lab[1].journal = [f"start {'/path' * 80}/statusurl: @value=x"]
    assert outcome.find_log_lines(lab, "statusurl.*value") == lab[1].journal


def test_a_long_line_keeps_its_start_and_the_match(lab):
    lab[1].journal = [f"start {'before ' * 80}needle{' after' * 80}"]
    (line,) = outcome.find_log_lines(lab, "ne+dle")
    assert line.startswith("start") and "needle" in line and len(line) < 300
    assert set(line.split()) == {"start", "before", "needle", "after", "…"}


def test_the_quiet_checks_are_counted_but_not_named(monkeypatch):
    def run(names, only=()):
        progress_events.publish(progress_events.Step("verdict", "failed: the cause", of_check=True))
        return []

    monkeypatch.setattr(outcome, "_run_checks", run)
    heard = []
    with progress_events.listening(heard.append):
        outcome._run_quiet_checks(BASIC)
    *counts, last = [step.text for step in heard if step.kind == "now"]
    assert sorted(counts) == ["running the checks: 1 done", "running the checks: 2 done"]
    assert last == "working"
