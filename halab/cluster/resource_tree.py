"""Resolve clones and groups to their primitives, and back.

Templates, rules and defaults are resolved by the scheduler itself: see `effective.resources`.
"""

from halab.cluster.pacemaker import Element, Status

KINDS = ("primitive", "group", "clone")


def strip_instance_number(instance: str) -> str:
    """Return the id in the configuration for an id that a daemon reports.

    Pacemaker numbers the instances of a clone, and no id in a CIB has a colon.

    >>> strip_instance_number("Fencing:0")
    'Fencing'
    """
    return instance.partition(":")[0]


def find(cib: Element, name: str) -> Element | None:
    """Return the primitive, group or clone with this id, or None."""
    return next((resource for resource in cib.iter(*KINDS) if resource.get("id") == name), None)


def list_primitives(cib: Element, name: str) -> list[Element]:
    """Return the primitives in a resource, in start order. A primitive contains itself."""
    resource = find(cib, name)
    return [] if resource is None else list(resource.iter("primitive"))


def list_member_ids(cib: Element, name: str) -> list[str]:
    """Return the ids of the primitives in a resource, in start order."""
    return [primitive.get("id", "") for primitive in list_primitives(cib, name)]


def list_parents(cib: Element, name: str) -> list[Element]:
    """Return the group and the clone that contain a resource, from the inside out."""
    resource = find(cib, name)
    return [] if resource is None else list(resource.iterancestors(*KINDS))


def list_active_nodes(status: Status, name: str) -> list[str]:
    """Return the nodes on which any instance of a primitive is active, sorted."""
    active_nodes: set[str] = set()
    for instance, nodes in status.resources.items():
        if strip_instance_number(instance) == name:
            active_nodes.update(nodes)
    return sorted(active_nodes)
