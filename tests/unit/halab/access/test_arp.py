"""Who answers ARP: what arping prints, and how it ends."""

import pytest

from halab.access import arp
from halab.core.command import Result
from halab.core.errors import LabError


def asked(
    status: int = 0, stdout: str = "", stderr: str = "", *, first: bool = False
) -> tuple[set[str], str]:
    """(the cards, the command), when arping ends so."""
    lines = list[str]()

    def run(line: str) -> Result:
        lines.append(line)
        return Result("host", line, status, stdout, stderr)

    return arp.find_answering_macs(run, "br 0", "192.168.100.100", first=first), lines[0]


def test_each_hardware_address_is_returned_once_in_lower_case() -> None:
    text = "52:54:00:9B:D5:11\n52:54:00:9b:d5:12\n52:54:00:9b:d5:11\narping: timeout\n\n"
    assert asked(0, text)[0] == {"52:54:00:9b:d5:11", "52:54:00:9b:d5:12"}


def test_without_an_answer_the_set_is_empty() -> None:
    assert asked(1)[0] == set()


def test_arping_that_cannot_ask_is_an_error() -> None:
    with pytest.raises(LabError, match="No such device"):
        asked(
            1,
            "",
            "arping: libnet_init(LIBNET_LINK, br 0): libnet_check_iface() ioctl: No such device",
        )


def test_the_first_answer_is_enough_when_only_one_is_wanted() -> None:
    assert " -C 1 " in asked(first=True)[1] and " -C " not in asked()[1]
    assert asked()[1].endswith("-i 'br 0' 192.168.100.100")
