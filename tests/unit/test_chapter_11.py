"""How the checks of chapter 11 reach every node's HAProxy, and judge their drills."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from halab.core import manifests
from halab.core.paths import CHECKS

proxies = manifests.import_course_module(CHECKS / "ch11_load_balancing/proxies.py")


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
    monkeypatch.setattr(proxies, "wait_for", lambda state, *_, **__: bool(state()))
    monkeypatch.setattr(proxies, "ask", lambda *_: "a page")
    monkeypatch.setattr(proxies.next_start, "run_haproxy_copy", lambda _: nullcontext(False))
    return Cluster()


def test_a_proxy_that_binds_only_the_virtual_ip_gets_it_for_a_run(cluster, monkeypatch):
    monkeypatch.setattr(proxies, "is_listening", lambda *_: False)
    holders = []

    def test(places):
        holders.append(cluster.holder())
        return {"c": "wrong"} if "c" in places else {}

    assert proxies.run_at_every_proxy(cluster, test) == {"c": "wrong"}
    assert holders == ["a", "b", "c"]
    assert not cluster.constraint


@pytest.mark.parametrize(
    ("runs", "blamed"),
    [([set()], []), ([{"b"}, set()], []), ([{"b"}, {"c"}], []), ([{"a", "b"}, {"b"}], ["b"])],
)
def test_only_a_proxy_that_loses_requests_twice_is_blamed(runs, blamed, monkeypatch):
    left = iter(runs)
    monkeypatch.setattr(proxies, "_find_lossy_places", lambda *_: next(left))
    assert list(proxies._find_repeated_losses(None, None, {})) == blamed


@pytest.mark.parametrize(
    ("holders", "leaves", "finding"),
    [
        (["b"], False, None),
        ([], True, proxies.LeftBehind("HAProxy ran on b; holders of the address: none", "b")),
        (["a"], False, proxies.LeftBehind("it stayed on a without HAProxy", "a")),
        (["a"], True, None),
    ],
)
def test_an_address_must_follow_haproxy(cluster, holders, leaves, finding, monkeypatch):
    side = SimpleNamespace(holder=lambda: "".join(holders), virtual_ip="second")
    monkeypatch.setattr(proxies, "_list_proxy_nodes", lambda _: ("b",))
    monkeypatch.setattr(proxies, "holder_names", lambda _: holders)
    monkeypatch.setattr(proxies, "_does_address_leave", lambda *_: leaves)
    found = proxies._check_addresses_follow(
        cluster, {"keepalived": side}, cluster.nodes[1], lambda *_: None
    )
    assert found.get("keepalived") == finding
