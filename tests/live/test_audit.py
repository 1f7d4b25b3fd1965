"""`halab audit` finds each mistake that is planted in a sound CIB, and no other, without a lab."""

import gzip
import json
import subprocess
import sys
from contextlib import closing
from dataclasses import replace

import pytest
from lxml import etree

from halab.audit import agents, crm_text, saved_cib, votes
from halab.audit.findings import KINDS
from halab.audit.judge import audit
from halab.cluster import scheduler
from halab.core.errors import UsageError
from halab.core.settings import load
from halabctl.checker.image_shell import ImageShell
from halabctl.root_side.images.root_file_system import Image
from tests.live.audit_cases import CASES, PAIR, SBD, SOUND, WEB, Case, device, unchanged


@pytest.fixture(scope="module")
def shell():
    image = Image(load())
    image.build()
    with closing(ImageShell(image.folder, *agents.PACKAGES, "crmsh")) as shell:
        yield shell


@pytest.mark.parametrize("name", CASES)
def test_it_finds_what_is_planted_and_shows_no_secret(shell, name):
    case = CASES[name]
    report = audit(shell, case.make_cib(shell))
    print(report)
    kinds = {True: set(), False: set()}
    for finding in report.findings:
        kinds[finding.is_fault].add(finding.kind)
    assert kinds == {True: set(case.faults.split()), False: set(case.remarks.split())}
    assert case.fatal is None or report.fatal_nodes == case.fatal.split()
    assert case.shows in repr(report)
    assert report.survives == (case.is_judged and not case.faults)
    assert report.survives == report.verdict.startswith("Every service runs")
    assert "hunter2" not in f"{report!r}{report._repr_html_()}{report.json}"


def test_each_kind_of_finding_has_a_case():
    planted = {kind for case in CASES.values() for kind in f"{case.faults} {case.remarks}".split()}
    assert planted == set(KINDS)


def test_a_quorum_device_ends_the_race_and_lets_a_watchdog_fence(shell):
    for text in (PAIR + WEB + device(), PAIR + WEB + SBD):
        report = audit(shell, Case(text).make_cib(shell), has_quorum_device=True)
        assert report.survives and "one for the quorum device" in repr(report)


@pytest.mark.parametrize(
    "quorum, fatal",
    [("two_node: 1", []), ("", ["ash", "elm"]), ("auto_tie_breaker: 1", ["ash"])],
)
def test_a_corosync_conf_replaces_the_assumed_votes(shell, quorum, fatal):
    nodes = "node {\nname: ash\nnodeid: 1\n}\nnode {\nname: elm\nnodeid: 2\n}"
    conf = f"quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\nnodelist {{\n{nodes}\n}}"
    cib = CASES["a random delay"].make_cib(shell)
    report = audit(shell, cib, corosync_options=votes.parse_conf(conf, "corosync.conf"))
    assert report.fatal_nodes == fatal and "We assumed one vote" not in repr(report)


def test_a_cluster_with_a_placement_strategy_comes_to_rest(shell):
    cib = replace(CASES["no capacity"], status=unchanged).make_cib(shell)
    assert len(scheduler.compute_graph(shell, cib)) and not scheduler.has_work(shell, cib)
    assert scheduler.has_work(shell, scheduler.copy_with_stopped(cib, "Web"))


def test_a_node_that_still_joins_is_not_in_standby(shell):
    cib = CASES["sound, with a status"].make_cib(shell)
    cib.find("status/node_state[@uname='oak']").set("join", "down")
    assert "standby" not in [finding.kind for finding in audit(shell, cib).findings]


@pytest.mark.parametrize(
    "right, wrong, message",
    [
        ('score="50"', 'score="hunter2"', "the rsc_location home in line {line} is not valid"),
        ('rsc="Web"', 'rsc="Wbe"', "the rsc_location home in line {line} names Wbe"),
        ('id="home"', 'id="Web"', "the rsc_location Web in line {line} has the id of another"),
    ],
)
def test_a_refusal_names_the_line_and_the_id(shell, right, wrong, message):
    xml = etree.tostring(CASES["sound"].make_cib(shell), pretty_print=True).decode()
    text = "[root@ash ~]# cibadmin --query\n" + xml.replace(right, wrong)
    line = text[: text.index("<rsc_location")].count("\n") + 1
    with pytest.raises(UsageError, match=message.format(line=line)) as refusal:
        audit(shell, saved_cib.parse(text.encode(), "cib.xml"))
    assert "hunter2" not in str(refusal.value)


def test_crmsh_runs_nothing_from_its_input_and_names_a_bad_line(shell):
    text = SOUND + 'primitive Odd "x;touch /tmp/ran"\nprimitive Bad'
    with pytest.raises(UsageError, match="line 8 of saved"):
        crm_text.convert(shell, crm_text.split_statements(text, "saved", 9))
    audit(shell, crm_text.split_statements(text.rpartition("\n")[0], "saved", 9))
    assert not shell.run("test -e /tmp/ran").ok


def test_a_name_cannot_forge_a_line(shell):
    cib = CASES["a list lacks a node"].make_cib(shell)
    cib.find(".//node[@uname='oak']").set("uname", "oak\nNo findings.\x9b")
    text = repr(audit(shell, cib))
    assert "No findings." not in text.splitlines() and "\x9b" not in text


@pytest.mark.parametrize(
    "name, status, first_line",
    [
        ("a forgotten ban", 0, "Every service runs, and survives the loss of each node."),
        ("two bans", 1, "Not everything survives the loss of ash."),
        ("a list lacks a node", 1, "No device can fence oak."),
    ],
)
def test_the_text_the_json_and_the_exit_code_agree(shell, tmp_path, name, status, first_line):
    (tmp_path / "cib.xml.gz").write_bytes(
        gzip.compress(etree.tostring(CASES[name].make_cib(shell)))
    )
    command = [sys.executable, "-m", "halab", "audit"]
    done = subprocess.run([*command, tmp_path / "cib.xml.gz"], capture_output=True, text=True)
    assert (done.returncode, done.stdout.splitlines()[0]) == (status, first_line)
    piped = CASES[name].text.encode()
    done = subprocess.run([*command, "--json", "-"], input=piped, capture_output=True)
    data = json.loads(done.stdout)
    assert (done.returncode, data["survives"], data["verdict"]) == (status, not status, first_line)
