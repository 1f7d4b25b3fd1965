"""Edit a CIB's configuration, to clean up after drills and experiments."""

from collections.abc import Collection
from copy import deepcopy

from lxml import etree

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.shell import Shell

#: The paths of the objects that a command can add. Each comes before those that can refer to it.
OBJECT_PATHS = (
    "resources/template",
    "resources//clone",
    "resources//group",
    "resources//primitive",
    "constraints/*",
    "fencing-topology/*",
    "crm_config/*/nvpair",
    "rsc_defaults/*/nvpair",
    "op_defaults/*/nvpair",
)
#: The tags of the resources that a group or a clone can contain.
MEMBER_TAGS = ("primitive", "group")
#: Properties that pacemaker writes by itself.
AUTOMATIC = ("last-lrm-refresh", "dc-version", "cluster-infrastructure", "have-watchdog")
#: Writes its input to a new file, and prints the file's name.
NEW_FILE = 'file=$(mktemp /root/configuration-XXXX.xml) && cat > "$file" && echo "$file"'


def read(node: Shell) -> Element:
    """Return the cluster's configuration. Raises StudentError if pacemaker does not answer."""
    return next(pacemaker.cib(node).iterfind("configuration"))


def write(node: Shell, configuration: Element) -> None:
    """Replace the cluster's configuration in one step."""
    replace = "cibadmin --replace --scope configuration --xml-pipe"
    node.check_output(replace, input=etree.tostring(configuration))


def save_backup(node: Shell, configuration: Element) -> str:
    """Save a configuration to a new file on the node, and return "FILE on NODE"."""
    file = node.check_output(NEW_FILE, input=etree.tostring(configuration)).strip()
    return f"{file} on {node.name}"


def remove_from_cluster(node: Shell, *names: str) -> None:
    """Remove these objects from the cluster, wherever they are nested."""
    configuration = read(node)
    if index_objects(configuration).keys() & set(names):
        remove(configuration, names)
        write(node, configuration)


def index_objects(configuration: Element) -> dict[str, Element]:
    """Return the resources, constraints, fencing levels, properties and defaults by id."""
    elements = [element for path in OBJECT_PATHS for element in configuration.iterfind(path)]
    return {
        element.get("id", ""): element
        for element in elements
        if element.get("name") not in AUTOMATIC
    }


def list_changed(before: Element, after: Element) -> list[str]:
    """Return the ids of the objects that differ between two configurations."""
    old, new = index_objects(before), index_objects(after)
    return [name for name in old | new if _normalize(old.get(name)) != _normalize(new.get(name))]


def _normalize(element: Element | None) -> object:
    """Reduce an object to a value that can be compared, or to None if it has no effect.

    The members of a group or a clone count only with their ids.
    """
    if element is None:
        return None
    # Members come last, because any later crmsh command moves them behind the attributes.
    children = [_normalize(child) for child in element if child.tag not in MEMBER_TAGS]
    member_ids = [child.get("id") for child in element if child.tag in MEMBER_TAGS]
    parts = [child for child in children if child] + member_ids
    # Restarting a resource leaves these two behind, although nothing has changed.
    is_default_role = (element.get("name"), element.get("value")) == ("target-role", "Started")
    is_empty_set = element.tag == "meta_attributes" and not parts
    if is_default_role or is_empty_set:
        return None
    return element.tag, sorted(element.items()), parts


def remove(configuration: Element, names: Collection[str]) -> None:
    """Remove these objects and those that depend on them.

    The members of a group stay, as single resources. A group goes if it shrinks to one member.
    """
    current_objects = index_objects(configuration)
    doomed = current_objects.keys() & set(names)
    doomed |= {
        name for name, element in current_objects.items() if element.get("template") in doomed
    }
    # In reverse order, a group comes before the clone that contains it.
    for name, element in reversed(current_objects.items()):
        members = {member.get("id") for member in element if member.tag in MEMBER_TAGS}
        if members & doomed and len(members - doomed) < 2:
            doomed.add(name)
    doomed |= {
        name for name, element in current_objects.items() if _find_references(element) & doomed
    }
    resources = next(configuration.iterfind("resources"))
    for name, element in current_objects.items():
        if name in doomed:
            resources.extend([member for member in element if member.tag in MEMBER_TAGS])
            parent = _get_parent(element)
            parent.remove(element)
            if element.tag == "nvpair" and parent.find("nvpair") is None:  # its id must become free
                _get_parent(parent).remove(parent)


def undo_change(configuration: Element, before: Element, after: Element) -> None:
    """Undo the change from `before` to `after`, but keep any object that was edited since.

    A resource or a constraint that the change has added is removed even if it was edited since.
    """
    old_objects, new_objects = index_objects(before), index_objects(after)
    edited_since = list_changed(after, configuration)
    to_remove = []
    for name, element in new_objects.items():
        is_edited_option = element.tag == "nvpair" and name in edited_since
        if name not in old_objects and not is_edited_option:
            to_remove.append(name)
    remove(configuration, to_remove)
    for name in list_changed(before, after):
        if name in old_objects and name not in edited_since:
            restore_object(configuration, old_objects[name])


def restore_object(configuration: Element, old: Element) -> None:
    """Give an object its old content and place, unless it needs something that is gone."""
    current_objects = index_objects(configuration)
    current = current_objects.get(old.get("id", ""))
    parent = _find_or_make_parent(configuration, old) if current is None else _get_parent(current)
    for child in old:
        member = current_objects.get(child.get("id", ""))
        if member is not None and _get_parent(member).get("id") not in (None, old.get("id")):
            return  # this member has joined another group since
    if parent is None or _find_references(old) - current_objects.keys():
        return

    # The members keep their present content, because each is restored as an object of its own.
    restored = deepcopy(old)
    for child in list(restored):
        name = child.get("id", "")
        if child.tag in MEMBER_TAGS and name in current_objects:
            restored.replace(child, current_objects[name])
    if current is None:
        parent.insert(_get_parent(old).index(old), restored)
    else:
        resources = next(configuration.iterfind("resources"))
        resources.extend([child for child in current if child.tag in MEMBER_TAGS])
        parent.replace(current, restored)


def _find_or_make_parent(configuration: Element, old: Element) -> Element | None:
    """Return the element into which a removed object belongs, or None if that is gone too.

    A set of nvpairs and a fencing topology vanish with their last entry, so we make them anew.
    """
    old_parent = _get_parent(old)
    for element in configuration.iter(old_parent.tag):
        if element.get("id") == old_parent.get("id"):
            return element
    if old.tag == "nvpair":
        section = configuration.find(_get_parent(old_parent).tag)
        if section is not None:
            return etree.SubElement(section, old_parent.tag, id=old_parent.get("id", ""))
    if old.tag == "fencing-level":
        return etree.SubElement(configuration, old_parent.tag)
    return None


def _find_references(element: Element) -> set[str]:
    """Return the ids to which a constraint, a fencing level or a resource refers."""
    ids = {element.get(key, "") for key in ("rsc", "with-rsc", "first", "then", "template")}
    ids |= {reference.get("id", "") for reference in element.iter("resource_ref")}
    return (ids | set(element.get("devices", "").split(","))) - {""}


def _get_parent(element: Element) -> Element:
    return next(element.iterancestors())
