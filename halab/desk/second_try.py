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
NOTES_FOLDER = "/var/lib/halab-tries"
#: In an exercise's `changes`, this word stands for the configuration; all others are files.
CIB = "cib"
#: The first chapter with a CIB. Before it, a node may not answer yet, and SSH would wait for it.
FIRST_CHAPTER_WITH_CIB = "03"
#: The name of a node attribute that records a failure; the group is the resource.
FAILURE_ATTRIBUTE = re.compile(r"(?:fail-count|last-failure)-(.+)#.*")
#: Ends the start of a resource. An agent with wrong parameters may try until its timeout is over.
KILL_START_SCRIPT = """for pid in $(pgrep -f '/ocf/resource[.]d/[^ ]* start$'); do
    grep -qzxF OCF_RESOURCE_INSTANCE=%s /proc/$pid/environ && kill $pid
done"""
#: Objects that only an exercise's `undo` removes.
UNDOABLE_PATHS = ("acls/*", "alerts/alert")
#: Follows the lines that say what was taken back. Keep the words "from your last try": other code
#: recognizes the notice by them.
REST_STAYS_NOTICE = "Anything else from your last try stays, such as a user, a package or a reload."
#: The configuration before an exercise's last try, and after it.
Try = tuple[Element, Element]


@contextmanager
def begin_try(
    lab: Lab, exercise: Exercise, run_undo: Callable[[str], object], keep: bool = False
) -> Iterator[None]:
    """Take back the last try of this exercise, and record what the block changes, for the next.

    `run_undo` runs the exercise's `undo` where its cell runs. With `keep`, the block continues
    the last try, and only what the task names is removed.
    """

    def undo() -> None:
        if exercise.undo:
            run_undo(exercise.undo)

    if exercise.chapter >= FIRST_CHAPTER_WITH_CIB:
        restore_saved_configuration(lab)
    with ExitStack() as notes:
        files = [path for path in exercise.changes if path != CIB]
        undone = False
        if files and not keep:
            key, warning = exercises.unique_key(exercise), _warn_of_later_edits(exercise)
            undone |= notes.enter_context(_begin_file_try(lab, key, files, warning))
        if CIB in exercise.changes:
            undone |= notes.enter_context(_begin_cib_try(lab, exercise, undo, keep))
        else:
            undo()
        if undone:
            print(REST_STAYS_NOTICE)
        code = manifests.read_all()[exercise.chapter].code
        if (
            not keep
            and code.exists()
            and hasattr(manifests.import_course_module(code), "before_try")
        ):
            manifests.import_course_module(code).before_try(lab, exercise.name)
        yield


# -- files -----------------------------------------------------------------------------------------


def _warn_of_later_edits(exercise: Exercise) -> str:
    """Return the warning for a cell that writes a file which later exercises edit; else ""."""
    chapter_exercises = exercises.list_in_chapter(exercise.chapter)
    later = (
        chapter_exercises[chapter_exercises.index(exercise) + 1 :] if exercise.edits_file else []
    )
    files = set(exercise.changes) - {CIB}
    names = [f'"{other.name}"' for other in later if files & set(other.changes)]
    if not names:
        return ""
    return (
        "The file has changed since your last try, and this cell may undo those changes. If you "
        f"have answered {' or '.join(names)}, run your last answer again before you copy the file."
    )


@contextmanager
def _begin_file_try(lab: Lab, name: str, files: list[str], if_changed: str = "") -> Iterator[bool]:
    """Restore the files from before the last try, and yield whether any were restored.

    If a file has changed since that try, it has later work: nothing is restored, and the warning
    `if_changed` is printed. Only the nodes on which the try changed the files count, because the
    next cell may have copied them to the others.
    """
    # Each script begins in NOTES_FOLDER, with the exercise in $try and the files in "$@". There,
    # $try.tar has the files from before a try, and $try.before and $try.after list their state
    # before and after it.
    preamble = (
        f"mkdir -p -m 700 {NOTES_FOLDER}; cd {NOTES_FOLDER}; try=%s; set --{' %s' * len(files)}\n"
    )
    list_state = 'find "$@" -printf "%%p %%m %%u %%l\\n" -type f -exec sha256sum {} + 2>&1 | sort'

    def run_on_all(script: str) -> list[bool]:
        def run(node: Node) -> bool:
            with suppress(HalabError):  # the cell may not need the node that is silent
                return node.run(preamble + script, name, *files).ok
            return False

        return list(lab.each(run, _node_cells.list_running(lab)).values())

    try_changed_nothing = "cmp -s $try.before $try.after"
    is_as_try_left_it = all(
        run_on_all(f"{try_changed_nothing} || ({list_state}) | cmp -s - $try.after")
    )
    must_restore = is_as_try_left_it and not all(run_on_all(try_changed_nothing))
    if must_restore:
        run_on_all(
            f'! {try_changed_nothing} && tar -tf $try.tar && rm -rf "$@" && tar -xf $try.tar -C /'
        )
        print(f"halab has undone what your last try changed in {', '.join(files)}.")
    elif if_changed and not is_as_try_left_it and any(run_on_all("test -e $try.after")):
        print(if_changed)
    archive = 'tar -cf $try.tar --ignore-failed-read "$@"'
    run_on_all(f"rm -f $try.after; {archive}; ({list_state}) > $try.before")
    try:
        yield must_restore
    finally:
        run_on_all(f"({list_state}) > $try.after")


# -- the CIB ---------------------------------------------------------------------------------------


@contextmanager
def _begin_cib_try(
    lab: Lab, exercise: Exercise, undo: Callable[[], None], keep: bool
) -> Iterator[bool]:
    """Take back the last try in the CIB, and remove the objects that the task names.

    Yields whether that has changed anything. Afterwards, it records the block as the last try.
    """
    # There are three configurations: `original` as we find it, `present` after the exercise's own
    # `undo`, and `cleaned` without the last try, on which the cell then runs.
    first_node = lab.nodes[0]
    try:
        original = cib_edits.read(first_node)
    except HalabError:  # pacemaker does not answer, and the student's own command will say so
        undo()
        yield False
        return
    tries = _read_tries(first_node)
    last_try = tries.get(exercises.unique_key(exercise))
    undo()
    present = cib_edits.read(first_node) if exercise.undo else original
    cleaned = deepcopy(present)
    if last_try and not keep:
        cib_edits.undo_change(cleaned, *last_try)
    cib_edits.remove(cleaned, exercise.creates)
    if names := cib_edits.list_changed(present, cleaned):
        if last_try and (edited := set(names) & set(cib_edits.list_changed(last_try[1], present))):
            copy = cib_edits.save_backup(first_node, present)
            print(f"Your later changes of {', '.join(sorted(edited))} are saved in {copy}.")
        cib_edits.write(first_node, cleaned)
    if text := describe_undo(exercise, original, cleaned, tries):
        print(text)
    _forget_failures(lab, exercise, original, cleaned)
    try:
        yield bool(text)
    finally:
        with suppress(HalabError):  # the cell may have ended the cluster
            note = etree.Element("try", exercise=exercises.unique_key(exercise))
            before_try = last_try[0] if last_try and keep else cleaned
            note.extend([before_try, cib_edits.read(first_node)])
            write = (
                f"mkdir -p -m 700 {NOTES_FOLDER}; cd {NOTES_FOLDER} && cat > new && mv new %s.xml"
            )
            first_node.run(write, exercises.unique_key(exercise), input=etree.tostring(note))


def _read_tries(node: Node) -> dict[str, Try]:
    """Return each exercise's key -> its last try. A note that a power cut damaged is skipped."""
    tries = {}
    for text in node.run(f"cat {NOTES_FOLDER}/*.xml").stdout.split("<try ")[1:]:
        with suppress(StudentError):
            note = pacemaker.parse(f"<try {text}", "try")
            tries[note.get("exercise", "")] = note[0], note[1]
    return tries


def describe_undo(
    exercise: Exercise, original: Element, cleaned: Element, tries: dict[str, Try]
) -> str:
    """Say what was taken back, and for each piece of later work, which cell brings it back.

    `original` and `cleaned` are the configuration before and after halab took the try back.
    """
    old, new = cib_edits.index_objects(original), cib_edits.index_objects(cleaned)
    all_exercises = list(exercises.read_all().values())
    removed = [name for name in _list_undoable(original) if name not in _list_undoable(cleaned)]
    restored, unattributed = [], []
    own_ids = _collect_ids(exercise, tries)
    # Each later exercise -> the names of its objects that had to go with this try.
    lost_names: dict[Exercise, list[str]] = {
        later_exercise: [] for later_exercise in all_exercises[all_exercises.index(exercise) + 1 :]
    }
    # A diagnosis only repairs a fault that we have planted, so nobody needs to run it again.
    ids_by_exercise = {
        later_exercise: _collect_ids(later_exercise, tries)
        for later_exercise in lost_names
        if later_exercise.kind != "diagnose"
    }
    for key in cib_edits.list_changed(original, cleaned):
        name = (old | new)[key].get("name", key)
        if key in new:
            restored.append(_describe_restored(name, new[key]))
            continue
        later_exercises_with_it = [
            later_exercise
            for later_exercise in ids_by_exercise
            if key in ids_by_exercise[later_exercise]
        ]
        for maker in later_exercises_with_it:
            lost_names[maker].append(name)
        if key in own_ids:
            removed.append(name)
        elif not later_exercises_with_it:
            unattributed.append(
                f"{name} had to go, too. To bring it back, run the cell that made it."
            )
    lines = []
    if removed:
        lines.append(f"halab has removed what your last try added: {', '.join(removed)}.")
    lines += restored
    for maker, names in lost_names.items():
        if names:
            lines.append(
                f"Your later work on {', '.join(names)} had to go, too. To bring it back, "
                f'run the cell of the exercise "{maker.name}" in {maker.chapter} again.'
            )
    return "\n".join([*lines, *unattributed])


def _list_undoable(configuration: Element) -> list[str]:
    """Return the ACL objects and alerts, each with its kind, so none is mistaken for a user."""
    return [
        f"{element.tag} {element.get('id')}"
        for path in UNDOABLE_PATHS
        for element in configuration.iterfind(path)
    ]


def _describe_restored(name: str, element: Element) -> str:
    if element.tag == "nvpair":
        return f"Your last try changed {name}, so halab has set it back to {element.get('value')}."
    return f"Your last try changed {name}, so halab has restored its earlier definition."


def _collect_ids(exercise: Exercise, tries: dict[str, Try]) -> set[str]:
    """Return the ids that an exercise's task names, and those that its last try has changed."""
    last_try = tries.get(exercises.unique_key(exercise))
    return {*exercise.creates, *(cib_edits.list_changed(*last_try) if last_try else ())}


def _forget_failures(lab: Lab, exercise: Exercise, original: Element, cleaned: Element) -> None:
    """Clear the failures of the resources that were removed or put back."""
    first_node, cib = lab.nodes[0], original.getroottree().getroot()
    resources = {primitive.get("id", "") for primitive in original.iter("primitive")}
    touched = resources.intersection(cib_edits.list_changed(original, cleaned))
    removed = touched - cib_edits.index_objects(cleaned).keys()
    if removed or find_fail_counts(cib, exercise.creates):
        _wait_until_gone(lab, {*removed, *exercise.creates})
    if find_fail_counts(cib, touched - removed):
        with suppress(HalabError):  # the checks name what is still in the way
            until.idle(first_node)
            for name in touched - removed:
                first_node.run("crm_resource --cleanup --resource %s", name)
            until.idle(first_node)


def find_fail_counts(cib: Element, resources: Collection[str]) -> list[tuple[str, str]]:
    """Return (node, attribute) for each attribute that records a failure of these resources."""
    attributes = []
    for node in cib.iterfind("status/node_state"):
        for pair in node.iterfind("transient_attributes//nvpair"):
            failure = FAILURE_ATTRIBUTE.fullmatch(pair.get("name", ""))
            if failure and failure[1] in resources:
                attributes.append((node.get("uname", ""), failure[0]))
    return attributes


def _wait_until_gone(lab: Lab, resources: set[str]) -> None:
    """Wait until these removed resources have stopped, and their failures are forgotten.

    Otherwise a new resource of the same name would inherit them, and might start nowhere.
    """
    first_node = lab.nodes[0]

    def end_starts(node: Node) -> None:
        for name in resources:
            node.run(KILL_START_SCRIPT, name)

    def are_gone() -> bool:
        if not pacemaker.idle(first_node):
            lab.each(end_starts, _node_cells.list_running(lab))
            return False
        # Pacemaker drops the history of a removed resource, but may keep its fail counts unseen.
        counts = find_fail_counts(pacemaker.cib(first_node), resources)
        for node, name in counts:
            first_node.run("attrd_updater --node %s --name %s --delete", node, name)
        failures = pacemaker.status(first_node).failures
        failed_names = {failure.resource for failure in failures if failure.task}
        failed = [name for name in resources if name in failed_names]
        for name in failed:
            first_node.run("crm_resource --cleanup --resource %s", name)
        return not counts and not failed

    with suppress(HalabError):  # the checks name what is still in the way
        eventually(are_gone, within="resource", retry=(StudentError,))
