"""The drills of chapter 11's checks. Each node has its own files, so they test every HAProxy.

A *place* is where a client reaches one HAProxy: the virtual IP, a node's own address, or a copy of
a node's HAProxy. A drill returns place -> what went wrong there, and a grading stores that under
the name of the drill's function.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial

from halab.access.http import ask, is_listening
from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.timeouts import WAITS
from halab.drills.drill_notes import undone_by
from halab.drills.probe import Probe
from halab.grading.expect import describe, holder_names, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.crash_test import FAST_POLL, wait_for
from ..common.drill_steps import forget_failures
from . import _findings, back_ends, chapter_11, next_start, two_addresses
from .back_ends import PATIENCE, Requests
from .chapter_11 import PAGE

#: The name of a place -> the address at which a client reaches one HAProxy.
Places = dict[str, str]
#: The name of a place -> what went wrong there.
Findings = dict[str, str]
VIRTUAL = "the virtual IP"
#: Seconds until a broken back end gets no requests: the task's 10, and time for our own requests.
NOTICED = 12
#: Seconds that a restart keeps a back end away: longer than a client waits for its page.
AWAY = PATIENCE + 0.5
#: The wait for an address to follow HAProxy. The tasks name its length.
FOLLOWS = "http"
#: A constraint that keeps a resource off the nodes whose name is (eq) or is not (ne) this one.
#: One change of it moves the resource in one transition.
CONSTRAINT = (
    '<rsc_location id="halab-drill" rsc="{}"><rule id="halab-drill-rule" score="-INFINITY">'
    '<expression id="halab-drill-node" attribute="#uname" operation="{}" value="{}"/>'
    "</rule></rsc_location>"
)


# -- every HAProxy ---------------------------------------------------------------------------------


@contextmanager
def _steer(lab: Lab, resource: str) -> Iterator[Callable[[str, str], None]]:
    """Give the block a function that keeps a resource off nodes, and lift that ban afterwards.

    Called with `eq` and a node's name, the function bans the resource from that node. With `ne`, it
    bans it from all other nodes. Each call replaces the ban of the one before it.
    """
    first = lab.nodes[0]

    def keep_off(operation: str, name: str) -> None:
        command = "cibadmin --modify --allow-create --scope constraints --xml-text %s"
        first.check_output(command, CONSTRAINT.format(resource, operation, name))

    with undone_by(first, "cibadmin --delete --xpath %s", "//rsc_location[@id='halab-drill']"):
        yield keep_off


def run_at_every_proxy(lab: Lab, test: Callable[[Places], Findings]) -> Findings:
    """Run a test through every HAProxy, and return the first findings.

    One run covers the holder of the virtual IP, and all that listen at their node's own address.
    If an HAProxy binds only the virtual addresses, its node gets the virtual IP for a further run.
    If its files have changed since it read them, the first run also covers a copy with these files.
    """
    holder, virtual = lab.holder(), str(lab.virtual_ip)
    places, only_at_virtual_ip = {VIRTUAL: virtual}, []
    for node in lab:
        if node.name == holder:
            continue
        if is_listening(node.address, 80, WAITS["fact"]):
            places[node.name] = str(node.address)
        else:
            only_at_virtual_ip.append(node)
    with ExitStack() as copies:
        for node in lab:
            runs = copies.enter_context(next_start.run_haproxy_copy(node))
            if runs and is_listening(node.address, next_start.PORT, WAITS["fact"]):
                places[next_start.PLACE_OF_COPY.format(node.name)] = (
                    f"{node.address}:{next_start.PORT}"
                )
        findings = test(places)
    if findings or not only_at_virtual_ip:
        return findings
    with _steer(lab, "ClusterIP") as keep_off:
        for node in only_at_virtual_ip:
            keep_off("ne", node.name)
            if not wait_for(partial(_serves, lab, node), WAITS["resource"]):
                return {node.name: "no page, neither at its own address nor at the virtual IP"}
            if findings := test({node.name: virtual}):
                return findings
    return {}


def find_unloaded_file(lab: Lab, findings: Findings) -> str:
    """Say which node's HAProxy has not read its corrected file; empty if there is none.

    We conclude that if the running HAProxy failed a drill, its files have changed, and the copy
    with the present files did not fail.
    """
    holder = lab.holder()
    for node in lab:
        fails = node.name in findings or (node.name == holder and VIRTUAL in findings)
        copy_fails = next_start.PLACE_OF_COPY.format(node.name) in findings
        if fails and not copy_fails and next_start.has_changed_files(node, "haproxy"):
            return f"the file of {node.name} has changed since its HAProxy read it"
    return ""


def _serves(side: Lab, node: Node) -> bool:
    """Tell whether this node alone holds the address of `side`, and a client gets a page there."""
    return side.holder() == node.name and bool(ask(f"http://{side.virtual_ip}/", PATIENCE))


def _sample_servers(lab: Lab, address: str) -> set[str | None]:
    return {ask(f"http://{address}/", PATIENCE) for _ in range(3 * len(lab.nodes))}


def require_balanced(lab: Lab, places: Places, when: str = "") -> Findings:
    """Raise Mismatch unless all nodes soon get requests at each place.

    The result is always empty, so that this can be a test for `run_at_every_proxy`.
    """

    def find_idle() -> dict[str, _findings.IdleBackEnds]:
        idle_by_place = {}
        for place, address in places.items():
            servers = _sample_servers(lab, address)
            if idle := [node.name for node in lab if node.name not in servers]:
                idle_by_place[f"at {place}"] = _findings.IdleBackEnds(place, idle)
        return idle_by_place

    require_soon(
        find_idle,
        lambda idle_by_place: not idle_by_place,
        within="resource",
        expected=f"pages of all nodes{when}",
        command=f"curl http://{lab.virtual_ip}/",
        says=partial(_findings.explain_unbalanced, lab),
    )
    return {}


# -- back ends that fail ---------------------------------------------------------------------------


def broken_pages(lab: Lab) -> Findings:
    """Let each back end refuse its page, and return where clients keep getting the error."""

    def test(places: Places) -> Findings:
        # Each `server` line has its own `check`, so each back end breaks once.
        return _break_pages(lab, places, lab.nodes[-1:]) or _break_pages(
            lab, places, lab.nodes[:-1]
        )

    return run_at_every_proxy(lab, test)


def _break_pages(lab: Lab, places: Places, victims: tuple[Node, ...]) -> Findings:
    """Let the `victims` refuse their pages, and return the places that keep using them."""
    healthy = {node.name for node in lab if node not in victims}
    waiting = dict(places)

    def have_all_noticed() -> bool:
        for place, address in list(waiting.items()):
            if _sample_servers(lab, address) == healthy:
                del waiting[place]
        return not waiting

    with ExitStack() as undo:
        for node in victims:
            progress_events.report_step(f"letting Apache on {node.name} refuse its page")
            mode = node.check_output("stat --format %%a %s", PAGE).strip()
            undo.enter_context(undone_by(node, "chmod %s %s", mode, PAGE))
            node.check_output("chmod 600 %s", PAGE)
        wait_for(have_all_noticed, NOTICED)
    require_balanced(lab, places, ", after their pages work again")
    return dict.fromkeys(waiting, "clients still get the error")


def restarted_back_ends(lab: Lab) -> Findings:
    """Restart each back end, and return the places at which requests fail."""

    def test(places: Places) -> Findings:
        # Each HAProxy needs its own time to take a back end in again.
        taken_in = partial(require_balanced, lab, places, ", after Apache has started again")
        return _find_repeated_losses(
            lab, partial(back_ends.restart_each, away=AWAY, then=taken_in), places
        )

    return run_at_every_proxy(lab, test)


def crashed_back_end(lab: Lab) -> Findings:
    """Kill a back end before it answers, and return the places at which requests fail."""
    return run_at_every_proxy(lab, partial(_find_repeated_losses, lab, back_ends.crash_one))


def _find_repeated_losses(lab: Lab, drill: Callable[[Lab], Requests], places: Places) -> Findings:
    """Return the places that lose requests in two runs of a drill.

    One run would not do, because a busy machine can lose a request by itself.
    """
    lossy = _find_lossy_places(lab, drill, places)
    if lossy:
        lossy &= _find_lossy_places(lab, drill, places)
    return dict.fromkeys(sorted(lossy), "some requests failed")


def _find_lossy_places(lab: Lab, drill: Callable[[Lab], Requests], places: Places) -> set[str]:
    """Run a drill once, and return the places at which a request fails.

    The drill itself watches the virtual IP, and we add a probe for each other place.
    """
    require_balanced(lab, places)
    probes = {}
    with ExitStack() as watching:
        for place, address in places.items():
            if address != str(lab.virtual_ip):
                probe = Probe(lab, every=0.08, timeout=PATIENCE, after=0)
                probe.url = f"http://{address}/"
                probes[place] = watching.enter_context(probe)
        requests = drill(lab)
    require_balanced(lab, places, ", after Apache has started again")
    lossy = set()
    for place in places:
        if place in probes:
            pages = [bool(sample.node) for sample in probes[place].history.samples]
        else:
            pages = [good for _, good in requests.sent]
        if not pages or not all(pages):
            lossy.add(place)
    return lossy


# -- addresses that follow HAProxy -----------------------------------------------------------------


@dataclass(frozen=True)
class LeftBehind:
    """How an address has failed to follow HAProxy, and the node to look at, if we know one."""

    text: str
    node: str = ""


def wandering_proxy(lab: Lab) -> dict[str, LeftBehind]:
    """Let HAProxy run on one node after the other, and see whether both addresses follow it.

    Returns what went wrong, under the name of the address's mover: "pacemaker" or "keepalived".
    """
    sides = two_addresses.get_labs_by_mover(lab)
    # Without keepalived, we still test the other address.
    findings = {
        name: LeftBehind("no node has it") for name, side in sides.items() if not holder_names(side)
    }
    home_index = lab.nodes.index(lab.node(sides["keepalived"].holder() or lab.holder() or 1))
    with _steer(lab, "ProxyClone") as keep_off:
        for heir in lab.nodes[home_index + 1 :] + lab.nodes[: home_index + 1]:
            if tested := {name: side for name, side in sides.items() if name not in findings}:
                findings |= _check_addresses_follow(lab, tested, heir, keep_off)
    wait_for(lambda: len(_list_proxy_nodes(lab)) == len(lab.nodes) and not chapter_11.missing(lab))
    forget_failures(lab.nodes[0])
    return findings


def _list_proxy_nodes(lab: Lab) -> tuple[str, ...]:
    return pacemaker.status(lab.nodes[0]).resources.get("Proxy", ())


def _check_addresses_follow(
    lab: Lab, sides: dict[str, Lab], heir: Node, keep_off: Callable[[str, str], None]
) -> dict[str, LeftBehind]:
    """Let only `heir` run HAProxy, and return what is wrong with each address.

    `sides` maps "pacemaker" or "keepalived" to a view of the lab whose virtual IP is the address
    that this program moves. The result has the same keys. `keep_off` comes from `_steer`.
    """
    progress_events.report_step(f"letting only {heir.name} run HAProxy")
    keep_off("ne", heir.name)
    if not wait_for(lambda: _list_proxy_nodes(lab) == (heir.name,), WAITS["resource"]):
        text = f"the cluster did not run HAProxy on {heir.name} alone"
        return dict.fromkeys(sides, LeftBehind(text, heir.name))
    waiting = dict(sides)

    def have_arrived() -> bool:
        for name, side in list(waiting.items()):
            if _serves(side, heir):
                del waiting[name]
        return not waiting

    wait_for(have_arrived, WAITS[FOLLOWS], every=FAST_POLL)
    findings = {}
    # Look at both addresses first, because the last test moves HAProxy again.
    holders_by_mover = {name: holder_names(side) for name, side in waiting.items()}
    for name, holders in holders_by_mover.items():
        if holders == [heir.name]:
            text = f"{heir.name} took it, but a client gets no page there"
            findings[name] = LeftBehind(text, heir.name)
        elif len(holders) != 1:
            text = f"HAProxy ran on {heir.name}; holders of the address: {describe(holders)}"
            findings[name] = LeftBehind(text, heir.name)
        elif name == "pacemaker" or not _does_address_leave(sides[name], holders[0], keep_off):
            findings[name] = LeftBehind(f"it stayed on {holders[0]} without HAProxy", holders[0])
    return findings


def _does_address_leave(side: Lab, name: str, keep_off: Callable[[str, str], None]) -> bool:
    """Stop HAProxy on the node `name` alone, and tell whether the address leaves that node.

    This is keepalived's second chance. Its test script may only lower a node's priority by a
    `weight`. That can be enough to lose against the next node, but not against the one with the
    lowest priority, and we accept such an answer.
    """
    progress_events.report_step(f"stopping HAProxy on {name} alone")
    keep_off("eq", name)
    wait_for(lambda: len(_list_proxy_nodes(side)) == len(side.nodes) - 1, WAITS["resource"])
    others = [node for node in side if node.name != name]
    return wait_for(lambda: any(_serves(side, node) for node in others), WAITS[FOLLOWS])
