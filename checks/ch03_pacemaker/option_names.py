"""Find options that pacemaker does not know. It stores a misspelt one, and ignores it."""

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import UnknownName
from halab.core.shell import Shell

#: The daemons that read cluster options, and describe them (Pacemaker Explained, cluster options).
DAEMONS = ("schedulerd", "controld", "based")
#: crmsh and pcs write this name to make pacemaker look again; it has no meaning.
ALSO_IN_CONFIG = ("last-lrm-refresh",)
#: Meta attributes of clones, groups and fence devices: pacemaker lists only those of primitives.
_ALSO_IN_DEFAULTS = """
    clone-max clone-min clone-node-max globally-unique interleave notify ordered promotable
    promoted-max promoted-node-max collocated provides"""


def list_unknown(node: Shell, cib: Element) -> list[UnknownName]:
    """Return the names in crm_config and rsc_defaults that this pacemaker does not know.

    If pacemaker knows a similar name, that name follows the unknown one. Raises StudentError when
    the daemons do not describe their options.
    """
    known = set(ALSO_IN_CONFIG)
    for daemon in DAEMONS:
        description = node.check_output("/usr/lib/pacemaker/pacemaker-%s metadata" % daemon)
        known |= _list_parameters(pacemaker.parse(description, "resource-agent"))
    unknown = []
    in_further_sets = set()
    for property_set in cib.iterfind("./configuration/crm_config/*[@id]"):
        if property_set.get("id") != "cib-bootstrap-options":
            in_further_sets |= {pair.get("name") for pair in property_set}
    for name in _list_names(cib, "crm_config") - known:
        candidate = UnknownName.among(name, known)
        # Agents and tools keep values of their own in further sets, such as `mysql_replication`.
        # So a name in such a set counts only if it resembles a known one, which suggests a typo.
        if name not in in_further_sets or candidate.closest:
            unknown.append(candidate)

    # Pacemaker 2.1.5 has no such list.
    answer = node.run("crm_resource --list-options=primitive --all --output-as=xml")
    if answer.ok:
        known = _list_parameters(pacemaker.parse_result(answer.stdout)) | set(
            _ALSO_IN_DEFAULTS.split()
        )
        unknown += [
            UnknownName.among(name, known) for name in _list_names(cib, "rsc_defaults") - known
        ]
    return sorted(unknown)


def _list_names(cib: Element, section: str) -> set[str]:
    """Return the names of all values in a section of the configuration."""
    pairs = cib.iterfind(f"./configuration/{section}//nvpair[@name]")
    return {pair.get("name", "") for pair in pairs}


def _list_parameters(description: Element) -> set[str]:
    """Return the names of the parameters in metadata that has the format of resource agents."""
    return {parameter.get("name", "") for parameter in description.iter("parameter")}
