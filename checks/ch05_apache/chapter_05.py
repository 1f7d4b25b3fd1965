"""The code behind the cells of chapter 05: its reset and its diagnosis."""

from halab.access.http import ask
from halab.cluster import cib_edits
from halab.desk.second_try import KILL_START_SCRIPT
from halab.drills import until
from halab.experiments.undo import undo_experiments
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.starting_state import IN_CIB, confirm_start_over
from ..common.web_site import missing
from ..trouble import Trouble
from .experiments import EXPERIMENTS as EXPERIMENTS

__all__ = ["missing", "start_over", "trouble"]

PORTS = "/etc/apache2/ports.conf"
LISTEN_EVERYWHERE, LISTEN_LOCALLY = "Listen 80", "Listen 127.0.0.1:80"
#: A line that lets Apache listen at port 80, of any address.
LISTENS = r"^\s*Listen\s+(\S+:)?80\s*$"
STATUS_URL = "http://127.0.0.1/server-status"
RESTART = "crm_resource --restart --resource WebSite --timeout 50s"
#: Selects an empty set of WebSite's meta attributes. Such a set stays behind when its last
#: attribute is deleted, and crmsh shows it as a bare `meta`.
EMPTY_META = "//primitive[@id='WebSite']/meta_attributes[@id and not(*)]"
#: Succeeds on a node whose disk has work of this chapter.
HAS_WORK = IN_CIB + "WebSite"


def start_over(lab: Lab) -> None:
    """Remove the resources of this chapter, with their constraints."""
    confirm_start_over(lab, HAS_WORK)
    undo_experiments(lab, any_chapter=True)
    _replace_overlapping_lines(lab)
    cib_edits.remove_from_cluster(lab.nodes[0], "WebSite", "Mistake")
    until.gone(lab.nodes[0], "WebSite", "Mistake")
    _open_port(lab)


def before_try(lab: Lab, exercise: str) -> None:
    """Before the exercise `website`, undo a `Listen` at only the virtual IP.

    A new WebSite may start on another node than the address, where Apache could not listen on it.
    """
    if exercise != "website":
        return
    listens_at_virtual_ip = rf"grep -qE '^\s*Listen\s+{lab.virtual_ip}:80\s*$' {PORTS}"
    edit = f"{listens_at_virtual_ip} && {_build_listen_edit(LISTEN_EVERYWHERE)}"
    if any(lab.each(lambda node: node.run(edit).ok, _list_running_nodes(lab)).values()):
        print(
            f"Apache may now start on a node without the address, so {PORTS} says "
            f"`{LISTEN_EVERYWHERE}`."
        )


def _list_running_nodes(lab: Lab) -> tuple[Node, ...]:
    """Return the nodes that have power and answer."""
    return tuple(node for node in lab if node.state == "running" and node.answers)


def _build_listen_edit(line: str) -> str:
    """Return a command that puts this line in place of all that listen at port 80."""
    # Replace the first such line, marked with `#` so that it survives the deletion of the others.
    return f"sed -i -E '0,/{LISTENS}/s//{line}#/; /{LISTENS}/d; s/^({line})#/\\1/' {PORTS}"


def has_page(lab: Lab) -> bool:
    """Tell whether a client outside the nodes gets a page at the virtual IP."""
    return ask(f"http://{lab.virtual_ip}/", 5) is not None


def _open_port(lab: Lab) -> bool:
    """Let Apache listen on every address, on nodes where our fault is the only `Listen` line.

    Return whether there was such a node. The others stay as they are: a student may have added a
    line for the virtual IP, and Apache refuses lines that overlap.
    """
    only_ours = (
        f"test \"$(grep -RhE '{LISTENS}' {PORTS} /etc/apache2/*-enabled)\" = '{LISTEN_LOCALLY}'"
    )
    command = f"{only_ours} && sed -i 's/^{LISTEN_LOCALLY}$/{LISTEN_EVERYWHERE}/' {PORTS}"
    return any(lab.each(lambda node: node.run(command).ok, _list_running_nodes(lab)).values())


def _has_overlap(places: list[str]) -> bool:
    """Tell whether Apache could not listen at all of these, such as `80` and `127.0.0.1:80`.

    On Debian, `[::]:80` takes IPv4 too. Apache then skips `0.0.0.0:80`, but no other IPv4 address
    (`open_listeners` in its server/listen.c).
    """
    distinct = set(places)
    if len(distinct) < len(places):
        return True
    if distinct == {"0.0.0.0:80", "[::]:80"}:
        return False
    if distinct & {"80", "*:80", "[::]:80"}:
        return len(places) > 1
    ipv4_places = [place for place in places if not place.startswith("[")]
    return "0.0.0.0:80" in places and len(ipv4_places) > 1


def _replace_overlapping_lines(lab: Lab) -> bool:
    """Replace `Listen` lines with which Apache cannot start. Returns whether there were any."""

    def mend(node: Node) -> bool:
        lines = node.run("grep -E %s %s", LISTENS, PORTS).stdout.splitlines()
        if not _has_overlap([line.split()[1] for line in lines]):
            return False
        node.check_output(_build_listen_edit(LISTEN_EVERYWHERE))
        node.run(KILL_START_SCRIPT, "WebSite")  # the agent would wait until its timeout
        return True

    running = _list_running_nodes(lab)
    if not any(lab.each(mend, running).values()):
        return False
    until.idle(running[0])
    running[0].run("crm_resource --cleanup --resource WebSite")
    return True


def _listen_locally(lab: Lab) -> None:
    """Plant the fault: Apache listens only at 127.0.0.1, where its monitor still succeeds."""
    first, parameter = lab.nodes[0], "crm_resource --resource WebSite --%s-parameter statusurl"
    url = first.run(parameter, "get").stdout.strip()
    if str(lab.virtual_ip) in url:  # such a monitor would notice our fault, and stop Apache
        first.check_output(f"{parameter} --parameter-value %s", "set", STATUS_URL)
        print(
            f"Your monitor asked {url}. The task asks for {STATUS_URL}, so we have set that first."
        )
        until.idle(first)
    lab.each(lambda node: node.check_output(_build_listen_edit(LISTEN_LOCALLY)))
    first.check_output(RESTART)


def _listen_everywhere(lab: Lab) -> bool:
    """Let clients reach Apache again, and return whether anything had to be repaired."""
    # An interrupted restart leaves the resource stopped.
    lab.nodes[0].run("crm_resource --resource WebSite --meta --delete-parameter target-role")
    lab.nodes[0].run("cibadmin --delete-all --force --xpath %s", EMPTY_META)
    overlapped = _replace_overlapping_lines(lab)
    until.runs(lab, "WebSite")
    until.idle(lab.nodes[0])
    edited = _open_port(lab)
    unreachable = not has_page(lab)
    if unreachable:
        lab.nodes[0].check_output(RESTART)
    return edited or unreachable or overlapped


trouble = Trouble("green", missing, _listen_locally, _listen_everywhere)
