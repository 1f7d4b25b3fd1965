"""Find the network cards that answer ARP for an address (RFC 826), with arping(8)."""

from collections.abc import Callable

from halab.core.command import Result, quote
from halab.core.errors import LabError


def find_answering_macs(
    run: Callable[[str], Result], interface: str, address: object, *, first: bool = False
) -> set[str]:
    """Return the MAC addresses that answer for an IP address within a second.

    `run` runs a shell command on the machine that has the `interface`. With `first`, arping stops
    at the first answer.

    Raises LabError if arping could not ask. Its exit status is then 1, as when nobody answers, but
    it also prints a reason.
    """
    count_option = "-C 1 " if first else ""
    result = run(quote(f"arping -r -c 2 -W 0.2 -w 1 {count_option}-i %s %s", interface, address))
    reason = result.stderr.strip()
    if not result.ok and reason:
        raise LabError(f"arping could not ask for {address}: {reason}", fix="halab doctor")
    lines = [line.strip().lower() for line in result.stdout.splitlines()]
    return {line for line in lines if line.count(":") == 5}
