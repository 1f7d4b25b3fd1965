"""The drills of chapter 11's checks. Each node has its own files, so they test every node.

A drill returns its findings: place -> what went wrong there.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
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
def _steering(lab: Lab, resource: str) -> Iterator[Callable[[str, str], None]]:
    """Give the block a function that sets `CONSTRAINT`, and remove the constraint afterwards."""
    first = lab.nodes[0]

    def keep_off(operation: str, name: str) -> None:
        command = "cibadmin --modify --allow-create --scope constraints --xml-text %s"
        first.check_output(command, CONSTRAINT.format(resource, operation, name))

    with undone_by(first, "cibadmin --delete --xpath %s", "//rsc_location[@id='halab-drill']"):
        yield keep_off


def at_every_proxy(lab: Lab, test: Callable[[Places], Findings]) -> Findings:
    """Run a test through every HAProxy, and return the first findings.

    One run covers the holder of the virtual IP, and all that listen at their node's own address.
    If an HAProxy binds only the virtual addresses, its node gets the virtual IP for a further run.
    If its files have changed since it read them, the first run also covers a copy with these files.
    """
    holder, virtual = lab.holder(), str(lab.virtual_ip)
    places, hidden = {VIRTUAL: virtual}, []
    for node in lab:
        if node.name == holder:
            continue
        if is_listening(node.address, 80, WAITS["fact"]):
            places[node.name] = str(node.address)
        else:
            hidden.append(node)
    with ExitStack() as copies:
        for node in lab:
            runs = copies.enter_context(next_start.haproxy_copy(node))
            if runs and is_listening(node.address, next_start.PORT, WAITS["fact"]):
                places[next_start.PLACE_OF_COPY.format(node.name)] = (
                    f"{node.address}:{next_start.PORT}"
                )
        found = test(places)
    if found or not hidden:
        return found
    with _steering(lab, "ClusterIP") as keep_off:
        for node in hidden:
            keep_off("ne", node.name)
            if not wait_for(partial(_serves, lab, node), WAITS["resource"]):
                return {node.name: "no page, neither at its own address nor at the virtual IP"}
            if found := test({node.name: virtual}):
                return found
    return {}


def unloaded(lab: Lab, found: Findings) -> str:
    """The cause if an HAProxy fails a drill that the copy with its files passes; or empty."""
    holder = lab.holder()
    for node in lab:
        fails = node.name in found or (node.name == holder and VIRTUAL in found)
        copy_fails = next_start.PLACE_OF_COPY.format(node.name) in found
        if fails and not copy_fails and next_start.changed(node, "haproxy"):
            return f"the file of {node.name} has changed since its HAProxy read it"
    return ""


def _serves(side: Lab, node: Node) -> bool:
    """Whether this node alone holds an address, and a client gets a page there."""
    return side.holder() == node.name and bool(ask(f"http://{side.virtual_ip}/", PATIENCE))


def _servers(lab: Lab, address: str) -> set[str | None]:
    return {ask(f"http://{address}/", PATIENCE) for _ in range(3 * len(lab.nodes))}


def require_balanced(lab: Lab, places: Places, when: str = "") -> Findings:
    """Raise Mismatch unless all nodes soon get requests at each place. Returns no findings."""

    def left_out() -> dict[str, _findings.IdleBackEnds]:
        found = {}
        for place, address in places.items():
            seen = _servers(lab, address)
            if idle := [node.name for node in lab if node.name not in seen]:
                found[f"at {place}"] = _findings.IdleBackEnds(place, idle)
        return found

    require_soon(
        left_out,
        lambda found: not found,
        within="resource",
        expected=f"pages of all nodes{when}",
        command=f"curl http://{lab.virtual_ip}/",
        says=partial(_findings.unbalanced, lab),
    )
    return {}


# -- back ends that fail ---------------------------------------------------------------------------


def broken_pages(lab: Lab) -> Findings:
    """Where clients still get errors, some time after back ends have begun to refuse the page."""

    def test(places: Places) -> Findings:
        # Each `server` line has its own `check`, so each back end breaks once.
        return _break(lab, places, lab.nodes[-1:]) or _break(lab, places, lab.nodes[:-1])

    return at_every_proxy(lab, test)


def _break(lab: Lab, places: Places, victims: tuple[Node, ...]) -> Findings:
    healthy = {node.name for node in lab if node not in victims}
    waiting = dict(places)

    def noticed() -> bool:
        for place, address in list(waiting.items()):
            if _servers(lab, address) == healthy:
                del waiting[place]
        return not waiting

    with ExitStack() as undo:
        for node in victims:
            progress_events.report_step(f"letting Apache on {node.name} refuse its page")
            mode = node.check_output("stat --format %%a %s", PAGE).strip()
            undo.enter_context(undone_by(node, "chmod %s %s", mode, PAGE))
            node.check_output("chmod 600 %s", PAGE)
        wait_for(noticed, NOTICED)
    require_balanced(lab, places, ", after their pages work again")
    return dict.fromkeys(waiting, "clients still get the error")


def restarted_back_ends(lab: Lab) -> Findings:
    """Where requests fail while each back end restarts."""

    def test(places: Places) -> Findings:
        # Each HAProxy needs its own time to take a back end in again.
        taken_in = partial(require_balanced, lab, places, ", after Apache has started again")
        return _losses(lab, partial(back_ends.restart_each, away=AWAY, then=taken_in), places)

    return at_every_proxy(lab, test)


def crashed_back_end(lab: Lab) -> Findings:
    """Where requests fail when a back end dies before it answers."""
    return at_every_proxy(lab, partial(_losses, lab, back_ends.crash_one))


def _losses(lab: Lab, drill: Callable[[Lab], Requests], places: Places) -> Findings:
    """A busy machine can lose a request by itself, so only a place that loses twice counts."""
    lossy = _lossy(lab, drill, places)
    if lossy:
        lossy &= _lossy(lab, drill, places)
    return dict.fromkeys(sorted(lossy), "some requests failed")


def _lossy(lab: Lab, drill: Callable[[Lab], Requests], places: Places) -> set[str]:
    """The places at which a request fails. The drill itself watches the virtual IP."""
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
            pages = [bool(one.node) for one in probes[place].history.samples]
        else:
            pages = [good for _, good in requests.sent]
        if not pages or not all(pages):
            lossy.add(place)
    return lossy


# -- addresses that follow HAProxy -----------------------------------------------------------------


def wandering_proxy(lab: Lab) -> Findings:
    """Let HAProxy run on one node after the other, and see whether both addresses follow it.

    The places of the findings are "pacemaker" and "keepalived".
    """
    sides = two_addresses.addresses(lab)
    # Without keepalived, we still test the other address.
    found = {name: "no node has it" for name, side in sides.items() if not holder_names(side)}
    home = lab.nodes.index(lab.node(sides["keepalived"].holder() or lab.holder() or 1))
    with _steering(lab, "ProxyClone") as keep_off:
        for heir in lab.nodes[home + 1 :] + lab.nodes[: home + 1]:
            if tested := {name: side for name, side in sides.items() if name not in found}:
                found |= _follow(lab, tested, heir, keep_off)
    wait_for(lambda: len(_proxies(lab)) == len(lab.nodes) and not chapter_11.missing(lab))
    forget_failures(lab.nodes[0])
    return found


def _proxies(lab: Lab) -> tuple[str, ...]:
    return pacemaker.status(lab.nodes[0]).resources.get("Proxy", ())


def _follow(
    lab: Lab, sides: dict[str, Lab], heir: Node, keep_off: Callable[[str, str], None]
) -> Findings:
    """Let only `heir` run HAProxy, and return what is wrong with each address."""
    progress_events.report_step(f"letting only {heir.name} run HAProxy")
    keep_off("ne", heir.name)
    if not wait_for(lambda: _proxies(lab) == (heir.name,), WAITS["resource"]):
        return dict.fromkeys(sides, f"the cluster did not run HAProxy on {heir.name} alone")
    waiting = dict(sides)

    def arrived() -> bool:
        for name, side in list(waiting.items()):
            if _serves(side, heir):
                del waiting[name]
        return not waiting

    wait_for(arrived, WAITS[FOLLOWS], every=FAST_POLL)
    found = {}
    # Look at both addresses first, because `_leaves` moves HAProxy again.
    holders_by_mover = {name: holder_names(side) for name, side in waiting.items()}
    for name, holders in holders_by_mover.items():
        if holders == [heir.name]:
            found[name] = f"{heir.name} took it, but a client gets no page there"
        elif len(holders) != 1:
            found[name] = f"HAProxy ran on {heir.name}; holders of the address: {describe(holders)}"
        elif name == "pacemaker" or not _leaves(sides[name], holders[0], keep_off):
            found[name] = f"it stayed on {holders[0]} without HAProxy"
    return found


def _leaves(side: Lab, name: str, keep_off: Callable[[str, str], None]) -> bool:
    """Whether an address leaves the only node without HAProxy.

    That is enough: a script's `weight` may outweigh the next priority, and not the lowest one.
    """
    progress_events.report_step(f"stopping HAProxy on {name} alone")
    keep_off("eq", name)
    wait_for(lambda: len(_proxies(side)) == len(side.nodes) - 1, WAITS["resource"])
    others = [node for node in side if node.name != name]
    return wait_for(lambda: any(_serves(side, node) for node in others), WAITS[FOLLOWS])
