"""Before the cell of an exercise runs again, take back what its last try has done.

The exercise's metadata says where to look (`changes`), and which objects of the CIB its task names
(`creates`). The notes about a try lie on the nodes' disks, so they outlive the kernel, and they
follow the cluster through a reset and a restore.
"""

import re
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from copy import deepcopy

from lxml import etree

from halab.cluster import cib_edits, pacemaker
from halab.cluster.pacemaker import Element
from halab.core import manifests
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import eventually
from halab.course import exercises
from halab.course.exercises import Exercise
from halab.desk import _node_cells
from halab.drills import until
from halab.lab.lab import Lab
from halab.lab.node import Node
lazy from halab.experiments.undo import restore_saved_configuration

#: The folder on each node that has the notes about each exercise's last try.
NOTES = "/var/lib/halab-tries"
#: In an exercise's `changes`, this word stands for the configuration; all others are files.
CIB = "cib"
#: The first chapter with a CIB. Before it, a node may not answer yet, and SSH would wait for it.
WITH_CIB = "03"
#: The name of a node attribute that records a failure; the group is the resource.
FAILURE = re.compile(r"(?:fail-count|last-failure)-(.+)#.*")
#: Ends the start of a resource. An agent with wrong parameters may try until its timeout is over.
END_START = """for pid in $(pgrep -f '/ocf/resource[.]d/[^ ]* start$'); do
    grep -qzxF OCF_RESOURCE_INSTANCE=%s /proc/$pid/environ && kill $pid
done"""
#: Objects that only an exercise's `undo` removes.
UNDONE = ("acls/*", "alerts/alert")
#: Follows the lines that say what was taken back. The merge looks for "from your last try".
STAYS = "Anything else from your last try stays, such as a user, a package or a reload."
#: The configuration before an exercise's last try, and after it.
Try = tuple[Element, Element]


@contextmanager
def fresh(
    lab: Lab, exercise: Exercise, run: Callable[[str], object], keep: bool = False
) -> Iterator[None]:
    """Take back the last try of this exercise, and note what the block changes, for the next.

    `run` runs the exercise's `undo` where its cell runs. With `keep`, the block continues the last
    try, and only what the task names is removed.
    """

    def undo() -> None:
        if exercise.undo:
            run(exercise.undo)

    if exercise.chapter >= WITH_CIB:
        restore_saved_configuration(lab)
    with ExitStack() as notes:
        files = [path for path in exercise.changes if path != CIB]
        undone = False
        if files and not keep:
            key, later = exercises.unique_key(exercise), _later_edits(exercise)
            undone |= notes.enter_context(_fresh_files(lab, key, files, later))
        if CIB in exercise.changes:
            undone |= notes.enter_context(_fresh_cib(lab, exercise, undo, keep))
        else:
            undo()
        if undone:
            print(STAYS)
        code = manifests.read_all()[exercise.chapter].code
        if (
            not keep
            and code.exists()
            and hasattr(manifests.import_course_module(code), "before_try")
        ):
            manifests.import_course_module(code).before_try(lab, exercise.name)
        yield


# -- files -----------------------------------------------------------------------------------------


def _later_edits(exercise: Exercise) -> str:
    """What a student must know whose cell writes a whole file over the work of later exercises."""
    own = exercises.list_in_chapter(exercise.chapter)
    later = own[own.index(exercise) + 1 :] if exercise.edits_file else []
    files = set(exercise.changes) - {CIB}
    names = [f'"{other.name}"' for other in later if files & set(other.changes)]
    if not names:
        return ""
    return (
        "The file has changed since your last try, and this cell may undo those changes. If you "
        f"have answered {' or '.join(names)}, run your last answer again before you copy the file."
    )


@contextmanager
def _fresh_files(lab: Lab, name: str, files: list[str], if_changed: str = "") -> Iterator[bool]:
    """Put the files back, unless one has changed since the last try: that would be later work.

    Only the nodes on which that try changed them count, because the next cell may have copied them
    to the others. Gives whether it has put anything back.
    """
    # Each script begins in NOTES, with the exercise in $try and the files in "$@". There, $try.tar
    # has the files from before a try, and $try.before and $try.after list their state around it.
    start = f"mkdir -p -m 700 {NOTES}; cd {NOTES}; try=%s; set --{' %s' * len(files)}\n"
    state = 'find "$@" -printf "%%p %%m %%u %%l\\n" -type f -exec sha256sum {} + 2>&1 | sort'

    def everywhere(script: str) -> list[bool]:
        def run(node: Node) -> bool:
            with suppress(HalabError):  # the cell may not need the node that is silent
                return node.run(start + script, name, *files).ok
            return False

        return list(lab.each(run, _node_cells.running(lab)).values())

    same = "cmp -s $try.before $try.after"
    untouched = all(everywhere(f"{same} || ({state}) | cmp -s - $try.after"))
    restores = untouched and not all(everywhere(same))
    if restores:
        everywhere(f'! {same} && tar -tf $try.tar && rm -rf "$@" && tar -xf $try.tar -C /')
        print(f"halab has undone what your last try changed in {', '.join(files)}.")
    elif if_changed and not untouched and any(everywhere("test -e $try.after")):
        print(if_changed)
    keep = 'tar -cf $try.tar --ignore-failed-read "$@"'
    everywhere(f"rm -f $try.after; {keep}; ({state}) > $try.before")
    try:
        yield restores
    finally:
        everywhere(f"({state}) > $try.after")


# -- the CIB ---------------------------------------------------------------------------------------


@contextmanager
def _fresh_cib(
    lab: Lab, exercise: Exercise, undo: Callable[[], None], keep: bool
) -> Iterator[bool]:
    """Take back the last try, and remove what the task names. Gives whether there was anything."""
    first = lab.nodes[0]
    try:
        found = cib_edits.read(first)
    except HalabError:  # pacemaker does not answer, and the student's own command will say so
        undo()
        yield False
        return
    tries = _tries(first)
    last = tries.get(exercises.unique_key(exercise))
    undo()
    present = cib_edits.read(first) if exercise.undo else found
    start = deepcopy(present)
    if last and not keep:
        cib_edits.take_back(start, *last)
    cib_edits.remove(start, exercise.creates)
    if names := cib_edits.changed(present, start):
        if last and (edited := set(names) & set(cib_edits.changed(last[1], present))):
            copy = cib_edits.keep(first, present)
            print(f"Your later changes of {', '.join(sorted(edited))} are saved in {copy}.")
        cib_edits.write(first, start)
    if text := told(exercise, found, start, tries):
        print(text)
    _forget_failures(lab, exercise, found, start)
    try:
        yield bool(text)
    finally:
        with suppress(HalabError):  # the cell may have ended the cluster
            note = etree.Element("try", exercise=exercises.unique_key(exercise))
            before_try = last[0] if last and keep else start
            note.extend([before_try, cib_edits.read(first)])
            write = f"mkdir -p -m 700 {NOTES}; cd {NOTES} && cat > new && mv new %s.xml"
            first.run(write, exercises.unique_key(exercise), input=etree.tostring(note))


def _tries(node: Node) -> dict[str, Try]:
    """The last try of each exercise. A power cut may have damaged a note, which is then lost."""
    found = {}
    for text in node.run(f"cat {NOTES}/*.xml").stdout.split("<try ")[1:]:
        with suppress(StudentError):
            note = pacemaker.parse(f"<try {text}", "try")
            found[note.get("exercise", "")] = note[0], note[1]
    return found


def told(exercise: Exercise, found: Element, start: Element, tries: dict[str, Try]) -> str:
    """Say what was taken back, and for each piece of later work, which cell brings it back."""
    old, new = cib_edits.objects(found), cib_edits.objects(start)
    known = list(exercises.read_all().values())
    removed = [name for name in _undoable(found) if name not in _undoable(start)]
    restored, later = [], []
    own = _work_of(exercise, tries)
    lost: dict[Exercise, list[str]] = {one: [] for one in known[known.index(exercise) + 1 :]}
    # The repair of a planted fault is no work that a new object would lack.
    work = {one: _work_of(one, tries) for one in lost if one.kind != "diagnose"}
    for key in cib_edits.changed(found, start):
        name = (old | new)[key].get("name", key)
        if key in new:
            restored.append(_restored(name, new[key]))
            continue
        makers = [one for one in work if key in work[one]]
        for maker in makers:
            lost[maker].append(name)
        if key in own:
            removed.append(name)
        elif not makers:
            later.append(f"{name} had to go, too. To bring it back, run the cell that made it.")
    lines = []
    if removed:
        lines.append(f"halab has removed what your last try added: {', '.join(removed)}.")
    lines += restored
    for maker, names in lost.items():
        if names:
            lines.append(
                f"Your later work on {', '.join(names)} had to go, too. To bring it back, "
                f'run the cell of the exercise "{maker.name}" in {maker.chapter} again.'
            )
    return "\n".join([*lines, *later])


def _undoable(configuration: Element) -> list[str]:
    """Each with its kind, or an `acl_target` could be mistaken for the user of that name."""
    return [f"{one.tag} {one.get('id')}" for path in UNDONE for one in configuration.iterfind(path)]


def _restored(name: str, one: Element) -> str:
    if one.tag == "nvpair":
        return f"Your last try changed {name}, so halab has set it back to {one.get('value')}."
    return f"Your last try changed {name}, so halab has restored its earlier definition."


def _work_of(exercise: Exercise, tries: dict[str, Try]) -> set[str]:
    """The ids that an exercise's task names, and those that its last try has changed."""
    last = tries.get(exercises.unique_key(exercise))
    return {*exercise.creates, *(cib_edits.changed(*last) if last else ())}


def _forget_failures(lab: Lab, exercise: Exercise, found: Element, start: Element) -> None:
    """Clear the failures of the resources that were removed or put back."""
    first, cib = lab.nodes[0], found.getroottree().getroot()
    resources = {one.get("id", "") for one in found.iter("primitive")}
    touched = resources.intersection(cib_edits.changed(found, start))
    removed = touched - cib_edits.objects(start).keys()
    if removed or fail_counts(cib, exercise.creates):
        _await_end(lab, {*removed, *exercise.creates})
    if fail_counts(cib, touched - removed):
        with suppress(HalabError):  # the checks name what is still in the way
            until.idle(first)
            for name in touched - removed:
                first.run("crm_resource --cleanup --resource %s", name)
            until.idle(first)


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
