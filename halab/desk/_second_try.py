"""Before the cell of an exercise runs again, take back what its last try has done.

The exercise's metadata says where to look (`changes`), and which objects of the CIB its task names
(`creates`). The notes about a try lie on the nodes' disks, so they outlive the kernel, and they
follow the cluster through a reset and a restore.
"""

import re
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress

from lxml import etree

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core import _course
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import eventually
from halab.course import exercises
from halab.course.exercises import Exercise
from halab.desk import _node_cells
from halab.lab.lab import Lab
from halab.lab.node import Node

NOTES = "/var/lib/halab-tries"
CIB = "cib"
#: The parts of a configuration that a try can add by themselves.
OBJECTS = (
    "resources//primitive",
    "resources//group",
    "resources//clone",
    "constraints/*",
    "crm_config/*/nvpair",
    "rsc_defaults/*/nvpair",
    "op_defaults/*/nvpair",
)
FAILURE = re.compile(r"(?:fail-count|last-failure)-(.+)#.*")
#: Ends the start of a resource. An agent with wrong parameters may try until its timeout is over.
END_START = """for pid in $(pgrep -f '/ocf/resource[.]d/[^ ]* start$'); do
    grep -qzxF OCF_RESOURCE_INSTANCE=%s /proc/$pid/environ && kill $pid
done"""


@contextmanager
def fresh(lab: Lab, name: str | None, keep: bool = False) -> Iterator[None]:
    """Take back the last try of this exercise, and note what the block changes, for the next.

    With `keep`, the block continues that try, and only what the task names is removed.
    """
    with ExitStack() as notes:
        if name and keep:
            exercise = exercises.find(name)
            if exercise.creates:
                notes.enter_context(_fresh_cib(lab, exercise, keep))
        elif name:
            exercise = exercises.find(name)
            if files := [path for path in exercise.changes if path != CIB]:
                notes.enter_context(_fresh_files(lab, exercise.name, files))
            if CIB in exercise.changes:
                notes.enter_context(_fresh_cib(lab, exercise))
            code = _course.records()[exercise.chapter].code
            if code.exists() and hasattr(_course.code(code), "before_try"):
                _course.code(code).before_try(lab, exercise.name)
        yield


# -- files -----------------------------------------------------------------------------------------


@contextmanager
def _fresh_files(lab: Lab, name: str, files: list[str]) -> Iterator[None]:
    """Put the files back, unless one has changed since the last try: that would be later work."""
    start = f"mkdir -p -m 700 {NOTES}; cd {NOTES}; try=%s; set --{' %s' * len(files)}\n"
    state = 'stat -c %%a:%%U "$@" 2>&1; sha256sum "$@" 2>&1'

    def everywhere(script: str) -> list[bool]:
        def run(node: Node) -> bool:
            with suppress(HalabError):  # the cell may not need the node that is silent
                return node.run(start + script, name, *files).ok
            return False

        return list(lab.each(run, _node_cells.running(lab)).values())

    untouched = all(everywhere(f"({state}) | cmp -s - $try.after"))
    if untouched and not all(everywhere("cmp -s $try.before $try.after")):
        everywhere('tar -tf $try.tar && rm -f "$@" && tar -xf $try.tar -C /')
        print(f"Put back as before your last try: {', '.join(files)}.")
    keep = 'tar -cf $try.tar --ignore-failed-read "$@"'
    everywhere(f"rm -f $try.after; {keep}; ({state}) > $try.before")
    try:
        yield
    finally:
        everywhere(f"({state}) > $try.after")


# -- the CIB ---------------------------------------------------------------------------------------


@contextmanager
def _fresh_cib(lab: Lab, exercise: Exercise, keep: bool = False) -> Iterator[None]:
    """Remove what the last try has added, and what the task names."""
    first, note = lab.nodes[0], f"{NOTES}/{exercise.name}.added"
    try:
        configuration = _configuration(first)
    except StudentError:  # pacemaker does not answer, and the student's own command will say so
        yield
        return
    added = [] if keep else first.run("cat %s", note).stdout.splitlines()
    own = [one for one in objects(configuration) if _mark(one) in added]
    own += [one for one in objects(configuration) if one.get("id") in exercise.creates]
    if removed := remove(configuration, own):
        replace = "cibadmin --replace --scope configuration --xml-pipe"
        first.check_output(replace, input=etree.tostring(configuration))
        print(told(exercise, removed, own))
    resources = [one.get("id", "") for one in removed if one.tag == "primitive"]
    if resources or fail_counts(configuration.getroottree().getroot(), exercise.creates):
        _await_end(lab, {*resources, *exercise.creates})
    before = {one.get("id") for one in objects(configuration)}
    try:
        yield
    finally:
        with suppress(HalabError):  # the cell may have ended the cluster
            new = [one for one in objects(_configuration(first)) if one.get("id") not in before]
            marks = "\n".join(_mark(one) for one in new).encode()
            first.run(f"mkdir -p -m 700 {NOTES}; cat > %s", note, input=marks)


def _configuration(node: Node) -> Element:
    return next(pacemaker.cib(node).iterfind("configuration"))


def objects(configuration: Element) -> list[Element]:
    """The resources, constraints, properties and defaults."""
    return [one for path in OBJECTS for one in configuration.iterfind(path)]


def _mark(one: Element) -> str:
    """What identifies an object. A setting that got another value is no longer the try's."""
    return f"{one.tag} {one.get('id')} {one.get('value', '')!r}"


def remove(configuration: Element, chosen: list[Element]) -> list[Element]:
    """Remove these objects and those that depend on them, and return them all.

    The other members of a group stay, as single resources.
    """
    removed: list[Element] = []
    for one in objects(configuration):
        if any(part in chosen for part in one.iter()):
            removed.append(one)
    gone = {one.get("id") for one in removed}
    for constraint in configuration.iterfind("constraints/*"):
        named = {constraint.get(key) for key in ("rsc", "with-rsc", "first", "then")}
        named |= {reference.get("id") for reference in constraint.iter("resource_ref")}
        if named & gone and constraint not in removed:
            removed.append(constraint)
    resources = next(configuration.iterfind("resources"))
    for one in removed:
        members = [member for member in one if member.tag in ("primitive", "group")]
        resources.extend(members)
    for one in removed:
        parent = one.getparent()
        assert parent is not None
        parent.remove(one)
    return removed


def told(exercise: Exercise, removed: list[Element], own: list[Element]) -> str:
    """Say what is gone, and for each piece of later work, which cell brings it back."""
    makers = {name: one for one in exercises.known().values() for name in one.creates}
    names, later = [], []
    for one in removed:
        name = one.get("name", "") or one.get("id", "")
        maker = makers.get(name)
        if maker and maker != exercise:
            cell = f'the cell of the exercise "{maker.name}" in {maker.chapter}'
        elif one not in own:
            cell = "the cell that made it"
        else:
            names.append(name)
            continue
        kind = one.tag.removeprefix("rsc_")
        later.append(f"The {kind} {name} had to go, too. To bring it back, run {cell} again.")
    earlier = [f"Removed from your last try: {', '.join(names)}."] if names else []
    return "\n".join([*earlier, *later])


def fail_counts(cib: Element, resources: Collection[str]) -> list[tuple[str, str]]:
    """(node, attribute) for each attribute that records a failure of one of these resources."""
    found = []
    for node in cib.iterfind("status/node_state"):
        for pair in node.iterfind("transient_attributes//nvpair"):
            failure = FAILURE.fullmatch(pair.get("name", ""))
            if failure and failure[1] in resources:
                found.append((node.get("uname", ""), failure[0]))
    return found


def _await_end(lab: Lab, resources: set[str]) -> None:
    """Wait until these removed resources have stopped, and their failures are forgotten.

    Otherwise a new resource of the same name would inherit them, and might start nowhere.
    """
    first = lab.nodes[0]

    def end_starts(node: Node) -> None:
        for name in resources:
            node.run(END_START, name)

    def ended() -> bool:
        if not pacemaker.idle(first):
            lab.each(end_starts, _node_cells.running(lab))
            return False
        # Pacemaker drops the history of a removed resource, but may keep its fail counts unseen.
        counts = fail_counts(pacemaker.cib(first), resources)
        for node, name in counts:
            first.run("attrd_updater --node %s --name %s --delete", node, name)
        failures = pacemaker.status(first).failures
        failed = [name for name in resources if any(f"{name}_" in text for text in failures)]
        for name in failed:
            first.run("crm_resource --cleanup --resource %s", name)
        return not counts and not failed

    with suppress(HalabError):  # the checks name what is still in the way
        eventually(ended, within="resource", retry=(StudentError,))
