"""Addresses: what `ip -j -4 addr` prints, and anything else."""

from collections.abc import Callable

import pytest

from halab.access.addresses import Place, parse_addresses

LINK = '[{"ifname": "eth0", "flags": %s, "addr_info": [{"local": %s, "prefixlen": %s}]}]'


def test_an_address_is_held_on_its_interface_with_its_prefix() -> None:
    found = parse_addresses(LINK % ('["UP"]', '"10.0.0.1"', 24))
    assert found == {"10.0.0.1": Place("eth0", 24, True)}


def test_an_address_on_three_interfaces_names_them_all() -> None:
    link = '{"ifname": "eth%s", "flags": ["UP"], "addr_info": [{"local": "a", "prefixlen": 8}]}'
    found = parse_addresses(f"[{link % 0}, {link % 1}, {link % 2}]") or {}
    assert str(found["a"]) == "/8 on eth0 and /8 on eth1 and /8 on eth2"


def test_addresses_of_a_node_without_the_virtual_ip(captured: Callable[[str], str]) -> None:
    found = parse_addresses(captured("addr.json"))
    assert found is not None
    assert "127.0.0.1" in found
    assert "192.168.100.100" not in found


def test_addresses_of_the_holder_have_the_virtual_ip_besides_its_own(
    captured: Callable[[str], str],
) -> None:
    assert parse_addresses(captured("addr-holder.json")) == {
        "127.0.0.1": Place("lo", 8),
        "192.168.100.10": Place("eth0", 24),
        "192.168.100.100": Place("eth0", 32),
    }


def test_an_interface_that_is_switched_off_holds_its_address_and_says_so(
    captured: Callable[[str], str],
) -> None:
    found = parse_addresses(captured("addr.json").replace('"UP","LOWER_UP"', '"NO-CARRIER"')) or {}
    assert str(found["192.168.100.12"]) == "/24 on eth0, which is down"


def test_an_address_that_stands_twice_on_one_node_is_told_twice() -> None:
    text = '[{"ifname": "eth0", "flags": ["UP"], "addr_info": [%s, %s]}]'
    address = '{"local": "10.0.0.1", "prefixlen": %s}'
    found = parse_addresses(text % (address % 32, address % 24)) or {}
    assert str(found["10.0.0.1"]) == "/32 on eth0 and /24 on eth0"


def test_a_link_without_addresses_holds_none() -> None:
    assert parse_addresses('[{"ifname": "eth0"}, {}]') == {}


@pytest.mark.parametrize(
    "text",
    [
        "",
        "nsenter: cannot open /proc/7/ns/net",
        "[{",
        '{"a": 1}',
        '[{"addr_info": [{}]}]',
        "[1]",
        "3",
        LINK % ("1", '"a"', 1),
        LINK % ('["UP"]', "[]", 1),
        LINK % ('["UP"]', '"a"', '"many"'),
        LINK % ('["UP"]', '"a"', "1e999"),
        LINK % ('["UP"]', '"a"', "9" * 5000),
        '[{"addr_info": [{"local": "a", "prefixlen": 1}]}]',
        "[" * 100_000,
        "\x00",
        "\udcff",
        b"\xff",
    ],
)
def test_any_other_output_is_unknown_and_not_empty(text: str | bytes) -> None:
    assert parse_addresses(text) is None
