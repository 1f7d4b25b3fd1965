"""Work out what the ACLs of a CIB let a user change (Pacemaker Explained, Access Control Lists).

A `deny` beats a `write` on the same element. It does not beat a `write` further down.
"""

from lxml import etree

from halab.cluster.pacemaker import Element


def list_writing_roles(cib: Element, user: str, groups: list[str]) -> list[str]:
    """Return the roles that let this user change the configuration, as a member of these groups."""
    roles = _find_roles(cib, user, groups)
    denied = []
    for role in roles.values():
        denied += _list_paths(role, "deny")
    writing = []
    for name, role in roles.items():
        if any(_reaches_configuration(cib, path, denied) for path in _list_paths(role, "write")):
            writing.append(name)
    return writing


def _find_roles(cib: Element, user: str, groups: list[str]) -> dict[str, Element]:
    """Return "the role NAME" -> its element, for each role of a user and of their groups."""
    defined = {role.get("id"): role for role in cib.iter("acl_role")}
    roles = {}
    for owner in cib.iter("acl_target", "acl_group"):
        name = owner.get("name") or owner.get("id")
        is_group = owner.tag == "acl_group"
        applies = name in groups if is_group else name == user
        if not applies:
            continue
        group = f" of the group {name}" if is_group else ""
        for role in owner.iter("role"):
            if role.get("id") in defined:
                roles[f"the role {role.get('id')}{group}"] = defined[role.get("id")]
    return roles


def _list_paths(role: Element, kind: str) -> list[str]:
    """Return the role's permissions of one kind, each as an XPath expression."""
    paths = []
    for permission in role.iterfind(f"*[@kind='{kind}']"):
        path = f"//{permission.get('object-type', '*')}"
        if permission.get("reference"):
            path += f"[@id='{permission.get('reference')}']"
        if permission.get("attribute"):
            path += f"[@{permission.get('attribute')}]"
        paths.append(permission.get("xpath") or path)
    return paths


def _reaches_configuration(cib: Element, path: str, denied: list[str]) -> bool:
    """Tell whether a `write` on this path reaches configuration that no `deny` covers."""
    if path in denied:
        return False
    try:
        matches = _select_elements(cib, path)
    except etree.XPathError:
        return False  # it selects nothing for pacemaker, either
    if not matches:
        return "/status" not in path  # the user may create what would match
    excluded = set(cib.iterfind("status")) | set(cib.iterfind("status//*"))
    for denied_path in denied:
        try:
            excluded |= _select_elements(cib, denied_path)
        except etree.XPathError:  # an invalid path denies nothing
            continue
    return bool(matches - excluded)


def _select_elements(cib: Element, path: str) -> set[Element]:
    """Return the elements that a path selects. An attribute stands for its element."""
    selected = cib.getroottree().xpath(path)
    if not isinstance(selected, list):  # such as the number that `count(…)` gives
        return set()
    elements = set()
    for match in selected:
        if isinstance(match, Element):
            elements.add(match)
        elif get_parent := getattr(match, "getparent", None):  # lxml's string for an attribute
            parent = get_parent()
            if parent is not None:
                elements.add(parent)
    return elements
