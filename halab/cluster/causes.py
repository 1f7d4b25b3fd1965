"""Which setting of a CIB is to blame for what the cluster would do.

A wrong effect can come from a cluster option, a node attribute, a default, an operation or a
constraint. So we leave out one setting after the other, and ask pacemaker's scheduler each time
whether the effect is right then.
"""

import copy
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

from halab.cluster import scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError

#: What an operation can say besides its name and its interval (Pacemaker Explained, operations).
OP_ATTRIBUTES = ("enabled", "on-fail", "role", "start-delay", "timeout")
#: What a constraint can say besides the resources and nodes that it concerns.
CONSTRAINT_ATTRIBUTES = ("influence", "kind", "node-attribute", "require-all", "symmetrical")
#: Without `stonith-enabled=false` and without a device the cluster does nothing at all. That only
#: looks like a cure.
NEVER = ("stonith-enabled", "fencing-enabled")
#: How the names of the node attributes begin that count failures.
FAILURES = ("fail-count-", "last-failure-")
EARLIER_FAILURES = (
    "earlier failures still count: `crm_mon -1rf` lists them, and the journal says why they "
    "happened\nremove their cause first, and only then run `crm resource refresh`"
)
#: In the first line of `advice`, these words follow one setting, or precede several.
IS_THE_CAUSE = " is the cause, so correct or remove it"
ARE_THE_CAUSE = "these settings together are the cause: "
#: How the names of the causes begin that protect a service, and only react to another setting.
SAFEGUARDS = (
    "the constraint ",
    "`migration-threshold=",
    "`node-health-strategy=",
    "`resource-stickiness=",
)


@dataclass(frozen=True)
class Cause:
    """A setting of a CIB, and the command that removes it.

    `number` is that of an element in document order. `attribute` is the name of an attribute if not
    the whole element is the setting.
    """

    name: str
    undo: str
    number: int
    attribute: str = ""


def causes(cib: Element, right: Callable[[Element], bool]) -> list[Cause]:
    """The settings without one of which `right(cib)` would be true.

    The answer is empty if no setting alone is to blame. `right` is called in several threads. A
    StudentError from it counts as false.
    """
    settings = _settings(cib)

    def cures(setting: Cause) -> bool:
        try:
            return right(_without(cib, setting))
        except StudentError:
            return False

    with ThreadPoolExecutor(max_workers=4) as pool:
        cured = list(pool.map(cures, settings))
    return [setting for setting, cure in zip(settings, cured, strict=True) if cure]


def advice(cib: Element, right: Callable[[Element], bool]) -> str:
    """Name the `causes` in one line, and the commands that remove them in a second line.

    The text is empty if there are no causes. Removing a fail count or a safeguard would often end
    the symptom, too, but leave its cause. So a fail count is never named, and a safeguard only if
    nothing else is to blame.
    """
    forgiven = _without_fail_counts(cib)
    with suppress(StudentError):
        if forgiven is not cib and right(forgiven):
            return EARLIER_FAILURES
    found = causes(forgiven, right)
    found = [cause for cause in found if not cause.name.startswith(SAFEGUARDS)] or found
    if not found:
        return _fencing_without_device(forgiven, right)
    if len(found) == 1:
        name, undo = found[0].name, f"`{found[0].undo}`"
        if name.startswith("`#health"):  # Pacemaker Explained, tracking node health
            return f"{name} reports a problem there: find it, and repair it\nonly then run {undo}"
        return f"{name}{IS_THE_CAUSE}\n{undo}"
    names = "; ".join(cause.name for cause in found)
    commands = " or ".join(f"`{cause.undo}`" for cause in found)
    return f"{ARE_THE_CAUSE}{names}\nremove only the wrong one: {commands}"


def _without_fail_counts(cib: Element) -> Element:
    """A copy of the CIB without its fail counts; the CIB itself if it has none."""
    changed = copy.deepcopy(cib)
    pairs = changed.iterfind("./status//nvpair")
    counts = [pair for pair in pairs if pair.get("name", "").startswith(FAILURES)]
    for pair in counts:
        scheduler.remove(pair)
    return changed if counts else cib


def _fencing_without_device(cib: Element, right: Callable[[Element], bool]) -> str:
    """Advice for a cluster that starts nothing because it could not fence; otherwise empty."""
    if cib.find("./configuration/resources//*[@class='stonith']") is not None:
        return ""
    changed = copy.deepcopy(cib)
    scheduler.set_option(changed, "stonith-enabled", "false")
    with suppress(StudentError):
        if right(changed):
            newer = cib.find(".//crm_config//nvpair[@name='fencing-enabled']") is not None
            option = "fencing-enabled" if newer else "stonith-enabled"
            return (
                "fencing is on without a fence device, so pacemaker starts nothing\n"
                f"`crm configure property {option}=false`, until there is a device"
            )
    return ""


def _settings(cib: Element) -> list[Cause]:
    """Every setting that can change what the cluster does."""
    found: list[Cause] = []
    for number, element in enumerate(cib.iter()):
        if element.tag == "nvpair":
            described = _pair(element)
            if described and element.get("name") not in NEVER:
                found.append(Cause(*described, number))
        elif element.tag == "op":
            found += _of_operation(element, number)
        elif _parent(element).tag == "constraints":
            found += _of_constraint(element, number)
    return found


def _of_operation(operation: Element, number: int) -> Iterator[Cause]:
    """The attributes of an operation that can be to blame."""
    owner = _resource(operation)
    for name in OP_ATTRIBUTES:
        if name in operation.attrib:
            text = f"`{name}={operation.get(name)}` of {owner}'s {operation.get('name')}"
            yield Cause(text, f"crm configure edit {owner}", number, name)


def _of_constraint(constraint: Element, number: int) -> Iterator[Cause]:
    """A constraint, and each of its attributes that can be to blame."""
    name = constraint.get("id", "")
    yield Cause(f"the constraint `{name}`", f"crm configure delete {name}", number)
    for attribute in CONSTRAINT_ATTRIBUTES:
        if attribute in constraint.attrib:
            text = f"`{attribute}={constraint.get(attribute)}` of the constraint `{name}`"
            yield Cause(text, f"crm configure edit {name}", number, attribute)


def _pair(pair: Element) -> tuple[str, str] | None:
    """Describe an nvpair, and give the command that removes it.

    None: it is a parameter of an agent, which pacemaker itself does not use.
    """
    name, values = pair.get("name", ""), _parent(pair)
    text = f"`{name}={pair.get('value')}`"
    above = {element.tag: element for element in pair.iterancestors()}
    names = [other.get("name") for other in _parent(values).iterfind("./*/nvpair")]
    which = f" --set-name {values.get('id')}" if names.count(name) > 1 else ""
    for section in ("crm_config", "rsc_defaults", "op_defaults"):
        if section in above:
            undo = f"crm_attribute --type {section} --name {name} --delete{which}"
            return f"{text} in {section}", undo
    for tag, lifetime in (("node", "forever"), ("node_state", "reboot")):
        if tag in above:
            node = above[tag].get("uname")
            where = "--utilization" if "utilization" in above else f"--lifetime {lifetime}"
            undo = f"crm_attribute --node {node} {where} --name '{name}' --delete"
            return f"{text} of the node {node}", undo
    if "op" in above:
        return f"{text} of an operation", f"crm configure edit {_resource(above['op'])}"
    for tag, option in (("meta_attributes", "--meta"), ("utilization", "--utilization")):
        if tag in above:
            owner = _resource(pair)
            undo = f"crm_resource --resource {owner} {option} --delete-parameter {name}{which}"
            return f"{text} of {owner}", undo
    return None


def _parent(element: Element) -> Element:
    """The element around this one; the root has none, and is returned itself."""
    parent = element.getparent()
    return element if parent is None else parent


def _resource(element: Element) -> str:
    """The id of the resource that an element of the section `resources` belongs to."""
    for above in element.iterancestors("primitive", "group", "clone", "template"):
        return above.get("id", "")
    return ""


def _without(cib: Element, setting: Cause) -> Element:
    """A copy of the CIB without this setting."""
    changed = copy.deepcopy(cib)
    element = list(changed.iter())[setting.number]
    if setting.attribute:
        del element.attrib[setting.attribute]
    else:
        scheduler.remove(element)
    return changed
