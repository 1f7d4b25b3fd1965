"""We read each format as its tool does."""

from pathlib import Path

import pytest

from halab.cluster import corosync, firewall_rules, pacemaker
from halab.our_checks.ch11_load_balancing import _haproxy
from halab.our_checks.common import _httpd, stonith

CAPTURED = Path(__file__).parents[2] / "captured" / "trixie"


@pytest.mark.parametrize(
    ("text", "ports"),
    [
        ("a:1;B=2", ["1", "2"]),
        ("a:1,b:2", ["a", "b"]),
        ("a:1, b:2", ["1,", "2"]),
        (r"a:1,2 b:x\ y\:z", ["1,2", "x y:z"]),
    ],
)
def test_host_map(text, ports):
    device = stonith.Device("F", "fence_xvm", {"pcmk_host_map": text}, True)
    assert [device.port(name) for name in "ab"] == ports


@pytest.mark.parametrize("action", ["off", "reboot"])
def test_a_question_about_the_status_never_carries_the_parameter_action(action):
    device = stonith.Device("F", "fence_xvm", {"action": action}, True)
    assert device.request("status", "a") == "action=status\nport=a\n"
    assert [device.runs(one) for one in ("reboot", "off", "list")] == [action, "off", "list"]


def test_times_and_scores():
    assert [pacemaker.parse_duration(one) for one in ("60seconds", "1.5mins")] == [60_000] * 2
    assert (
        pacemaker.parse_score("2000000")
        == pacemaker.parse_score("+INFINITY")
        > pacemaker.parse_score("999999")
    )


def test_a_section_of_corosync_may_have_a_colon():
    assert corosync.find_unknown_sections("totem: {\n}\ntotm: {\n}\n") == ["totm"]
    assert corosync.find_unloaded_options("totem: {\ntoken: 1\n}", {"totem.token": "1"}) == []


def test_corosyncs_key_stays_secret():
    assert "cr3t" not in str(corosync.compare_settings({"totem.key": "s3cr3t"}, {}))
    assert corosync.find_unloaded_options("totem {\nkey: s3cr3t\n}", {}) == []


def test_haproxy_uses_the_sections_of_the_site_only():
    text = (
        "defaults\n mode tcp\n option redispatch\n"
        "frontend f\n mode http\n bind *:80\n default_backend b\n"
        "backend b\n no option redispatch\nlisten other\n bind *:8080\n mode tcp\n"
    )
    lines = set(_haproxy.extract_lines_for_port(text, 80).splitlines())
    assert {"mode http", "no option redispatch"} <= lines
    assert not {"mode tcp", "option redispatch"} & lines


def test_apaches_rule_for_another_location_is_not_blamed():
    known = _httpd.parse_dump((CAPTURED / "apache-dump.txt").read_text())
    assert "Require local" in [one.text for one in known]
    assert [one.text for one in _httpd.select_diverting(known)] == ["DocumentRoot /srv"]


@pytest.mark.parametrize("tool", ["nft", "iptables"])
@pytest.mark.parametrize(
    ("change", "certain"),
    [
        ({}, [True]),
        ({"dport": "80"}, []),
        ({"state": "established"}, []),
        ({"iif": "lo"}, []),
        ({"dport": "5405"}, [True]),
        ({"dport": "5405", "protocol": "udp"}, []),
        ({"dport": "5405", "protocol": "udp", "saddr": "10.0.0.1"}, [True]),
        ({"dport": "2224"}, [False]),  # a limit accepts some
    ],
)
def test_a_packet_goes_through_the_chains(tool, change, certain):
    packet = dict(protocol="tcp", dport="1229", saddr="192.168.100.1", state="new", iif="eth0")
    rules = (CAPTURED / f"firewall-{tool}.txt").read_text()
    assert [
        one.certain for one in firewall_rules.find_drops(rules, "input", packet | change)
    ] == certain
    assert firewall_rules.find_drops(rules, "output", packet | change) == []
