"""Which options pacemaker knows. It stores a misspelt one, and ignores it."""

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import with_closest
from halab.core.shell import Shell

#: The daemons that read cluster options, and describe them (Pacemaker Explained, cluster options).
DAEMONS = ("schedulerd", "controld", "based")
#: crmsh and pcs write this name to make pacemaker look again; it has no meaning.
ALSO_IN_CONFIG = ("last-lrm-refresh",)
#: Meta attributes of clones, groups and fence devices: pacemaker lists only those of primitives.
_ALSO_IN_DEFAULTS = """
    clone-max clone-min clone-node-max globally-unique interleave notify ordered promotable
    promoted-max promoted-node-max collocated provides"""


def unknown_names(node: Shell, cib: Element) -> list[str]:
    """Names in crm_config and rsc_defaults that this pacemaker does not know, and so ignores.

    If pacemaker knows a similar name, that name follows the unknown one. Raises StudentError when
    the daemons do not describe their options.
    """
    known = set(ALSO_IN_CONFIG)
    for daemon in DAEMONS:
        description = node.check_output("/usr/lib/pacemaker/pacemaker-%s metadata" % daemon)
        known |= _parameters(pacemaker.parse(description, "resource-agent"))
    found = []
    further = set()
    for values in cib.iterfind("./configuration/crm_config/*[@id]"):
        if values.get("id") != "cib-bootstrap-options":
            further |= {pair.get("name") for pair in values}
    for name in _names(cib, "crm_config") - known:
        described = with_closest(name, known)
        # Agents and tools keep values of their own in further sets, such as `mysql_replication`.
        if name not in further or described != name:
            found.append(described)

    # Pacemaker 2.1.5 has no such list.
    answer = node.run("crm_resource --list-options=primitive --all --output-as=xml")
    if answer.ok:
        known = _parameters(pacemaker.result(answer.stdout)) | set(_ALSO_IN_DEFAULTS.split())
        found += [with_closest(name, known) for name in _names(cib, "rsc_defaults") - known]
    return sorted(found)


def _names(cib: Element, section: str) -> set[str]:
    """The names of all values in a section of the configuration."""
    pairs = cib.iterfind(f"./configuration/{section}//nvpair[@name]")
    return {pair.get("name", "") for pair in pairs}


def _parameters(description: Element) -> set[str]:
    """The names of the parameters that a description in the format of resource agents has."""
    return {parameter.get("name", "") for parameter in description.iter("parameter")}
