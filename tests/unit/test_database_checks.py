"""What the checks of chapter 12 conclude from the servers' answers."""

import random
import re
import socket
import struct
from types import SimpleNamespace

import pytest

from halab.core import manifests
from halab.core.errors import StudentError
from halab.core.paths import CHECKS
from halab.lab.lab import Lab
from tests import listing

checks = listing.modules()["12-database"]
writer, standbys = (
    manifests.import_course_module(CHECKS / "ch12_database/writer.py"),
    checks.standbys,
)
hba, logins = standbys.hba, standbys.logins


@pytest.mark.parametrize(
    ("method", "data"), [(3, b""), (5, b"salt"), (10, b"SCRAM-SHA-256\0\0")], ids=str
)
def test_a_server_that_asks_for_a_password_is_a_finding(method, data, monkeypatch):
    client, server = socket.socketpair()
    monkeypatch.setattr(socket, "create_connection", lambda *_: client)
    with server:
        server.sendall(b"R" + struct.pack("!ii", 8 + len(data), method) + data)
        with pytest.raises(StudentError, match="it asks for a password"):
            writer.query("localhost", "select 1")


def test_a_primary_with_another_name_is_the_students_mistake(settings, monkeypatch):
    database = manifests.import_course_module(CHECKS / "ch12_database/database.py")
    monkeypatch.setattr(database, "query", lambda *_: [["17/main"]])
    with pytest.raises(StudentError, match="its cluster_name is '17/main'"):
        checks.chapter_12.primary(Lab(settings))


@pytest.mark.parametrize(
    "text",
    [
        r"host=a,b user=copy password=it\'s",
        r"user = 'copy'  host='a,b' password='it\'s'",
        "postgresql://copy:it%27s@a:5432,b/",
        "postgres://a,b?user=copy&password=it's",
    ],
)
def test_each_form_of_a_connection_string_is_read(text):
    assert logins.parse_conninfo(text) == {"host": "a,b", "user": "copy", "password": "it's"}


def test_any_password_survives_a_connection_string_and_a_password_file():
    chance = random.Random(12)
    for _ in range(300):
        word = "".join(chance.choices("ab :'\\=*[@/é", k=chance.randint(1, 8)))
        options = logins.redirect({"password": word}, "db", "10.0.0.1")
        assert logins.parse_conninfo(logins.format_conninfo(options)) == options
        escaped = re.sub(r"[:\\]", r"\\\g<0>", word)
        assert logins.parse_passfile(f"#\ndb:*:*:postgres:{escaped}\n", options) == word
        assert isinstance(logins.parse_conninfo(f"postgres://{word}"), dict)


def test_the_first_matching_line_of_a_password_file_counts():
    text = "db:5432:app:copy:one\n*:5432:replication:copy:two\n*:*:*:*:three\n"
    options = logins.redirect({"user": "copy"}, "db", "10.0.0.1")
    assert logins.parse_passfile(text, options) == "two"
    assert logins.parse_passfile(text.splitlines()[0], options) == ""


#: What PostgreSQL 15 keeps of the password `secret` of the user `copy`.
SCRAM = (
    "SCRAM-SHA-256$4096:Nf9NkUkeI+oXTYoXak3yjQ==$UbqauCJg0oky2QyAkcKXjRopRS"
    "JA4yOlCm6LGhy8pxQ=:dr30Z4O5adlMj6CdtcuKq+eH13QGGGN1wknx5BgzUqc="
)
MD5 = "md54c26056abf2ed00b4d54417834a86c8d"


@pytest.mark.parametrize(
    ("password", "kept", "method", "fits"),
    [
        ("secret", SCRAM, "scram-sha-256", True),
        ("secret", SCRAM, "md5", True),
        ("secret", MD5, "md5", True),
        ("secret", MD5, "scram-sha-256", False),
        ("Secret", SCRAM, "scram-sha-256", False),
        ("Secret", MD5, "md5", False),
        ("secret", "", "password", False),
    ],
    ids=lambda value: str(value)[:6],
)
def test_a_password_must_fit_what_the_server_keeps(password, kept, method, fits):
    assert logins.is_accepted(password, "copy", kept, method) is fits


def rule(method, network="10.0.0.0", mask="255.255.255.0", database="replication", user="all"):
    return [1, None, "host", [database], [user], network, mask, method]


@pytest.mark.parametrize(
    ("rules", "admitted"),
    [
        ([rule("trust")], True),
        ([rule("reject", "10.0.0.9", "255.255.255.255"), rule("scram-sha-256")], True),
        ([rule("reject", "::", "::"), rule("trust", "samenet", None)], True),
        ([rule("reject", user="guest"), rule("trust")], True),
        ([rule("reject"), rule("trust")], False),
        ([rule("trust", database="all")], False),
        ([rule("trust", "10.0.1.0")], False),
    ],
)
def test_the_first_rule_for_replication_from_an_address_decides(rules, admitted):
    assert bool(hba.list_methods(rules, "10.0.0.1", "replication", "copy")) is admitted


def test_only_a_rule_that_surely_matches_hides_the_later_ones():
    rules = [rule("md5", user="other"), rule("cert", user="+group"), rule("md5"), rule("trust")]
    assert hba.list_methods(rules, "10.0.0.1", "replication", "copy") == ["cert", "md5"]
    assert hba.list_methods(rules, "10.0.0.1", "app", "copy") == []
    assert hba.list_methods([rule("trust", database="all")], "", "app", "copy") == []


@pytest.mark.parametrize(
    ("password", "refusal"),
    [("secret", ""), ("", "b has none"), ("guess", "b has one that does not fit")],
)
def test_a_password_on_the_disk_needs_a_standby_that_knows_it(password, refusal, monkeypatch):
    answers = {True: [rule("scram-sha-256")], False: [["copy", SCRAM]]}
    monkeypatch.setattr(hba, "query", lambda _, sql: answers[sql == hba.RULES])
    file = SimpleNamespace(stdout=f"*:*:*:copy:{password}")
    client = SimpleNamespace(name="b", address="10.0.0.1", run=lambda *_: file)
    options = logins.redirect({"user": "copy"}, "db", "10.0.0.2")
    found = hba.find_refusal(SimpleNamespace(address=""), client, options)
    assert found.rpartition(", and ")[2] == refusal


@pytest.mark.parametrize(
    ("changed", "flaw"),
    [
        ({}, ""),
        ({"max_connections": "200"}, "max_connections is 200, but 10 on the primary"),
        ({"max_wal_senders": "1"}, "max_wal_senders is 1, for 2 standbys"),
    ],
)
def test_all_servers_need_the_same_limits(changed, flaw):
    usual = dict.fromkeys(standbys.LIMITS, "10")
    assert standbys.find_limit_flaw(usual | changed, usual, 2) == flaw


@pytest.mark.parametrize(
    ("line", "starts"),
    [
        ("ExecStart=/usr/bin/systemctl --no-block start pacemaker.service", True),
        ("service corosync restart; exit 0", True),
        ("@reboot root crm cluster start", True),
        ("Before=corosync.service", False),
        ("systemctl start corosync-delay", False),
        ("systemctl stop pacemaker", False),
    ],
)
def test_what_starts_the_cluster_at_boot(line, starts):
    assert bool(re.search(checks.STARTS_CLUSTER, line)) is starts


@pytest.mark.parametrize(
    ("source", "after"),
    [("default", "synchronous_commit is off"), ("user", "it waits")],
)
def test_the_files_decide_after_a_restart_unless_the_role_has_a_setting(source, after, monkeypatch):
    def query(address, sql, user):
        return [["on", source] if "commit" in sql else ["*", "configuration file"]]

    files = {"synchronous_standby_names": "*", "synchronous_commit": "off"}
    monkeypatch.setattr(checks, "query", query)
    monkeypatch.setattr(standbys, "read_from_files", lambda node, name: files[name])
    node = SimpleNamespace(address="", lab=[SimpleNamespace(name=name) for name in "ab"])
    assert checks._describe_commit_mode(node) == "it waits"
    assert checks._describe_commit_mode(node, restarted=True) == after
