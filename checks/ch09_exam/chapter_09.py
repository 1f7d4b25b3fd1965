"""The exam's specification. The notebook shows it, and the checks read it."""

import random
import secrets
from dataclasses import dataclass
from ipaddress import IPv4Address

from IPython.display import display

from halab.core.errors import StudentError
from halab.core.paths import NOTEBOOKS
from halab.core.settings import Settings
from halab.course import text_layout
from halab.course.incident_files import fill_in
from halab.course.variant import Variant
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab

#: Where the first node gets the key of the fence device.
KEY = "/root/fence_xvm.key"
CUSTOMERS = "archive billing catalog clinic library museum payroll portal shop tickets".split()
#: The last paragraph of every specification.
CLOSING = (
    "The fence device answers `fence_xvm`, and knows each machine by its node's name. Its key is "
    f"in `{KEY}` on the first node. `apt-get install` gives you crmsh or pcs."
)


@dataclass(frozen=True)
class Specification:
    """What one student has to build. `outage` is in seconds."""

    cluster: str
    address_resource: str
    web_resource: str
    address: IPv4Address
    port: int
    preferred: str
    outage: int
    failback: bool
    moves_after_crash: bool

    @property
    def url(self) -> str:
        """Where clients get the page."""
        return f"http://{self.address}:{self.port}/"

    @property
    def title(self) -> str:
        """The heading above the requirements."""
        return f"Specification: the site of the {self.cluster} team"

    @property
    def requirements(self) -> list[str]:
        """The text of each item. The checks name an item by its number, from 1 on."""
        crash = "the site moves to another node, and stays there until a cleanup"
        if not self.moves_after_crash:
            crash = "the cluster starts it again on the same node"
        failback = "the site moves back to it" if self.failback else "the site stays where it is"
        return [
            f"All nodes form one cluster called `{self.cluster}`. Each node has one vote. Nodes "
            "without quorum run no resource.",
            "The nodes encrypt and authenticate the cluster's traffic.",
            "The cluster manages and monitors two resources: the address "
            f"`{self.address_resource}`, and the Apache server `{self.web_resource}`.",
            f"Clients get the page at `{self.url}` from exactly one node. The page names that "
            "node, and no other.",
            "Apache runs only where the address is. It starts after the address, and stops before "
            "it.",
            f"When all nodes start together, the site runs on {self.preferred}.",
            f"If Apache dies, {crash}. The page is back within {self.outage} s, whenever that "
            "happens.",
            f"If the serving node loses its power, the page is back within {self.outage} s.",
            f"When {self.preferred} returns after a failure, {failback}.",
            "A node that stops answering is fenced before another takes over. Two nodes never hold "
            "the address. A fenced node returns by itself. Every node can serve.",
            "After a power failure of the whole site, everything starts by itself, with no failed "
            "action.",
        ]

    def __str__(self) -> str:
        return lay_out_specification(self).plain(text_layout.WIDTH)


def draw_specification(settings: Settings) -> Specification:
    """Return the specification for these settings.

    Its values are random, but the seed comes from the student's variant of the course. So the
    notebook and the checks get the same specification.
    """
    draw = random.Random(f"exam {Variant.from_settings(settings).toml}")  # not for secrets
    name = draw.choice(CUSTOMERS)
    taken = [settings.host_address, settings.virtual_ip]
    taken += [node.address for node in settings.identities]
    free = [address for address in settings.subnet.hosts() if address not in taken]
    return Specification(
        cluster=name,
        address_resource=f"{name}-{draw.choice(('ip', 'vip', 'address'))}",
        web_resource=f"{name}-{draw.choice(('web', 'http', 'site'))}",
        address=draw.choice(free[-50:]),
        port=draw.randrange(8010, 9000, 10),
        preferred=draw.choice(settings.identities).name,
        outage=draw.choice((10, 12, 15)),
        failback=draw.choice((True, False)),
        moves_after_crash=draw.choice((True, False)),
    )


def lay_out_specification(spec: Specification) -> text_layout.Text:
    """Lay out a specification for a notebook: its title, a numbered list, and the closing words."""
    blocks = [("title", spec.title)]
    for number, requirement in enumerate(spec.requirements, 1):
        blocks.append(("item", f"{number:2}. {requirement}"))
    return text_layout.Text(blocks + text_layout.lay_out_prose(CLOSING).blocks)


def begun(lab: Lab) -> bool:
    """Tell whether the lab has the nodes of the exam."""
    first = lab.nodes[0]
    return first.state == "running" and first.run("test -e %s", KEY).ok


def hand_out(lab: Lab) -> None:
    """Start the fence device, and show the specification. Safe to repeat."""
    first = lab.nodes[0]
    if not first.run("test -e %s", KEY).ok:
        if first.run("command -v corosync").ok:
            fix = 'halab.reset("09-exam") makes new ones, and keeps yours for `halab restore`'
            raise StudentError("nodes with a network and nothing else", "they have corosync", fix)
        first.put(secrets.token_bytes(4096), KEY, 0o600)
    if not FenceDevice(lab).running:
        FenceDevice(lab).start(first.get(KEY))
    display(lay_out_specification(draw_specification(lab.settings)))


def build_solution(spec: Specification, tool: str) -> str:
    """Return our solution with the tool `crm` or `pcs`, for a cell on the first node."""
    values = {
        "TOOL": {"crm": "crmsh", "pcs": "pcs"}[tool],
        "CLUSTER": spec.cluster,
        "IP": spec.address_resource,
        "WEB": spec.web_resource,
        "ADDRESS": spec.address,
        "PORT": spec.port,
        "PREFERRED": spec.preferred,
        "STICKINESS": 0 if spec.failback else 100,
        "THRESHOLD": 1 if spec.moves_after_crash else 3,
    }
    text = "".join((NOTEBOOKS / "exam" / f"{name}.sh").read_text() for name in ("nodes", tool))
    return fill_in(text, {name: str(value) for name, value in values.items()})


def solutions(settings: Settings) -> dict[str, str]:
    """Return the name of the only exercise -> its solution."""
    return {"exam": build_solution(draw_specification(settings), "crm")}
