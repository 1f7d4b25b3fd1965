"""Rules that redirect packets are found, and those that the chapters make are not."""

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halab.core.settings import Settings
from halabctl.checker import redirection

#: Debian 12, nftables 1.0.6: chapter 01's address translation.
MASQUERADE = {
    "family": "ip",
    "table": "halab",
    "chain": "postrouting",
    "handle": 3,
    "expr": [
        {"match": {"op": "==", "left": {"meta": {"key": "oifname"}}, "right": "eth0"}},
        {"masquerade": None},
    ],
}
DNAT = {
    "family": "ip",
    "table": "t",
    "chain": "p",
    "handle": 2,
    "expr": [
        {
            "match": {
                "op": "==",
                "left": {"payload": {"protocol": "ip", "field": "daddr"}},
                "right": "1.2.3.4",
            }
        },
        {"dnat": {"addr": "5.6.7.8"}},
    ],
}
BY_IPTABLES = MASQUERADE | {"expr": [{"xt": None}]}
RULES = [
    {"priority": 0, "src": "all", "table": "local"},
    {"priority": 32766, "src": "all", "table": "main"},
    {"priority": 32767, "src": "all", "table": "default"},
]
NETEM = {"kind": "netem", "handle": "8001:", "dev": "pacemaker03", "root": True, "options": {}}
OF_A_MACHINE = {"kind": "noqueue", "handle": "8002:", "dev": "pacemaker01", "root": True}
OF_A_TAP = {"kind": "fq_codel", "handle": "0:", "dev": "vnet0", "root": True}
LEARNT = {
    "dst": "192.168.100.10",
    "dev": "ubuntu_br",
    "lladdr": "52:54:00:1:2:3",
    "state": ["STALE"],
}
TO_THE_NODES = {"dst": "192.168.100.0/24", "dev": "ubuntu_br", "prefsrc": "192.168.100.1"}
ROUTES = [
    {"dst": "default", "gateway": "10.0.2.2", "dev": "uplink"},
    TO_THE_NODES,
    {"type": "local", "dst": "127.0.0.0/8", "dev": "lo", "table": "local"},
    {"type": "local", "dst": "192.168.100.1", "dev": "ubuntu_br", "table": "local"},
    {"type": "broadcast", "dst": "192.168.100.255", "dev": "ubuntu_br", "table": "local"},
]


@pytest.fixture(autouse=True)
def no_legacy_tables(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Ignore this machine's own tables, which only root may list."""
    monkeypatch.setattr(redirection, "LEGACY_TABLES", tmp_path / "none")


class Network:
    """A lab host whose commands print what a test says."""

    def __init__(self, settings: Settings, **printed: Any) -> None:
        self.settings = settings
        rules = [{"metainfo": {"json_schema_version": 1}}, {"table": {"name": "halab"}}]
        rules += [{"rule": rule} for rule in printed.get("nft", [MASQUERADE])]
        self.printed = {
            "nft": {"nftables": rules},
            "ip -json rule": printed.get("rules", RULES),
            "tc": printed.get("queues", [NETEM, OF_A_MACHINE, OF_A_TAP]),
            "ip -4 -json neigh": printed.get("neighbours", [LEARNT]),
            "ip -4 -json route": [*ROUTES, *printed.get("routes", [])],
        }
        self.saved = printed.get("saved", "")
        self.flows = printed.get("flows", "")

    def check_output(self, command: str) -> str:
        for begin, answer in self.printed.items():
            if command.startswith(begin):
                return json.dumps(answer) if answer else ""
        raise AssertionError(command)

    def run(self, command: str, *args: object) -> SimpleNamespace:
        return SimpleNamespace(stdout=self.flows if command.startswith("ovs") else self.saved)


@pytest.mark.parametrize("printed", [{}, {"nft": [], "queues": [], "neighbours": []}])
def test_what_the_chapters_make_redirects_nothing(settings: Settings, printed: dict) -> None:
    assert redirection.find_redirections(Network(settings, **printed)) == []


@pytest.mark.parametrize(
    ("printed", "found"),
    [
        ({"nft": [MASQUERADE, DNAT]}, "nft: dnat in table ip t"),
        (
            {
                "nft": [BY_IPTABLES],
                "saved": "-A OUTPUT -d 1.2.3.4/32 -j DNAT --to-destination 5.6.7.8\n",
            },
            "iptables: -A OUTPUT -d 1.2.3.4/32 -j DNAT --to-destination 5.6.7.8",
        ),
        (
            {"rules": [*RULES, {"priority": 100, "src": "all", "table": "7"}]},
            "ip rule: priority 100",
        ),
        (
            {"routes": [{"type": "local", "dst": "192.168.100.10", "dev": "lo", "table": "local"}]},
            "ip route: 192.168.100.10 leads to lo",
        ),
        (
            {"routes": [{"type": "local", "dst": "192.168.100.10", "dev": "ubuntu_br"}]},
            "ip route: 192.168.100.10 leads to ubuntu_br",
        ),
        (
            {"routes": [TO_THE_NODES | {"dev": "veth0"}]},
            "ip route: 192.168.100.0/24 leads to veth0",
        ),
        (
            {"neighbours": [LEARNT | {"state": ["NOARP"]}]},
            "ip neigh: 192.168.100.10 is permanently at 52:54:00:1:2:3",
        ),
        (
            {"queues": [{"kind": "clsact", "handle": "ffff:", "dev": "ubuntu_br"}]},
            "tc qdisc: clsact on ubuntu_br",
        ),
        (
            {"neighbours": [LEARNT | {"state": ["PERMANENT"]}]},
            "ip neigh: 192.168.100.10 is permanently at 52:54:00:1:2:3",
        ),
    ],
)
def test_a_rule_that_redirects_is_told(settings: Settings, printed: dict, found: str) -> None:
    assert redirection.find_redirections(Network(settings, **printed)) == [found]


def test_iptables_may_translate_as_the_handbook_does(settings: Settings) -> None:
    host = Network(settings, nft=[BY_IPTABLES], saved="-A POSTROUTING -o eth0 -j MASQUERADE\n")
    assert redirection.find_redirections(host) == []


def test_an_address_of_the_lab_host_is_for_the_checks(settings: Settings) -> None:
    """They say what a wrong prefix, or the virtual IP on the bridge, does to the cluster."""
    wrong = [
        {"dst": "192.168.100.0/25", "dev": "ubuntu_br"},
        {"type": "local", "dst": "192.168.100.100", "dev": "ubuntu_br", "table": "local"},
    ]
    assert redirection.find_redirections(Network(settings, routes=wrong)) == []


def test_an_entry_for_a_node_may_be_permanent(settings: Settings) -> None:
    entry = LEARNT | {"lladdr": settings.identities[0].mac, "state": ["PERMANENT"]}
    assert redirection.find_redirections(Network(settings, neighbours=[entry])) == []


def test_open_vswitch_may_switch_and_drop_and_nothing_else(settings: Settings) -> None:
    switched = settings.model_copy(update={"bridge_type": "openvswitch"})
    normal = " priority=0 actions=NORMAL\n cookie=0x68, priority=9,dl_src=52:54 actions=drop\n"
    assert redirection.find_redirections(Network(switched, flows=normal)) == []
    flows = f"{normal} priority=5,ip actions=mod_nw_dst:10.0.0.1,LOCAL\n"
    assert redirection.find_redirections(Network(switched, flows=flows)) == [
        "ovs-ofctl: priority=5,ip actions=mod_nw_dst:10.0.0.1,LOCAL"
    ]


def test_an_entry_that_the_kernel_has_just_made_redirects_nothing(settings: Settings) -> None:
    entry = {"dst": "192.168.100.10", "dev": "ubuntu_br"}
    assert redirection.find_redirections(Network(settings, neighbours=[entry])) == []
