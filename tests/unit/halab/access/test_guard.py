"""Outside the lab host, nothing dials a lab's address. `no_network` would fail a test that does."""

import pytest

from halab.access import http, network_guard
from halab.access.ssh import Ssh
from halab.core.errors import HostDown
from halab.core.settings import Settings
from halab.course.begin import remove_nodes
from halab.lab.lab import Lab

WAYS = {
    "command": lambda lab: lab.node(1).run("true"),
    "file": lambda lab: lab.node(1).put("", "/x"),
    "answers": lambda lab: lab.node(1).answers,
    "ssh": lambda lab: Ssh(lab.node(1).identity, "key", "known_hosts").connect(1),
    "page": lambda lab: http.ask(f"http://{lab.virtual_ip}/"),
    "port": lambda lab: http.is_listening(lab.settings.outside_address, 80),
    "firewall": lambda lab: http.is_filtered(lab.node(2).address, 80),
    "up": lambda lab: lab.up(),
    "remove": remove_nodes,
}


@pytest.fixture(autouse=True)
def past_the_guard(tmp_path, monkeypatch):
    monkeypatch.setattr(network_guard, "LAB_HOST_MARKER", tmp_path / "no lab host")


@pytest.mark.parametrize("way", WAYS)
def test_each_way_to_the_lab_is_refused_before_anything_changes(way, settings):
    with pytest.raises(HostDown, match="exec --up -- "):
        WAYS[way](Lab(settings))
    assert not settings.folder.exists()


def test_a_lab_with_other_addresses_than_the_configured_one_is_refused():
    lab = Lab(Settings(subnet="10.9.8.0/24", virtual_ip="10.9.8.100"))
    with pytest.raises(HostDown, match="inside the lab host"):
        lab.node(1).run("true")


def test_a_lab_in_the_machines_own_network_is_dialled(monkeypatch):
    monkeypatch.setenv("HALAB_ENGINE", "vm")
    monkeypatch.setenv("HALAB_HOST", "system")
    with pytest.raises(AssertionError, match="a unit test connects"):
        http.is_listening(Settings().virtual_ip, 80)


def test_existing_machines_are_dialled_from_their_lab_host(settings, monkeypatch):
    """That lab host has no mark, and its processes do not get HALAB_ENGINE."""
    monkeypatch.setenv("HALAB_INSIDE", settings.name)
    with pytest.raises(AssertionError, match="a unit test connects"):
        http.is_listening(settings.virtual_ip, 80)
