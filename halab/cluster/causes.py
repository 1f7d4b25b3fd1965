"""Find the setting in a CIB that causes a wrong behaviour, so that a failed check can name it.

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

#: The attributes of an operation besides its name and interval (Pacemaker Explained, operations).
OP_ATTRIBUTES = ("enabled", "on-fail", "role", "start-delay", "timeout")
#: The attributes of a constraint besides its resources and nodes.
CONSTRAINT_ATTRIBUTES = ("influence", "kind", "node-attribute", "require-all", "symmetrical")
#: We never blame these options. Without `stonith-enabled=false`, a cluster that has no fence device
#: does nothing at all, which would only look like a cure.
NEVER_BLAMED = ("stonith-enabled", "fencing-enabled")
#: The prefixes of the node attributes that count failures.
FAILURE_PREFIXES = ("fail-count-", "last-failure-")
#: The `option` of a cause that is a whole constraint.
CONSTRAINT = "(constraint)"
#: The settings that protect a service, and usually only react to another mistake.
SAFEGUARDS = (CONSTRAINT, "migration-threshold", "node-health-strategy", "resource-stickiness")


@dataclass(frozen=True)
class Cause:
    """A setting of a CIB, and the command that removes it.

    `name` describes the setting for a student. `number` is the index of its element in document
    order. If the setting is only one attribute of that element, `attribute` names it. `option` is
    the name of an nvpair, or `CONSTRAINT` for a whole constraint.
    """

    name: str
    undo: str
    number: int
    attribute: str = ""
    option: str = ""


@dataclass(frozen=True)
class Advice:
    """What to do about a symptom: a `hint`, and the commands for it in `more`.

    `settings` names the settings that cause the symptom, if we can blame any, and `options` has the
    `Cause.option` of each. `is_cause_known` is false if the hint only says where to look.
    """

    hint: str = ""
    more: str = ""
    settings: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    is_cause_known: bool = True


EARLIER_FAILURES = Advice(
    "earlier failures still count: `crm_mon -1rf` lists them, and the journal says why they "
    "happened",
    "remove their cause first, and only then run `crm resource refresh`",
    is_cause_known=False,
)


def find_causes(cib: Element, right: Callable[[Element], bool]) -> list[Cause]:
    """Return each setting whose removal alone would make `right(cib)` true.

    The answer is empty if no setting alone is to blame. `right` is called in several threads. A
    StudentError from it counts as false.
    """
    settings = _list_settings(cib)

    def is_cured_by_removing(setting: Cause) -> bool:
        try:
            return right(_copy_without(cib, setting))
        except StudentError:
            return False

    with ThreadPoolExecutor(max_workers=4) as pool:
        outcomes = list(pool.map(is_cured_by_removing, settings))
    return [setting for setting, is_cured in zip(settings, outcomes, strict=True) if is_cured]


def advice(cib: Element, right: Callable[[Element], bool]) -> Advice:
    """Return the settings to blame, and the commands that remove them.

    The advice is empty if there are no causes. Removing a fail count or a safeguard would often end
    the symptom, too, but leave its cause. So a fail count is never named, and a safeguard only if
    nothing else is to blame.
    """
    cleaned_cib = _copy_without_fail_counts(cib)
    with suppress(StudentError):
        if cleaned_cib is not cib and right(cleaned_cib):
            return EARLIER_FAILURES
    culprits = find_causes(cleaned_cib, right)
    culprits = [cause for cause in culprits if cause.option not in SAFEGUARDS] or culprits
    if not culprits:
        return _advise_on_missing_device(cleaned_cib, right)
    names = tuple(cause.name for cause in culprits)
    options = tuple(cause.option for cause in culprits)
    commands = " or ".join(f"`{cause.undo}`" for cause in culprits)
    if len(culprits) > 1:
        more = f"remove only the wrong one: {commands}"
        return Advice("correct or remove the wrong one of these", more, names, options)
    if culprits[0].option.startswith("#health"):  # Pacemaker Explained, tracking node health
        hint = f"{names[0]} reports a problem there: find it, and repair it"
        return Advice(hint, f"only then run {commands}")
    return Advice("correct or remove that setting", commands, names, options)


def _copy_without_fail_counts(cib: Element) -> Element:
    """Return a copy of the CIB without its fail counts, or the CIB itself if it has none."""
    changed = copy.deepcopy(cib)
    pairs = changed.iterfind("./status//nvpair")
    counts = [pair for pair in pairs if pair.get("name", "").startswith(FAILURE_PREFIXES)]
    for pair in counts:
        scheduler.remove(pair)
    return changed if counts else cib


def _advise_on_missing_device(cib: Element, right: Callable[[Element], bool]) -> Advice:
    """Return advice if nothing starts because fencing is on without a device; else empty advice."""
    if cib.find("./configuration/resources//*[@class='stonith']") is not None:
        return Advice()
    changed = copy.deepcopy(cib)
    scheduler.set_option(changed, "stonith-enabled", "false")
    with suppress(StudentError):
        if right(changed):
            has_newer_name = cib.find(".//crm_config//nvpair[@name='fencing-enabled']") is not None
            option = "fencing-enabled" if has_newer_name else "stonith-enabled"
            return Advice(
                "fencing is on without a fence device, so pacemaker starts nothing",
                f"`crm configure property {option}=false`, until there is a device",
            )
    return Advice()


def _list_settings(cib: Element) -> list[Cause]:
    """List every setting in the CIB that can change what the cluster does."""
    settings: list[Cause] = []
    for number, element in enumerate(cib.iter()):
        if element.tag == "nvpair":
            name_and_undo = _describe_nvpair(element)
            if name_and_undo and element.get("name") not in NEVER_BLAMED:
                settings.append(Cause(*name_and_undo, number, option=element.get("name", "")))
        elif element.tag == "op":
            settings += _list_operation_settings(element, number)
        elif _get_parent(element).tag == "constraints":
            settings += _list_constraint_settings(element, number)
    return settings


def _list_operation_settings(operation: Element, number: int) -> Iterator[Cause]:
    """Yield a possible cause for each relevant attribute of an operation."""
    owner = _find_resource_id(operation)
    for name in OP_ATTRIBUTES:
        if name in operation.attrib:
            text = f"`{name}={operation.get(name)}` of {owner}'s {operation.get('name')}"
            yield Cause(text, f"crm configure edit {owner}", number, name)


def _list_constraint_settings(constraint: Element, number: int) -> Iterator[Cause]:
    """Yield a constraint as a possible cause, and then each of its relevant attributes."""
    name = constraint.get("id", "")
    yield Cause(
        f"the constraint `{name}`", f"crm configure delete {name}", number, option=CONSTRAINT
    )
    for attribute in CONSTRAINT_ATTRIBUTES:
        if attribute in constraint.attrib:
            text = f"`{attribute}={constraint.get(attribute)}` of the constraint `{name}`"
            yield Cause(text, f"crm configure edit {name}", number, attribute)


def _describe_nvpair(pair: Element) -> tuple[str, str] | None:
    """Return a description of an nvpair, and the command that removes it.

    Return None for a parameter of an agent, because pacemaker itself does not use it.
    """
    name, attribute_set = pair.get("name", ""), _get_parent(pair)
    text = f"`{name}={pair.get('value')}`"
    ancestors = {element.tag: element for element in pair.iterancestors()}
    sibling_names = [
        other.get("name") for other in _get_parent(attribute_set).iterfind("./*/nvpair")
    ]
    # If several sets of this owner have the name, the command must say which set it means.
    set_option = f" --set-name {attribute_set.get('id')}" if sibling_names.count(name) > 1 else ""
    for section in ("crm_config", "rsc_defaults", "op_defaults"):
        if section in ancestors:
            undo = f"crm_attribute --type {section} --name {name} --delete{set_option}"
            return f"{text} in {section}", undo
    for tag, lifetime in (("node", "forever"), ("node_state", "reboot")):
        if tag in ancestors:
            node = ancestors[tag].get("uname")
            where = "--utilization" if "utilization" in ancestors else f"--lifetime {lifetime}"
            undo = f"crm_attribute --node {node} {where} --name '{name}' --delete"
            return f"{text} of the node {node}", undo
    if "op" in ancestors:
        return f"{text} of an operation", f"crm configure edit {_find_resource_id(ancestors['op'])}"
    for tag, option in (("meta_attributes", "--meta"), ("utilization", "--utilization")):
        if tag in ancestors:
            owner = _find_resource_id(pair)
            undo = f"crm_resource --resource {owner} {option} --delete-parameter {name}{set_option}"
            return f"{text} of {owner}", undo
    return None


def _get_parent(element: Element) -> Element:
    """Return the parent of an element, or the element itself if it is the root."""
    parent = element.getparent()
    return element if parent is None else parent


def _find_resource_id(element: Element) -> str:
    """Return the id of the resource that contains this element, or an empty text."""
    for ancestor in element.iterancestors("primitive", "group", "clone", "template"):
        return ancestor.get("id", "")
    return ""


def _copy_without(cib: Element, setting: Cause) -> Element:
    """Return a copy of the CIB without this setting."""
    changed = copy.deepcopy(cib)
    element = list(changed.iter())[setting.number]
    if setting.attribute:
        del element.attrib[setting.attribute]
    else:
        scheduler.remove(element)
    return changed
