"""What the checks of chapter 13 conclude from the answers of the members and of the device."""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given

from halab.cluster import corosync
from halab.our_checks.common import corosync_conf
from tests import listing
from tests.damage import PROPERTY, damaged

checks = listing.modules()["13-membership"]
device = checks.quorum_device
CAPTURED = Path(__file__).parent / "captured" / "trixie"
CLIENT, SERVER, QUORUM, FILE = (
    (CAPTURED / name).read_text()
    for name in ("qdevice-tool.txt", "qnetd-tool.txt", "quorumtool-device.txt", "corosync.conf")
)


def answering(answers):
    """A node that prints the first answer whose key is in the command."""

    def run(command, *args, **options):
        text = next((text for key, text in answers.items() if key in command), "")
        return SimpleNamespace(ok=True, stdout=text)

    return SimpleNamespace(name="server", run=run)


def test_the_parsers_read_the_tools_of_the_device():
    status = device.parse_status(CLIENT)
    assert (status["Node ID"], status["TLS"], status["State"]) == ("1", "Required", "Connected")
    assert sorted(device.parse_clients(SERVER)) == ["1", "4"]
    assert (device.parse_votes(QUORUM), device.parse_own_votes(QUORUM)) == ("3 of 3", "1")


@pytest.mark.parametrize(
    ("client", "server", "quorum", "problem"),
    [
        (CLIENT, SERVER, QUORUM, "^$"),
        (CLIENT.replace("Connected", "Connect failed"), SERVER, QUORUM, "no connection to .*5403"),
        (CLIENT, "", QUORUM, "does not list it"),
        (CLIENT, SERVER, re.sub(r"1( +Qdevice\n)", r"0\1", QUORUM), "3 of 3 votes, 0 from"),
    ],
    ids=["right", "no connection", "another server", "no vote of its own"],
)
def test_the_vote_must_come_from_this_server(client, server, quorum, problem, monkeypatch):
    monkeypatch.setattr(corosync, "cmap", lambda _: {"quorum.device.model": "net"})
    monkeypatch.setattr(device, "run_quorumtool", lambda _: quorum)
    member = answering({"qdevice-tool": client})
    assert re.search(problem, device.find_vote_problem(member, answering({"-l": server}), "3 of 3"))


def test_a_cluster_without_a_name_is_a_finding(monkeypatch):
    monkeypatch.setattr(corosync, "cmap", lambda _: {})
    member = answering({"certutil": 'Subject: "CN=halab"'})
    assert device.find_certificate_problem(member, member).endswith("cluster_name is not set")


def test_a_section_has_neither_comments_nor_the_options_of_other_sections():
    text = "quorum {\n device {\n tls: off\n net {\n # tls: on\n host: ::1\n }\n }\n}\n"
    assert corosync_conf.parse_section(text, "quorum.device.net") == [("host", "::1")]


def test_the_settings_include_those_of_the_device():
    settings = checks.member_boot.parse_settings("quorum.device.net.port (str) = 5404\n")
    assert settings["quorum.device.net.port"] == "5404"


@pytest.mark.parametrize(
    ("line", "starts"),
    [
        ("ExecStart=/usr/sbin/corosync -f $COROSYNC_OPTIONS", True),
        ("ExecStart=/usr/sbin/pacemakerd", True),
        ("systemctl restart corosync.service", True),
        ("ExecStart=/usr/bin/corosync-qnetd -f", False),
        ("systemctl start corosync-qnetd", False),
        ("Before=corosync.service", False),
    ],
)
def test_the_server_of_the_device_is_not_the_cluster(line, starts):
    assert bool(re.search(checks.STARTS_THE_CLUSTER, line)) == starts


@PROPERTY
@given(damaged(CLIENT + SERVER + QUORUM + FILE))
def test_the_parsers_take_any_text(text):
    assert all(name in text for name in device.parse_status(text))
    assert all(number.isdigit() for number in device.parse_clients(text))
    assert re.fullmatch(r"\d+( of \d+)?|no answer", device.parse_votes(text))
    assert device.parse_own_votes(text).isdigit()
    assert all(value in text for _, value in corosync_conf.parse_section(text, "nodelist.node"))


FIRST_TRY = {"nodelist.node.0.name": "a", "nodelist.node.1.name": "b"}


@pytest.mark.parametrize(
    ("exercise", "loaded", "stays"),
    [
        ("link", FIRST_TRY | {"nodelist.node.0.ring1_addr": "10.0.1.10"}, "the link"),
        ("newcomer", FIRST_TRY | {"nodelist.node.2.name": "c"}, "the newcomer"),
        ("retire", {"nodelist.node.0.name": "a"}, "already forgotten"),
        ("third-vote", FIRST_TRY | {"quorum.device.model": "net"}, "the device"),
    ],
)
def test_only_a_try_after_a_reload_says_what_corosync_keeps(
    exercise, loaded, stays, monkeypatch, capsys
):
    lab = {number: SimpleNamespace(name=name) for number, name in enumerate("abc", 1)}
    monkeypatch.setattr(corosync, "cmap", lambda node: FIRST_TRY)
    checks.chapter_13.before_try(lab, exercise)
    assert capsys.readouterr().out == ""
    monkeypatch.setattr(corosync, "cmap", lambda node: loaded)
    checks.chapter_13.before_try(lab, exercise)
    assert stays in capsys.readouterr().out
