"""Find out which nodes the exam's page names, for a client or on a node that does not serve."""

import re
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException

from halab.access import network_guard
from halab.access.http import MAX_PAGE_BYTES
from halab.cluster import effective
from halab.core import answers
from halab.core.errors import HalabError
from halab.core.timeouts import seconds
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import agents
from .chapter_09 import Specification

#: The agents that start Debian's Apache.
APACHE = re.compile(r"ocf:heartbeat:apache|(systemd|service|lsb):apache2(\.service)?")
#: Succeeds if somebody has changed Apache's unit.
OWN_UNIT = "ls -d /etc/systemd/system/apache2.service*"


def find_node_names(lab: Lab, page: str) -> list[str]:
    """Return the nodes that a text names. Host names have no case (RFC 4343)."""
    words = re.findall("[a-z0-9]+", page.lower())
    return [node.name for node in lab if node.name in words]


def fetch_named_nodes(lab: Lab, spec: Specification, timeout: float) -> list[str] | None:
    """Return the nodes that a client's page names; None without a page in `timeout` seconds."""

    def get() -> tuple[bool, list[str]]:
        network_guard.require_reachable(spec.address)
        client = HTTPConnection(str(spec.address), spec.port, timeout=seconds(timeout))
        with suppress(OSError, HTTPException), closing(client):
            client.request("GET", "/")
            response = client.getresponse()
            page = response.read(MAX_PAGE_BYTES).decode("latin-1")
            return response.status == 200, find_node_names(lab, page)
        return False, []

    # The answer is kept under this question, so that `--regrade` needs no lab.
    has_page, names = answers.ask(get, tuple[bool, list[str]], "page at", spec.url)
    return names if has_page else None


def try_apache(node: Node, spec: Specification, web: effective.Resource) -> list[str] | None:
    """Start Apache on trial, apart from the cluster, and return the nodes that its page names.

    Returns None if the trial proves nothing.
    The node's lab must have the specification's address as its virtual IP.
    """
    if not APACHE.fullmatch(web.agent):
        return None
    script = agents.APACHE.replace('"$FETCH" $VIP', f'"$FETCH" $VIP:{spec.port}')
    with suppress(HalabError):  # the check `fenced` finds a node that cannot serve
        if not web.agent.startswith("ocf:") and node.run(OWN_UNIT).ok:
            return None  # the unit may write the page
        answer = agents.run_isolated(node, spec.web_resource, web.params, script)
        status, _, page = answer.stdout.partition("\n")
        if status == "200":
            return find_node_names(node.lab, page)
    return None
