"""What chapter 05 does behind its cells."""

from halab.access.http import ask
from halab.cluster import cib_edits
from halab.desk.second_try import END_START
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
PUBLIC, LOCAL = "Listen 80", "Listen 127.0.0.1:80"
LISTENS = r"^\s*Listen\s+(\S+:)?80\s*$"
STATUS = "http://127.0.0.1/server-status"
RESTART = "crm_resource --restart --resource WebSite --timeout 50s"
#: Stays behind when its last attribute goes, and crmsh shows it as a bare `meta`.
EMPTY_META = "//primitive[@id='WebSite']/meta_attributes[@id and not(*)]"
#: Succeeds on a node whose disk has work of this chapter.
HAS_WORK = IN_CIB + "WebSite"


def start_over(lab: Lab) -> None:
    """Remove the resources of this chapter, with their constraints."""
    confirm_start_over(lab, HAS_WORK)
    undo_experiments(lab, any_chapter=True)
    _part_overlapping(lab)
    cib_edits.forget(lab.nodes[0], "WebSite", "Mistake")
    until.gone(lab.nodes[0], "WebSite", "Mistake")
    _open_port(lab)


def before_try(lab: Lab, exercise: str) -> None:
    """A new WebSite starts apart from the address, where Apache could not listen on it."""
    if exercise != "website":
        return
    edit = rf"grep -qE '^\s*Listen\s+{lab.virtual_ip}:80\s*$' {PORTS} && {_only(PUBLIC)}"
    if any(lab.each(lambda node: node.run(edit).ok, _running(lab)).values()):
        print(f"Apache may now start on a node without the address, so {PORTS} says `{PUBLIC}`.")


def _running(lab: Lab) -> tuple[Node, ...]:
    """The nodes that have power and answer."""
    return tuple(node for node in lab if node.state == "running" and node.answers)


def _only(line: str) -> str:
    """A command that puts this line in place of all that listen at port 80."""
    # Replace the first such line, marked with `#` so that it survives the deletion of the others.
    return f"sed -i -E '0,/{LISTENS}/s//{line}#/; /{LISTENS}/d; s/^({line})#/\\1/' {PORTS}"


def has_page(lab: Lab) -> bool:
    """Whether a client outside the nodes gets a page at the virtual IP."""
    return ask(f"http://{lab.virtual_ip}/", 5) is not None


def _open_port(lab: Lab) -> bool:
    """Let Apache listen on every address where only our line is left. Returns whether it was.

    A student may have added a line for the virtual IP, and Apache refuses lines that overlap.
    """
    only_ours = f"test \"$(grep -RhE '{LISTENS}' {PORTS} /etc/apache2/*-enabled)\" = '{LOCAL}'"
    command = f"{only_ours} && sed -i 's/^{LOCAL}$/{PUBLIC}/' {PORTS}"
    return any(lab.each(lambda node: node.run(command).ok, _running(lab)).values())


def _overlap(places: list[str]) -> bool:
    """Whether Apache could not listen at all of these, such as `80` and `127.0.0.1:80`.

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


def _part_overlapping(lab: Lab) -> bool:
    """Replace `Listen` lines with which Apache cannot start. Returns whether there were any."""

    def mend(node: Node) -> bool:
        lines = node.run("grep -E %s %s", LISTENS, PORTS).stdout.splitlines()
        if not _overlap([line.split()[1] for line in lines]):
            return False
        node.check_output(_only(PUBLIC))
        node.run(END_START, "WebSite")  # the agent would wait until its timeout
        return True

    running = _running(lab)
    if not any(lab.each(mend, running).values()):
        return False
    until.idle(running[0])
    running[0].run("crm_resource --cleanup --resource WebSite")
    return True


def _listen_locally(lab: Lab) -> None:
    first, parameter = lab.nodes[0], "crm_resource --resource WebSite --%s-parameter statusurl"
    url = first.run(parameter, "get").stdout.strip()
    if str(lab.virtual_ip) in url:  # such a monitor would notice our fault, and stop Apache
        first.check_output(f"{parameter} --parameter-value %s", "set", STATUS)
        print(f"Your monitor asked {url}. The task asks for {STATUS}, so we have set that first.")
        until.idle(first)
    lab.each(lambda node: node.check_output(_only(LOCAL)))
    first.check_output(RESTART)


def _listen_everywhere(lab: Lab) -> bool:
    # An interrupted restart leaves the resource stopped.
    lab.nodes[0].run("crm_resource --resource WebSite --meta --delete-parameter target-role")
    lab.nodes[0].run("cibadmin --delete-all --force --xpath %s", EMPTY_META)
    overlapped = _part_overlapping(lab)
    until.runs(lab, "WebSite")
    until.idle(lab.nodes[0])
    edited = _open_port(lab)
    unreachable = not has_page(lab)
    if unreachable:
        lab.nodes[0].check_output(RESTART)
    return edited or unreachable or overlapped


trouble = Trouble("green", missing, _listen_locally, _listen_everywhere)
