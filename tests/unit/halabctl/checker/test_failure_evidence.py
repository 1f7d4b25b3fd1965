"""The evidence of a red verdict, from what real nodes have answered."""

import json
import re
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from halab.grading import traffic
from halab.grading.verdict_parts import Parts
from halab.lab.lab import Lab
from halabctl.checker.failure_evidence import daemon_errors, gather, on_node, opening
from halabctl.checker.failure_evidence.services import SERVICES, Service
from halabctl.checker.failure_evidence.survey import File, NodeAnswer, Survey, parse_unit
from tests import listing

CAPTURED = Path(__file__).parents[2] / "captured" / "trixie"


@pytest.fixture
def shown(settings, monkeypatch):
    """The evidence of a captured case, after `change(node, survey)` for each node."""
    lab = Lab(settings)

    def show(case, change=lambda *_: None, right=(), sentence=""):
        answers = json.loads((CAPTURED / "surveys.json").read_text())[case]
        surveys = {node: NodeAnswer(**answers[node.name]).as_survey() for node in lab}
        for node, survey in surveys.items():
            survey.is_from_console = "console" in answers[node.name]["said"]
            change(node, survey)
        monkeypatch.setattr(gather, "_survey_lab", lambda *_: (surveys, {}))
        parts = Parts(right=right, sentence=sentence)
        return "\n".join(map(str, gather.gather_evidence(lab, list(SERVICES), parts)))

    return show


def with_file(text):
    def change(node, survey):
        survey.files["/etc/a"] = File(service="keepalived", text=text(node))

    return change


@pytest.mark.parametrize(
    ("case", "words"),
    [
        ("adress", "missing required variable: address"),
        ("adress", "+ adress 192.168.100.12"),
        ("root", "- DocumentRoot /var/www/html\n  | + DocumentRoot /srv"),
        ("root", "client denied by server configuration: /srv/"),
        ("start", "testregex=My.Test.Site"),
        ("start", "times out in 181 s. To shorten that after your repair, run `kill 2840`"),
        ("cipher", "On pacemaker01 and pacemaker02, the running corosync differs"),
    ],
)
def test_the_cause_is_shown(shown, case, words):
    assert words in shown(case)


def test_what_differs_by_design_is_left_out(shown):
    own = with_file(lambda n: f"# {n.number}\npriority {n.number}\na {n.name} {n.address}\n")
    assert shown("healthy", own) == ""


def test_the_node_that_works_is_the_model_even_in_a_minority(shown):
    text = shown("healthy", with_file(lambda n: "bad" if n.number > 1 else "good"), ["pacemaker01"])
    assert "- good\n  | + bad" in text


def test_a_file_that_the_verdict_names_hides_only_the_other_differences(shown):
    change = with_file(lambda n: "bad" if n.number > 1 else "good")
    text = shown("root", change, sentence="The mistake is in /etc/a.")
    assert "good" in text and "client denied" in text and "+ DocumentRoot" not in text
    assert "+ DocumentRoot" in shown("root", change, sentence="/etc/hosts may be wrong.")


def test_what_corosync_logs_at_each_start_is_no_complaint(shown):
    def started(_, survey):
        survey.units["corosync"] = parse_unit(
            f"active\n{survey.now:.1f} corosync[7]: [MAIN  ] Can't open cgroups tasks file for "
            f"writing\n{survey.now:.1f} corosync[7]: [WD    ] resource load_15min missing a "
            "recovery key."
        )

    assert shown("healthy", started) == ""


def test_an_error_of_an_earlier_attempt_is_left_out(shown):
    def edited(_, survey):
        for file in survey.files.values():
            file.changed = survey.now

    assert "client denied" not in shown("root", edited)


@pytest.mark.parametrize("zone", [0, 3600, -12600])
def test_pacemakers_errors_count_from_the_last_change_of_the_configuration(shown, zone):
    def changed(_, survey):
        survey.status_xml = (CAPTURED / "crm_mon-promoted.xml").read_text()
        for tag, at in (("update", survey.now), ("change", survey.now - 5)):
            local = time.asctime(time.gmtime(at + zone))
            text = re.sub(rf'(?<=<last_{tag} time=")[^"]*', local, survey.status_xml)
            survey.status_xml = text
        survey.units["pacemaker"] = parse_unit(
            f"active\n{survey.now - 8:.1f} pacemaker-schedulerd[7]: error: before\n"
            f"{survey.now - 4.9:.1f} pacemaker-schedulerd[7]: error: after"
        )

    assert "error: after" in (text := shown("healthy", changed))
    assert "error: before" not in text


def test_nobody_is_told_to_kill_a_stop(shown):
    def stops(_, survey):
        for one in survey.operations:
            one.task = "stop"

    assert "the stop of WebSite" in (text := shown("start", stops))
    assert "kill" not in text


@pytest.mark.parametrize(
    "line",
    ["key: %s", "auth_pass %s", "stats auth a:%s", 'shared-secret "%s";', "a = 'password=%s'"],
)
def test_a_secret_that_differs_is_not_shown(shown, line):
    text = shown("healthy", with_file(lambda node: line % f"s3cr3t{node.number}"))
    assert "/etc/a" in text
    assert "s3cr3t" not in text


def test_a_key_does_not_leave_its_node(tmp_path):
    (tmp_path / "a").write_text("s3cr3t")
    (file,) = on_node.describe_files("a", Service(keys=f"{tmp_path}/a")._asdict()).values()
    assert "s3cr3t" not in str(file)


@pytest.mark.parametrize("marks", ["lonely\n.", ""])
def test_a_diagnosis_gets_no_evidence_even_if_it_is_only_possible(shown, marks):
    assert shown("root", lambda _, survey: vars(survey).update(diagnosis_marks=marks)) == ""


def test_an_incident_gets_no_evidence(shown, monkeypatch):
    monkeypatch.setattr(gather.incident_record, "find_open_attempt", lambda _: True)
    assert shown("root") == ""


def test_the_exam_names_no_service_and_the_others_only_known_ones():
    named = {name: getattr(one, "LOOK_AT", "") for name, one in listing.modules().items()}
    assert named["08-incidents"] == named["09-exam"] == ""
    assert set(" ".join(named.values()).split()) == set(SERVICES)


def test_a_defect_costs_only_the_rest_of_the_evidence(shown, monkeypatch):
    monkeypatch.setattr(gather.differences, "compare_nodes", None)
    assert "last words" in shown("adress")


def test_a_stateful_firewall_stops_the_fence_device_but_not_corosync(settings):
    rules = {"pacemaker02": (CAPTURED / "firewall-nft.txt").read_text().replace("540", "440")}
    (one,) = traffic.find_blockages(Lab(settings), rules, traffic.COROSYNC + traffic.FENCING)
    assert "of pacemaker02 drops packets to TCP port 1229" in str(one)


def test_the_filter_of_one_node_explains_why_the_device_answers_no_other(settings, monkeypatch):
    lab, rules = Lab(settings), (CAPTURED / "firewall-nft.txt").read_text()
    monkeypatch.setattr(traffic, "_read_rules", lambda node: rules if node.number == 3 else "")
    monkeypatch.setattr(type(lab.host), "run", lambda *_: SimpleNamespace(stdout=""))
    monkeypatch.setattr(traffic.planted_faults, "has_unsolved_fault", lambda _: False)
    assert "filter of pacemaker03" in traffic.explain_filter(lab[1], traffic.FENCING, "").sentence
    assert traffic.explain_filter(lab[1], traffic.WEB, "") is None


@pytest.mark.parametrize(
    ("incident", "marks", "named"),
    [
        (None, "forgotten\n.", True),
        (True, ".", False),
        (None, "green\n.", False),
        (None, "", False),
    ],
)
def test_no_rule_is_named_while_the_student_searches(settings, monkeypatch, incident, marks, named):
    lab, rules = Lab(settings), (CAPTURED / "firewall-nft.txt").read_text()
    monkeypatch.setattr(traffic, "_read_rules", lambda _: rules)
    monkeypatch.setattr(type(lab.host), "run", lambda *_: SimpleNamespace(stdout=""))
    monkeypatch.setattr(type(lab[1]), "run", lambda *_: SimpleNamespace(stdout=marks))
    monkeypatch.setattr(gather.incident_record, "find_open_attempt", lambda _: incident)
    found = traffic.explain_filter(lab[1], traffic.FENCING, "No answer")
    assert ("filter" in found.sentence) == bool(found.hint) == named


OLDER = "Received config version (2) is different than my config version (1)! Exiting"


@pytest.fixture
def opened(settings, monkeypatch):
    """A verdict after corosync has ended on the third node, with an error of the priority `err`."""

    def verdict(sentence, advice="", error=OLDER, before="", cause=""):
        lab, line = Lab(settings), f"9.0 corosync[7]:   [CMAP  ] {error}"
        journal = f"failed\n{before}8.5 corosync[7]: cannot pin\n{line}\n! {line}"
        surveys = {node: Survey(diagnosis_marks=".") for node in lab}
        surveys[lab[3]].units["corosync"] = parse_unit(journal)
        monkeypatch.setattr(gather, "_survey_lab", lambda *_: (surveys, {}))
        parts = Parts(sentence=sentence, hint="start it", cause=cause)
        return opening.put_cause_first(
            parts, advice, gather.gather_evidence(lab, ["corosync"], parts)
        )

    return verdict


@pytest.mark.parametrize(("advice", "cause"), [("", ""), ("start it", "unknown")])
def test_a_daemons_error_replaces_general_advice(opened, advice, cause):
    parts = opened("On pacemaker03, corosync is failed.", advice, cause=cause)
    assert parts.sentence == f"On pacemaker03, corosync has ended with an error: `{OLDER}`."
    assert "start it" not in parts.hint


@pytest.mark.parametrize(
    ("sentence", "more"),
    [
        ("On pacemaker03, corosync has no key.", {"advice": "copy the key"}),
        ("No node has /etc/corosync/authkey.", {"advice": "make a key"}),
        ("corosync is off.", {"before": "8.0 systemd[1]: Stopping corosync.service\n"}),
    ],
)
def test_a_tested_cause_and_a_stop_keep_their_verdict(opened, sentence, more):
    assert opened(sentence, **more) == Parts(sentence=sentence, hint="start it")


@pytest.mark.parametrize("advice", ["", "compare the votes"])
@pytest.mark.parametrize(
    "sentence", ["On pacemaker01, corosync misses the vote of pacemaker03.", "The site is down."]
)
def test_a_dead_daemon_opens_a_verdict_about_something_else(opened, sentence, advice):
    first = f"On pacemaker03, corosync has ended with an error: `{OLDER}`."
    assert opened(sentence, advice).sentence == f"{first} {sentence}"


def test_the_opening_error_has_no_secret(opened):
    sentence = opened("corosync is failed.", error="bad line: password = s3 cr3t").sentence
    assert "bad line" in sentence and "cr3t" not in sentence


def test_a_retired_node_is_not_compared_although_it_is_the_quorum_device(shown):
    def retired(node, survey):
        with_file(lambda one: "old" if one.number == 2 else "new")(node, survey)
        lines = [line for line in survey.cmap.split("\n") if "pacemaker02" not in line]
        lines.append("quorum.device.net.host (str) = pacemaker02")
        survey.cmap = "" if node.number == 2 else "\n".join(lines)

    assert "/etc/a" not in shown("healthy", retired)


def test_an_agents_relayed_line_opens_no_verdict_with_its_secret(monkeypatch):
    monkeypatch.setattr(
        daemon_errors, "_list_agent_errors", lambda *_: ["password: hunter2 is invalid"]
    )
    monkeypatch.setattr(daemon_errors, "_describe_parameters", lambda *_: [])
    failed = {"op_key": "Db_start_0", "last-rc-change": "2027-01-04 12:00:00 +00:00"}
    assert "hunter2" not in daemon_errors._describe_failed_operation(failed, None).error


def test_an_agents_error_comes_without_the_daemon_that_relays_it():
    said = "9.0 pacemaker-controld[7]: notice: Web_start_0@a output [ curl: (7) Failed ]"
    survey = NodeAnswer(said={"unit pacemaker": f"active\n{said}"}).as_survey()
    assert daemon_errors._list_agent_errors(survey, "Web", 0, 10) == ["curl: (7) Failed"]


KILLED = (
    "failed\n1.0 systemd[1]: corosync.service: Main process exited, code=killed, status=9/KILL\n"
)
V2 = "1.1 systemd[1]: corosync.service: Failed with result 'oom-kill'."


@pytest.mark.parametrize(
    ("journal", "kills", "blamed"), [("", 2, True), (V2, 0, True), ("", 0, False)]
)
def test_a_kill_for_lack_of_memory_names_what_has_used_it(journal, kills, blamed):
    memory = "20480 crm_mon\n30720 crm_mon\n 2048 sshd\n  Used Mounted on\n409600 /dev/shm\n"
    said = {"unit corosync": KILLED + journal, "oom": f"oom_kill {kills}", "memory": memory}
    found = list(daemon_errors.find_dead_units("pacemaker02", NodeAnswer(said=said).as_survey()))
    assert isinstance(found[0], daemon_errors.Failure) == blamed
    if blamed:
        assert "ran out of memory" in found[0].event
        assert found[0].error == "files in /dev/shm: 400 MB, crm_mon: 50 MB, sshd: 2 MB"


def test_an_option_that_ends_pacemaker_is_removed_from_the_saved_cib():
    error = "Shutting down because stonith-watchdog-timeout (10s) is nonzero but SBD is not active"
    said = {
        "unit pacemaker": f"failed\n1.0 pacemaker-controld[7]: emerg: {error}",
        "saved options": '<nvpair id="a" name="stonith-watchdog-timeout" value="10s"/>',
    }
    (found,) = daemon_errors.find_dead_units("pacemaker01", NodeAnswer(said=said).as_survey())
    assert "crm_attribute --name stonith-watchdog-timeout --delete" in found.hint


@pytest.mark.parametrize(("ended", "blamed"), [(1.1, True), (60.0, False)])
def test_the_last_words_count_from_the_daemons_end_and_not_from_a_refused_start(ended, blamed):
    journal = (
        "failed\n1.0 corosync[7]: configuration error: two_node\n"
        f"{ended} systemd[1]: corosync.service: Main process exited, code=exited, status=20/n/a\n"
        "65.0 systemd[1]: corosync.service: Start request repeated too quickly.\n"
        "65.0 systemd[1]: corosync.service: Failed with result 'exit-code'."
    )
    (found,) = daemon_errors.find_dead_units(
        "pacemaker03", NodeAnswer(said={"unit corosync": journal}).as_survey()
    )
    assert ("two_node" in getattr(found, "error", "")) == blamed
