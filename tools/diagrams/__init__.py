"""The diagrams of the chapters: pictures of ideas, which need no lab.

Each diagram is a function that draws on a `Canvas`. Its docstring names the source of its facts.
Nodes have letters, because each edition of the course has other names and addresses.
"""

from collections.abc import Callable

from . import database, membership, monitoring, network, pacemaker, placement, storage, web
from .canvas import Canvas

#: Name -> the function that draws the diagram.
DIAGRAMS: dict[str, Callable[[], Canvas]] = {
    "lab": network.lab,
    "address": network.address,
    "token": membership.token,
    "quorum": membership.quorum,
    "stack": pacemaker.stack,
    "order": web.order,
    "gap": pacemaker.gap,
    "fencing": pacemaker.fencing,
    "site": web.site,
    "balancer": web.balancer,
    "roles": database.roles,
    "replication": database.replication,
    "acknowledgement": database.acknowledgement,
    "links": membership.links,
    "qdevice": membership.qdevice,
    "tie": membership.tie,
    "pair": membership.pair,
    "race": membership.race,
    "sbd": storage.sbd,
    "drbd": storage.drbd,
    "shadow": placement.shadow,
    "paging": monitoring.paging,
}
