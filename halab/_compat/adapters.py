"""Functions of version 0.1 that have no direct successor. Only `first_release` refers to them."""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import replace
from http.client import HTTPException
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from halab.access import _guard
from halab.access.addresses import Sight
from halab.access.hypervisor import Hypervisor
from halab.cluster import corosync, pacemaker, scheduler, stonith
from halab.cluster.pacemaker import Element, milliseconds, nvpairs, truth
from halab.core.errors import StudentError, UsageError
from halab.core.settings import Settings
from halab.core.template import render
from halab.core.timeouts import eventually
from halab.drills import drill, measure
from halab.drills.heal import _clean_up, heal
from halab.drills.history import History, Sample
from halab.drills.probe import Probe
from halab.host import student_side
from halab.host.lab_host import Host
from halab.lab.engines.base import Engine
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab, current
from halab.lab.node import Node
from halab.lab.observations import Observation, Observer
from halabctl.host.broker.fence_daemon import STRANGER, FenceDaemon
from halabctl.host.engines.selection import CLASSES

if TYPE_CHECKING:
    from nbformat import NotebookNode

    from halab.desk.picture import Picture

#: Sections of corosync.conf that an option of their own tells apart. `parse_conf` leaves them out.
SUBSECTIONS = {"interface", "logger_subsys"}


# -- corosync.conf ---------------------------------------------------------------------------------


def parse_conf(text: str) -> dict[str, str]:
    """corosync.conf as keys of the map, such as `nodelist.node.0.name`. Raises StudentError."""
    found = {}
    number = -1
    for path, line in corosync._walk(text):
        key, _, value = (part.strip() for part in line.partition(":"))
        if line.endswith("{"):
            number += path == ["nodelist", "node"]
        elif not path or not value:
            raise StudentError("corosync.conf is made of sections and options", line, "corosync -t")
        elif SUBSECTIONS.isdisjoint(path):
            numbered = [f"node.{number}" if name == "node" else name for name in path]
            found[".".join([*numbered, key])] = value
    return found


def not_in_force(conf: dict[str, str], cmap: dict[str, str]) -> dict[str, str]:
    """Where the parsed file and the map differ: key -> `FILE, in force RUNNING`."""
    running = dict(cmap)
    running.pop("nodelist.local_node_pos", None)  # corosync adds it
    if "runtime.votequorum.this_node_id" in cmap:  # a reload removes the provider only from the map
        running["quorum.provider"] = "corosync_votequorum"
    found = {}
    for key in sorted({*conf, *running}):
        is_option = any(corosync._option(key)) and SUBSECTIONS.isdisjoint(key.split("."))
        if is_option and conf.get(key) != running.get(key):
            written = conf.get(key, "not in the file")
            found[key] = f"{written}, in force {running.get(key, 'nothing')}"
    return found


# -- the CIB as it is written; `halab.cluster.effective` has the values in force -------------------


def primitive(cib: Element, name: str) -> dict[str, str] | None:
    """A resource's `agent`, its parameters and the interval of its `monitor`; None if unknown."""
    parts = _parts(cib, name)
    if not parts:
        return None
    agent = [parts[0].get(key) for key in ("class", "provider", "type")]
    found = {"agent": ":".join(filter(None, agent))}
    for part in parts:
        found |= pacemaker._pairs(part, "./instance_attributes/nvpair")
    return found | {"monitor": _monitor(parts, "interval")}


def _parts(cib: Element, name: str) -> list[Element]:
    """The template of a resource, then the resource, which overrides it; empty if it is unknown."""
    for element in cib.iter("primitive"):
        if element.get("id") == name:
            template = element.get("template")
            return [*(one for one in cib.iter("template") if one.get("id") == template), element]
    return []


def _monitor(parts: list[Element], attribute: str) -> str:
    """An attribute of the first recurring monitor; empty without one."""
    for part in reversed(parts):
        for op in part.iterfind("./operations/op[@name='monitor']"):
            if truth(op.get("enabled", "true")) and milliseconds(op.get("interval", "0")):
                return op.get(attribute, "")
    return ""


def watched(primitive: dict[str, str]) -> bool:
    """Whether the cluster monitors a resource at least every five minutes."""
    return 0 < milliseconds(primitive.get("monitor", "")) <= 300_000


def patience(cib: Element, name: str) -> str:
    """The timeout of a resource's monitor."""
    return _monitor(_parts(cib, name), "timeout") or default_timeout(cib)


def default_timeout(cib: Element) -> str:
    """The timeout of operations that have none of their own."""
    return nvpairs(cib, "op_defaults").get("timeout", "20s")


def longest_timeout(cib: Element) -> int:
    """The longest timeout of all operations, in ms."""
    given = [op.get("timeout", "") for op in cib.iterfind("./configuration/resources//op")]
    return max(map(milliseconds, [*given, default_timeout(cib)]))


def holding(cib: Element, name: str) -> list[Element]:
    """The clones and groups that contain a resource, the outermost first, and the resource."""
    found = []
    for element in cib.iterfind("./configuration/resources//*[@id]"):
        if name in [one.get("id") for one in (element, *element.iter("primitive"))]:
            found.append(element)
    return found


def meta(cib: Element, name: str) -> dict[str, str]:
    """A resource's meta attributes: its own, else those of its group or clone, else defaults."""
    found = nvpairs(cib, "rsc_defaults")
    for element in holding(cib, name):
        found |= pacemaker._pairs(element, "./meta_attributes/nvpair")
    return found


def ties(cib: Element, name: str) -> list[str]:
    """Ids of the location constraints that concern a resource, or its group or clone."""
    names = {element.get("id", "") for element in holding(cib, name)} | {name}
    found = []
    for location in cib.iterfind("./configuration/constraints/rsc_location"):
        concerned = {location.get("rsc"), *(one.get("id") for one in location.iter("resource_ref"))}
        pattern = location.get("rsc-pattern", "")
        for one in names:
            matches = re.search(pattern.removeprefix("!"), one) is not None
            if pattern and matches != pattern.startswith("!"):
                concerned.add(one)
        if names & concerned:
            found.append(location.get("id", ""))
    return found


def parse_graph(text: str) -> scheduler.Transition:
    """Parse the graph that `crm_simulate --save-graph` writes. Raises StudentError."""
    return scheduler.read_graph(pacemaker.parse(text, "transition_graph"))


# -- fencing ---------------------------------------------------------------------------------------


def fencing_enabled(cib: Element) -> bool:
    """Whether the CIB switches fencing on. Pacemaker 3.0.2 prefers the newer name of the option."""
    options = nvpairs(cib, "crm_config")
    return truth(options.get("fencing-enabled", options.get("stonith-enabled", "true")))


def devices(cib: Element) -> dict[str, stonith.Device]:
    """id -> each fence device in the CIB."""
    found = {}
    for element in cib.iterfind("./configuration/resources//primitive[@class='stonith']"):
        name = element.get("id", "")
        params = primitive(cib, name) or {}
        agent, interval = params.pop("agent").rpartition(":")[2], params.pop("monitor")
        found[name] = stonith.Device(name, agent, params, milliseconds(interval) > 0)
    return found


def key_file(cib: Element) -> str:
    """Where the first fence_xvm device looks for its key."""
    for device in devices(cib).values():
        if device.agent == "fence_xvm":
            return device.params.get("key_file", stonith.KEY)
    return stonith.KEY


def fence_holder(lab: Lab) -> object:
    """Drill only the node that holds the virtual IP, then heal the lab."""
    holder = eventually(lab.holder, within="resource", what=f"one node holds {lab.virtual_ip}")
    try:
        fence_drill = import_module("halab.drills.fence_drill")
        return fence_drill.drill(lab, lab.node(holder or ""), served=True)
    finally:
        heal(lab, settings=False)


def restarted(machines: Any) -> dict[str, float]:
    """node name -> when `fence_drill.Machines` first saw that it was off, or had restarted."""
    return import_module("halab.drills.fence_drill").restarted(machines.snapshots)


def late(machines: Any) -> float | None:
    """Seconds from the victim's next start until corosync ran there."""
    return import_module("halab.drills.fence_drill").late(machines.snapshots, machines.victim.name)


def stranger(device: FenceDevice) -> str:
    """The XML of the machine that is no node."""
    return FenceDaemon(device.lab.host).stranger


def allow_stranger() -> None:
    """Let a notebook define and undefine the stranger through `lab.hypervisor`.

    A notebook's connection to libvirt is read-only, so these two calls ask the broker.
    """
    define, undefine = Hypervisor.define, Hypervisor.undefine

    def define_stranger(self: Hypervisor, xml: str) -> None:
        if student_side.here() and xml == stranger(FenceDevice(current())):
            FenceDevice(current()).define_stranger()
        else:
            define(self, xml)

    def remove_stranger(self: Hypervisor, name: str) -> None:
        if student_side.here() and name == STRANGER:
            FenceDevice(current()).remove_stranger()
        else:
            undefine(self, name)

    Hypervisor.define = define_stranger  # type: ignore[method-assign]
    Hypervisor.undefine = remove_stranger  # type: ignore[method-assign]


# -- drills: a probe held what its history holds now -----------------------------------------------


def tidy(lab: Lab, *, bans: bool = True) -> None:
    """Undo standby, maintenance and, with `bans`, moves. Clean up failures and stray addresses."""
    _clean_up(lab, settings=bans)


def run_drill(lab: Lab, name: str, *, hold: float = drill.HOLD) -> drill.DrillResult:
    """Run a drill. The result also has a `probe` with the drill's history."""
    done = drill.run(lab, name, hold=hold)
    probe = Probe(lab)
    probe.history = done.history
    vars(done)["probe"] = probe  # the result is frozen
    return done


def explain(probe: Probe, victim: Node, *, elsewhere: bool = True) -> measure.Terms:
    """What the gap is made of. The probe keeps the nodes' journals for `timeline`."""
    probe.history = probe.read_journals(victim, elsewhere=elsewhere)
    return measure.explain(probe.history)


def page(probe: Probe, fault: float, victim: str, *, elsewhere: bool) -> float | None:
    """When the page was back after a fault (s); None if it did not come back."""
    history = replace(probe.history, marks=[(fault, "")], victim=victim, elsewhere=elsewhere)
    return measure.page_back(history)


def timeline(probe: Probe) -> Picture:
    """Draw what a probe recorded."""
    from halab.desk import figures  # matplotlib is slow to import, and checks draw nothing

    return figures.timeline(probe.history)


def terms(probe: Probe) -> measure.Terms | None:
    """What `explain` returned; None before that."""
    return measure.explain(probe.history) if probe.history.victim else None


def lost(probe: Probe) -> int:
    """How many requests got no good answer."""
    return sum(sample.node is None for sample in probe.history.samples)


def wrong(probe: Probe) -> list[Sample]:
    """The requests that were answered, but not with the page of a node."""
    return [sample for sample in probe.history.samples if sample.wrong]


def looks(probe: Probe) -> list[Observation]:
    """All observations, in order. Raises UsageError without `holders=True`."""
    if not probe.history.watched:
        fix = "Probe(lab, holders=True)"
        raise UsageError("this probe did not observe who holds the address", fix=fix)
    return probe.history.observations


def holders(probe: Probe) -> dict[float, dict[str, Sight]]:
    """The time of each observation (s) -> node name -> Sight."""
    return {look.at: look.seen for look in looks(probe)}


def blind(probe: Probe) -> dict[str, int]:
    """node name -> how often it could not be observed, if that happened."""
    return dict(Counter(name for look in looks(probe) for name in look.unknown))


def holders_in_turn(observer: Observer) -> list[str]:
    """Who held the address, in order."""
    return History(observations=observer.observations).holders


# -- the lab ---------------------------------------------------------------------------------------


def about(host: Host) -> dict:
    """The record of the lab host as a dictionary. Raises HostDown."""
    return host.record.model_dump(mode="json")


def run_lock(lab: Lab) -> Path:
    """The file that a run locks."""
    return lab.settings.paths.run_lock


def pick_engine(
    name: str, host: Host, hypervisor_for: type[Hypervisor] = Hypervisor
) -> tuple[Engine, Hypervisor | None]:
    """The engine of that name, and its connection to libvirt if it has one."""
    engine = CLASSES[name](host)
    uri = engine.capabilities.libvirt_uri
    if uri:
        vars(engine)["hypervisor"] = hypervisor_for(uri)
    return engine, engine.hypervisor if uri else None


def build_image(image: Any, *, quiet: bool = False) -> None:
    """Build an image unless it is built. `quiet` gives plain lines on a terminal, too."""
    if quiet:
        image.build(print)
    else:
        import_module("halabctl.cli.lab_host_entry").build(image)


def served(lab: Lab, path: str) -> tuple[str, bytes]:
    """Type and body of the page at the virtual IP, or of one that says why there is none."""
    from halabctl.jupyter.live import live_picture

    _guard.require_lab_host(lab.settings)
    try:
        return live_picture.served((str(lab.virtual_ip), 80), path or "/")
    except (OSError, ValueError, HTTPException) as why:
        text = render("no_page.html.j2", virtual_ip=lab.virtual_ip, why=why)
        return live_picture.HTML, text.encode()


# -- editions: nbformat is slow to import, and checks read no notebook -----------------------------


def chapter_facts(name: str) -> dict[str, str]:
    """A chapter's `name`, `title`, `goal` and `needs`."""
    from halab.course import chapters

    facts = chapters.facts(name, _editions().read(name))
    return {key: getattr(facts, key) for key in ("name", "title", "goal", "needs")}


def blank(notebook: NotebookNode, settings: Settings) -> NotebookNode:
    """A chapter with no cell executed, for the lab of these settings."""
    return _for_lab(_editions().unexecuted(notebook), settings)


def edition(notebook: NotebookNode, chapter: str, settings: Settings) -> NotebookNode:
    """The same, with a cell that checks each exercise."""
    return _for_lab(_editions().with_check_cells(notebook, chapter), settings)


def exercises(notebook: NotebookNode, chapter: str, settings: Settings) -> NotebookNode:
    """The same, without solutions."""
    return _for_lab(_editions().student_chapter(notebook, chapter), settings)


def write_student(folder: Path, settings: Settings) -> list[Path]:
    """Write the student's edition. It needs no settings: today's chapters find their lab."""
    return _editions().write_student(folder)


def write_course(folder: Path, settings: Settings) -> list[Path]:
    """The same for a course of nbgrader."""
    return _editions().write_course(folder)


def _editions() -> Any:
    return import_module("halabctl.editions.student_edition")


def _for_lab(notebook: NotebookNode, settings: Settings) -> NotebookNode:
    for cell in notebook.cells:
        if "parameters" in cell.metadata.get("tags", ()):
            cell.source = f'lab_name = "{settings.name}"\nengine = "{settings.engine}"\n'
            cell.source += f"nodes = {settings.nodes}"
    return notebook
