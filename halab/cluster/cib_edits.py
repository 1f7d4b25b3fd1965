"""Edit the section `configuration` of a CIB: remove objects, or take a change back."""

from collections.abc import Collection
from copy import deepcopy

from lxml import etree

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.shell import Shell

#: The parts that a command can add by themselves. Each comes before those that can refer to it.
OBJECTS = (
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
MEMBERS = ("primitive", "group")
#: Properties that pacemaker writes by itself.
AUTOMATIC = ("last-lrm-refresh", "dc-version", "cluster-infrastructure", "have-watchdog")
#: Writes its input to a new file, and prints the file's name.
NEW_FILE = 'file=$(mktemp /root/configuration-XXXX.xml) && cat > "$file" && echo "$file"'


def read(node: Shell) -> Element:
    """The cluster's configuration. Raises StudentError if pacemaker does not answer."""
    return next(pacemaker.cib(node).iterfind("configuration"))


def write(node: Shell, configuration: Element) -> None:
    """Replace the cluster's configuration in one step."""
    replace = "cibadmin --replace --scope configuration --xml-pipe"
    node.check_output(replace, input=etree.tostring(configuration))


def keep(node: Shell, configuration: Element) -> str:
    """Write a configuration to a new file before halab replaces it. Returns where that file is."""
    file = node.check_output(NEW_FILE, input=etree.tostring(configuration)).strip()
    return f"{file} on {node.name}"


def forget(node: Shell, *names: str) -> None:
    """Remove these objects from the cluster, wherever they are nested."""
    configuration = read(node)
    if objects(configuration).keys() & set(names):
        remove(configuration, names)
        write(node, configuration)


def objects(configuration: Element) -> dict[str, Element]:
    """The resources, constraints, fencing levels, properties and defaults, by their ids."""
    found = [one for path in OBJECTS for one in configuration.iterfind(path)]
    return {one.get("id", ""): one for one in found if one.get("name") not in AUTOMATIC}


def changed(before: Element, after: Element) -> list[str]:
    """The ids of the objects that were added, removed or edited in between."""
    old, new = objects(before), objects(after)
    return [name for name in old | new if _content(old.get(name)) != _content(new.get(name))]


def _content(element: Element | None) -> object:
    """Reduce an object to a value that can be compared, or to None if it has no effect.

    The members of a group or a clone count only with their ids.
    """
    if element is None:
        return None
    # Members come last, because any later crmsh command moves them behind the attributes.
    children = [_content(child) for child in element if child.tag not in MEMBERS]
    member_ids = [child.get("id") for child in element if child.tag in MEMBERS]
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
    known = objects(configuration)
    gone = known.keys() & set(names)
    gone |= {name for name, one in known.items() if one.get("template") in gone}
    for name, one in reversed(known.items()):
        members = {member.get("id") for member in one if member.tag in MEMBERS}
        if members & gone and len(members - gone) < 2:
            gone.add(name)
    gone |= {name for name, one in known.items() if _references(one) & gone}
    resources = next(configuration.iterfind("resources"))
    for name, one in known.items():
        if name in gone:
            resources.extend([member for member in one if member.tag in MEMBERS])
            home = _parent(one)
            home.remove(one)
            if one.tag == "nvpair" and home.find("nvpair") is None:  # its id must become free
                _parent(home).remove(home)


def take_back(configuration: Element, before: Element, after: Element) -> None:
    """Undo the change from `before` to `after`, but keep any object that was edited since.

    A resource or a constraint that the change has added is removed even if it was edited since.
    """
    old_objects, new_objects = objects(before), objects(after)
    edited_since = changed(after, configuration)
    to_remove = []
    for name, element in new_objects.items():
        is_edited_option = element.tag == "nvpair" and name in edited_since
        if name not in old_objects and not is_edited_option:
            to_remove.append(name)
    remove(configuration, to_remove)
    for name in changed(before, after):
        if name in old_objects and name not in edited_since:
            put_back(configuration, old_objects[name])


def put_back(configuration: Element, old: Element) -> None:
    """Give an object its old content and place, unless it needs something that is gone."""
    current_objects = objects(configuration)
    current = current_objects.get(old.get("id", ""))
    parent = _find_or_make_parent(configuration, old) if current is None else _parent(current)
    for child in old:
        member = current_objects.get(child.get("id", ""))
        if member is not None and _parent(member).get("id") not in (None, old.get("id")):
            return  # this member has joined another group since
    if parent is None or _references(old) - current_objects.keys():
        return

    # The members keep their present content, because each is restored as an object of its own.
    restored = deepcopy(old)
    for child in list(restored):
        name = child.get("id", "")
        if child.tag in MEMBERS and name in current_objects:
            restored.replace(child, current_objects[name])
    if current is None:
        parent.insert(_parent(old).index(old), restored)
    else:
        resources = next(configuration.iterfind("resources"))
        resources.extend([child for child in current if child.tag in MEMBERS])
        parent.replace(current, restored)


def _find_or_make_parent(configuration: Element, old: Element) -> Element | None:
    """Return the element into which a removed object belongs, or None if that is gone too.

    A set of nvpairs and a fencing topology vanish with their last entry, so we make them anew.
    """
    old_parent = _parent(old)
    for element in configuration.iter(old_parent.tag):
        if element.get("id") == old_parent.get("id"):
            return element
    if old.tag == "nvpair":
        section = configuration.find(_parent(old_parent).tag)
        if section is not None:
            return etree.SubElement(section, old_parent.tag, id=old_parent.get("id", ""))
    if old.tag == "fencing-level":
        return etree.SubElement(configuration, old_parent.tag)
    return None


def _references(one: Element) -> set[str]:
    """The resources that a constraint or a fencing level names, or a resource's template."""
    named = {one.get(key, "") for key in ("rsc", "with-rsc", "first", "then", "template")}
    named |= {reference.get("id", "") for reference in one.iter("resource_ref")}
    return (named | set(one.get("devices", "").split(","))) - {""}


def _parent(one: Element) -> Element:
    return next(one.iterancestors())
