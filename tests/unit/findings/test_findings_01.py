"""What the checks of chapter 01 say after a failure."""

import subprocess
from types import SimpleNamespace

import pytest

from halab.core import timeouts
from halab.core.command import quote
from halab.grading.expect import Mismatch
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.our_checks.ch01_environment import _findings
from halab.our_checks.ch01_environment import test_01_environment as checks


@pytest.mark.parametrize(
    ("seen", "said"),
    [
        (["10.0.0.3"], "gives b the address 10.0.0.3, but it has 10.0.0.2."),
        (["10.0.0.2", "127.0.1.1"], "127.0.1.1 as well as"),
        ([], "no valid line for b"),
    ],
)
def test_the_wrong_entry_of_hosts_is_named(seen, said):
    want = {"a": ["10.0.0.1"], "b": ["10.0.0.2"]}
    assert said in _findings.explain_hosts_file("a", want | {"b": seen}, want).sentence


@pytest.mark.parametrize(
    ("configured", "said"),
    [
        (("ADDRESS/255.255.255.0", "10.0.0.1"), "`ADDRESS`, which is not an IPv4 address"),
        (("no address/no netmask", "no gateway"), "no static address"),
        (("10.0.0.2/16", "10.0.0.1"), "needs 10.0.0.2/24"),
        (("10.0.0.2/24", "no gateway"), "no gateway"),
        (("10.0.0.2/24", "10.0.0.1", "eth0 is not marked auto"), "`auto`"),
    ],
)
def test_the_wrong_part_of_interfaces_is_named(configured, said):
    files = _findings.Configured(*configured)
    found = _findings.explain_boot_configuration(
        "a", files, "10.0.0.2/24", "10.0.0.1", networkd=False
    )
    assert said in found.sentence


def test_a_typed_placeholder_is_no_address(settings, monkeypatch):
    def run(node, command, *_):
        text = f"address: {typed or node.address}\nnetmask: 24\ngateway: {settings.host_address}"
        return SimpleNamespace(ok=command.startswith("ifquery"), stdout=text)

    monkeypatch.setitem(timeouts.WAITS, "fact", 0)
    monkeypatch.setattr(Node, "state", "running")
    monkeypatch.setattr(Node, "run", run)
    typed = ""
    checks.test_addresses_at_boot(Lab(settings))
    typed = "ADDRESS"
    with pytest.raises(Mismatch, match="`ADDRESS`, which is not an IPv4 address"):
        checks.test_addresses_at_boot(Lab(settings))


@pytest.mark.parametrize(
    ("check", "sources"), [(checks.test_names, "dns"), (checks.test_resolver, "files")]
)
def test_a_source_that_programs_do_not_ask_is_not_enough(settings, monkeypatch, check, sources):
    lab = Lab(settings)
    known = {node.name: node.address for node in lab}
    known |= {"localhost": "127.0.0.1", "www.example.org": settings.outside_address}
    cases = " ".join(f"*{name}) echo {address};;" for name, address in known.items())

    def run(_, command, *args, **__):
        script = f"""timeout() {{ shift; "$@"; }}; grep() {{ echo hosts: {sources}; }}
        cat() {{ echo nameserver {settings.outside_address}; }}
        getent() {{ test $1 = -s || {asked} || return 2; case "$*" in {cases} esac; }}
        {quote(command, *args)}"""
        return subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=False)

    monkeypatch.setitem(timeouts.WAITS, "fact", 0)
    monkeypatch.setattr(checks, "_require_outside_server", lambda *_: None)
    monkeypatch.setattr(checks, "explain_invisible_character", lambda *_: "")
    monkeypatch.setattr(Node, "state", "running")
    monkeypatch.setattr(Node, "run", run)
    asked = "true"
    check(lab)
    asked = "false"
    with pytest.raises(Mismatch, match=f"nsswitch.conf has `hosts: {sources}`"):
        check(lab)


def test_a_silent_first_server_is_named_although_one_lookup_was_quick_enough():
    answers = {
        "cat": "nameserver 10.0.0.77\nnameserver 10.9.9.9\n",
        "timeout": "10.9.9.9 STREAM www.example.org\n",
        "grep": "hosts: files dns\n",
    }
    node = SimpleNamespace(
        name="a", run=lambda command, *_: SimpleNamespace(stdout=answers[command.split()[0]])
    )
    assert "names 10.0.0.77 besides" in str(_findings.explain_resolver(node, "10.9.9.9"))
