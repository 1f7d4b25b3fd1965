"""Parse where a node holds an IP address, for the observers and for `Lab.sight`."""

from enum import StrEnum
from typing import NamedTuple

from pydantic import BaseModel, ValidationError

from halab.core.validation import get_adapter


class Place(NamedTuple):
    """Where a node holds an address.

    `prefix` is the length of the network's prefix in bits, and `up` tells whether the interface is
    up. `again` lists further places where the node holds the same address.
    """

    interface: str
    prefix: int
    up: bool = True
    again: tuple[Place, ...] = ()

    def __str__(self) -> str:
        text = f"/{self.prefix} on {self.interface}"
        if not self.up:
            text += ", which is down"
        return " and ".join([text, *map(str, self.again)])


class _Address(BaseModel):
    local: str
    prefixlen: int


class _Link(BaseModel):
    """One interface in the output of `ip -j addr`, which is `{}` without an IPv4 address."""

    ifname: str = ""
    flags: list[str] = []
    addr_info: list[_Address] = []


def parse_addresses(text: str | bytes) -> dict[str, Place] | None:
    """Return address -> place from the output of `ip -j -4 addr`; None for any other text."""
    try:
        links = get_adapter(list[_Link]).validate_json(text)
    except ValidationError, UnicodeEncodeError:
        return None
    places: dict[str, Place] = {}
    for link in links:
        # ip(8) prints a name and flags for each interface with an address, so this is other text.
        if link.addr_info and not (link.ifname and "flags" in link.model_fields_set):
            return None
        for address in link.addr_info:
            place = Place(link.ifname, address.prefixlen, "UP" in link.flags)
            earlier = places.get(address.local)
            if earlier:
                place = earlier._replace(again=(*earlier.again, place))
            places[address.local] = place
    return places


class Sight(StrEnum):
    """What an observer saw of an address on a node. Unknown never counts as not held."""

    HELD = "held"
    NOT_HELD = "not held"
    UNKNOWN = "unknown"
