"""How the checks of chapter 11 reach every node's HAProxy, and judge their drills."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from halab.core import _course
from halab.core.paths import CHECKS

proxies = _course.code(CHECKS / "ch11_load_balancing/proxies.py")


class Cluster:
    """Three nodes. The first holds the virtual IP, until a constraint names another."""

    virtual_ip = "virtual"

    def __init__(self):
        self.constraint = ""
        shell = {"check_output": self.command, "run": self.command}
        self.nodes = [SimpleNamespace(name=name, address=f"own {name}", **shell) for name in "abc"]

    def __iter__(self):
        return iter(self.nodes)

    def command(self, command, text):
        self.constraint = "" if "--delete" in command else text

    def holder(self):
        return self.constraint.partition('value="')[2][:1] or "a"


@pytest.fixture
def cluster(monkeypatch):
    monkeypatch.setattr(proxies, "happens", lambda state, *_, **__: bool(state()))
    monkeypatch.setattr(proxies, "ask", lambda *_: "a page")
    monkeypatch.setattr(proxies.next_start, "haproxy_copy", lambda _: nullcontext(False))
    return Cluster()


def test_one_run_covers_all_proxies_that_listen_at_their_own_address(cluster, monkeypatch):
    monkeypatch.setattr(proxies, "listens", lambda *_: True)
    runs = []
    assert not proxies.at_every_proxy(cluster, runs.append)
    assert runs == [{proxies.VIRTUAL: "virtual", "b": "own b", "c": "own c"}]


def test_a_proxy_that_binds_only_the_virtual_ip_gets_it_for_a_run(cluster, monkeypatch):
    monkeypatch.setattr(proxies, "listens", lambda *_: False)
    holders = []

    def test(places):
        holders.append(cluster.holder())
        return {"c": "wrong"} if "c" in places else {}

    assert proxies.at_every_proxy(cluster, test) == {"c": "wrong"}
    assert holders == ["a", "b", "c"]
    assert not cluster.constraint


@pytest.mark.parametrize(
    ("runs", "blamed"),
    [([set()], []), ([{"b"}, set()], []), ([{"b"}, {"c"}], []), ([{"a", "b"}, {"b"}], ["b"])],
)
def test_only_a_proxy_that_loses_requests_twice_is_blamed(runs, blamed, monkeypatch):
    left = iter(runs)
    monkeypatch.setattr(proxies, "_lossy", lambda *_: next(left))
    assert list(proxies._losses(None, None, {})) == blamed


@pytest.mark.parametrize(
    ("holders", "leaves", "finding"),
    [
        (["b"], False, None),
        ([], True, "HAProxy ran on b; holders of the address: none"),
        (["a"], False, "it stayed on a without HAProxy"),
        (["a"], True, None),
    ],
)
def test_an_address_must_follow_haproxy(cluster, holders, leaves, finding, monkeypatch):
    side = SimpleNamespace(holder=lambda: "".join(holders), virtual_ip="second")
    monkeypatch.setattr(proxies, "_proxies", lambda _: ("b",))
    monkeypatch.setattr(proxies, "holder_names", lambda _: holders)
    monkeypatch.setattr(proxies, "_leaves", lambda *_: leaves)
    found = proxies._follow(cluster, {"keepalived": side}, cluster.nodes[1], lambda *_: None)
    assert found.get("keepalived") == finding


def test_a_changed_file_is_tested_through_a_copy(cluster, monkeypatch):
    monkeypatch.setattr(proxies, "listens", lambda *_: True)
    monkeypatch.setattr(
        proxies.next_start, "haproxy_copy", lambda one: nullcontext(one.name == "a")
    )
    runs = []
    proxies.at_every_proxy(cluster, runs.append)
    assert runs[0][proxies.COPY.format("a")] == f"own a:{proxies.next_start.PORT}"
    assert len(runs[0]) == 4


@pytest.mark.parametrize(
    ("places", "changed", "hint"),
    [
        (["b"], "", ""),
        (["b"], "c", ""),
        (["b", proxies.COPY.format("b")], "b", ""),
        (["b"], "b", "the file of b has changed"),
        ([proxies.VIRTUAL], "a", "the file of a has changed"),
        ([proxies.COPY.format("b")], "b", "the HAProxy of b still runs with an earlier file"),
    ],
)
def test_a_reload_is_advised_only_if_it_would_help(cluster, places, changed, hint, monkeypatch):
    monkeypatch.setattr(proxies.next_start, "changed", lambda node, _: node.name == changed)
    said = proxies.unloaded(cluster, dict.fromkeys(places, "wrong"))
    assert said.startswith(hint) if hint else not said
