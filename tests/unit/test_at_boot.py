"""What a node does at boot: which texts and commands the checks recognise."""

import re
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest

from tests import listing


@pytest.fixture(scope="module")
def modules() -> dict[str, ModuleType]:
    return listing.modules()


@pytest.fixture
def at_boot() -> ModuleType:
    return import_module("halab.our_checks.common.at_boot")


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("ExecStart=/usr/sbin/ip addr add 10.0.0.1/24 dev eth0", True),
        ("ip a a $VIP/24 dev eth0", True),
        ("ip -4 address replace 10.0.0.1/24 dev eth0", True),
        ("ip -f inet addr add 10.0.0.1/24 dev eth0", True),
        ("ifconfig eth0:0 10.0.0.1", True),
        ("address: 10.0.0.1/24", True),
        ("Address=10.0.0.1/24", True),
        ("ip addr show", False),
        ("ip route add default via 10.0.0.1", False),
        ("ping 10.0.0.1", False),
    ],
)
def test_a_command_that_adds_an_address(
    modules: dict[str, ModuleType], text: str, found: bool
) -> None:
    pattern = f"{modules['04-virtual-ip'].ADDS_ADDRESS}|{modules['04-virtual-ip'].HAS_ADDRESS}"
    assert bool(re.search(pattern, text, re.MULTILINE)) is found


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("ExecStart=/usr/sbin/apachectl start", True),
        ("ExecStart=/usr/sbin/apache2 -DFOREGROUND", True),
        ("apachectl -k start", True),
        ("systemctl start apache2", True),
        ("service apache2 restart", True),
        ("ExecStart=/usr/bin/htcacheclean -p /var/cache/apache2/mod_cache_disk", False),
        ("systemctl status apache2", False),
        ("ExecStart=/usr/sbin/apache2ctl configtest", False),
    ],
)
def test_a_command_that_starts_apache(
    modules: dict[str, ModuleType], text: str, found: bool
) -> None:
    pattern = modules["05-apache"].STARTS_APACHE
    assert bool(re.search(pattern, text, re.MULTILINE)) is found


def test_a_text_is_read_with_the_scripts_that_it_names_and_without_comments(
    at_boot: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(at_boot, "OWN_SCRIPT", re.compile(rf"{tmp_path}/[\w.]+"))
    first, second = tmp_path / "first.sh", tmp_path / "second.sh"
    first.write_text(f"# not this\n. {second}\n")
    second.write_text(f"ip addr add\n{first}\n")
    whole = at_boot.add_named_scripts(f"ExecStart={first}")
    assert "ip addr add" in whole
    assert "not this" not in whole


def test_units_that_services_and_timers_pull_in_count_and_each_is_asked_for_once(
    at_boot, monkeypatch
):
    pulls = {"a.service": "Wants=b.service", "b.service": "Requires=c.service a.service"}
    pulls |= {"t.timer": "Triggers=t.service", "default.target": "Wants=a.service t.timer"}
    asked = []

    def output(*command):
        if "get-default" in command:
            return "default.target\n"
        names = command[command.index("--") + 1 :]
        asked.extend(names)
        return "\n\n".join(f"Id={name}\n{pulls.get(name, '')}".strip() for name in names)

    monkeypatch.setattr(at_boot, "read_output", output)
    monkeypatch.setattr(at_boot, "UNIT_FOLDERS", ())
    found = set(at_boot.find_started_units()) - {"default.target"}
    assert found == {"a.service", "b.service", "c.service", "t.timer", "t.service"}
    assert sorted(asked) == sorted([*found, "default.target"])
