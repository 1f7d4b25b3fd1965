"""Which address a user's command asks, and how its lost writes are counted."""

import subprocess
from ipaddress import IPv4Address
from types import SimpleNamespace

import pytest

from halab.core.command import quote
from halab.drills import command_client
from halab.drills.client import ClientOptions
from halab.drills.service import Service
from halab.lab.lab import Lab


@pytest.mark.parametrize(
    ("command", "address"),
    [
        ("redis-cli -h 192.168.100.102 PING", "192.168.100.102"),
        ("dig -b 192.168.100.12 -x 10.0.0.999 @192.168.100.53", "192.168.100.53"),
        ("curl http://$VIP/10.0.0.1", "192.168.100.100"),
    ],
)
def test_a_command_asks_the_service_address_that_it_names(settings, command, address):
    assert ClientOptions(command=command).find_address(Lab(settings)) == IPv4Address(address)


@pytest.mark.parametrize(("seconds", "output"), [(60, ["2", "4"]), (0, ["2", "unchecked"])])
def test_the_count_of_lost_writes_ends_early_only_after_a_loss(seconds, output):
    script = quote(command_client.LIST_MISSING, seconds, "test $N = 1 -o $N = 3")
    printed = subprocess.check_output(["bash", "-c", script], input="1\n2\n3\n4\n", text=True)
    assert printed.split() == output


def test_a_resource_without_a_monitor_is_named():
    definitions = {"IP": SimpleNamespace(monitors=("10s",)), "App": SimpleNamespace(monitors=())}
    service = Service(("IP", "App"), IPv4Address("192.168.100.101"), definitions=definitions)
    (sentence,) = service.describe_missing_monitors()
    assert sentence.startswith("App has no monitor")
