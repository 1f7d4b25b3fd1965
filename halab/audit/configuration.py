"""Look things up in a CIB's configuration, in the words of any version of pacemaker."""

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element

CONTAINERS = ("group", "clone", "master", "bundle")
PROMOTED = ("Promoted", "Master")
UNPROMOTED = ("Unpromoted", "Slave")


def list_primitives(cib: Element) -> list[Element]:
    """Return every primitive, also those in groups, clones and bundles."""
    return cib.findall("configuration/resources//primitive")


def list_family(resource: Element) -> list[Element]:
    """Return a resource and what contains it, from the inside out."""
    return [resource, *resource.iterancestors(*CONTAINERS)]


def get_outermost(resource: Element) -> Element:
    """Return the group, clone or bundle at the top that contains a resource, or the resource."""
    return list_family(resource)[-1]


def list_ids(resource: Element) -> set[str]:
    """Return the ids of a resource and of all resources in it."""
    return {member.get("id", "") for member in resource.iter("primitive", *CONTAINERS)}


def list_named_ids(constraint: Element) -> set[str]:
    """Return the ids of the resources that a constraint names, also in its sets."""
    named = {constraint.get(key, "") for key in ("rsc", "with-rsc", "first", "then")} - {""}
    return named | {reference.get("id", "") for reference in constraint.iter("resource_ref")}


def get_template(primitive: Element) -> Element:
    """Return the template of a primitive, or the primitive itself if it has none."""
    if name := primitive.get("template"):
        for template in primitive.getroottree().iterfind("configuration/resources/template"):
            if template.get("id") == name:
                return template
    return primitive


def get_agent(primitive: Element) -> str:
    """Return the agent of a primitive, such as `ocf:heartbeat:IPaddr2` or `systemd:nginx`."""
    definition = get_template(primitive)
    parts = [definition.get(key) for key in ("class", "provider", "type")]
    return ":".join(part for part in parts if part)


def get_agent_type(primitive: Element) -> str:
    """Return the last part of a primitive's agent, such as `IPaddr2`."""
    return get_template(primitive).get("type", "")


def get_pairs(owner: Element, kind: str) -> dict[str, str]:
    """Return name -> value from an element's own sets of this kind, such as `meta_attributes`."""
    pairs = reversed(owner.findall(f"{kind}/nvpair"))  # the first value wins
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs}


def is_promotable(resource: Element) -> bool:
    """Tell whether a resource is, or is in, a clone or a bundle that has a promoted role."""
    outermost = get_outermost(resource)
    if outermost.tag == "bundle":
        counts = [part.get("promoted-max") or part.get("masters") or "0" for part in outermost]
        return set(counts) != {"0"}
    promotable = get_pairs(outermost, "meta_attributes").get("promotable", "")
    is_clone = outermost.tag == "clone"
    return outermost.tag == "master" or (is_clone and pacemaker.parse_boolean(promotable))


def list_monitors(primitive: Element) -> list[Element]:
    """Return the recurring monitors of a primitive and of its template, also disabled ones."""
    monitors = []
    for owner in dict.fromkeys([primitive, get_template(primitive)]):
        operations = "operations | //operations[@id = $owner/operations/@id-ref]"
        for operation in select(owner, f"({operations})/op[@name='monitor']", owner=[owner]):
            if pacemaker.parse_duration(operation.get("interval", "")):
                monitors.append(operation)
    return monitors


def is_enabled(operation: Element) -> bool:
    """Tell whether pacemaker runs a recurring operation."""
    in_set = get_pairs(operation, "meta_attributes").get("enabled", "true")
    return pacemaker.parse_boolean(operation.get("enabled", in_set))


def select(element: Element, xpath: str, **variables: str | list[Element]) -> list[Element]:
    """Return the elements that an XPath selects."""
    found = element.xpath(xpath, **variables)  # type: ignore[arg-type]
    assert isinstance(found, list)
    return [match for match in found if isinstance(match, Element)]
