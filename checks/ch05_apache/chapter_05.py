"""What chapter 05 does behind its cells."""

from halab.access.http import ask
from halab.cluster import pacemaker
from halab.drills import until
from halab.lab.lab import Lab

from ..common.second_run import IN_CIB, ask_first, serving, spare
from ..common.trouble import Trouble
from ..common.web_site import missing

__all__ = ["has_page", "missing", "serving", "spare", "start_over", "trouble"]

PORTS = "/etc/apache2/ports.conf"
PUBLIC, LOCAL = "Listen 80", "Listen 127.0.0.1:80"
RESTART = "crm_resource --restart --resource WebSite --timeout 50s"


def start_over(lab: Lab) -> None:
    """Remove the resources of this chapter, with their constraints."""
    ask_first(lab, IN_CIB + "WebSite")
    pacemaker.forget(lab.nodes[0], "WebSite", "Mistake")
    until.gone(lab.nodes[0], "WebSite", "Mistake")
    _replace(lab, LOCAL, PUBLIC)


def has_page(lab: Lab) -> bool:
    """Whether a client outside the nodes gets a page at the virtual IP."""
    return ask(f"http://{lab.virtual_ip}/", 5) is not None


def _replace(lab: Lab, old: str, new: str) -> bool:
    """Replace a line of Apache's ports on every node. Returns whether any node had it."""
    command = f"grep -qx '{old}' {PORTS} && sed -i 's/^{old}$/{new}/' {PORTS}"
    return any(lab.each(lambda node: node.run(command).ok).values())


def _listen_locally(lab: Lab) -> None:
    _replace(lab, PUBLIC, LOCAL)
    lab.nodes[0].check_output(RESTART)


def _listen_everywhere(lab: Lab) -> bool:
    # An interrupted restart leaves the resource stopped.
    lab.nodes[0].run("crm_resource --resource WebSite --meta --delete-parameter target-role")
    until.runs(lab, "WebSite")
    until.idle(lab.nodes[0])
    edited = _replace(lab, LOCAL, PUBLIC)
    unreachable = not has_page(lab)
    if unreachable:
        lab.nodes[0].check_output(RESTART)
    return edited or unreachable


trouble = Trouble("green", missing, _listen_locally, _listen_everywhere)
