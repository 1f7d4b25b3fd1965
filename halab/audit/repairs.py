"""The commands that repair a finding, for crmsh and for pcs.

Where their versions differ, we take the form that all of them know: `pcs stonith meta` and
`pcs stonith op` exist only from pcs 0.11 on, which no CIB reveals.
"""

import re
from dataclasses import dataclass
from itertools import count

from halab.audit import configuration
from halab.cluster.pacemaker import Element
from halab.core.command import quote

type Version = tuple[int, ...]

#: A version of pacemaker that matters to a repair -> the first `crm_feature_set` that it writes.
FEATURE_SETS = {(3, 0, 0): (3, 20), (2, 1, 2): (3, 11), (2, 1, 0): (3, 10), (2, 0, 0): (3, 1)}


@dataclass(frozen=True)
class Repair:
    """Commands for each tool, in their order. Words in capitals are for the user to fill in."""

    crm: tuple[str, ...] = ()
    pcs: tuple[str, ...] = ()

    def __add__(self, later: Repair) -> Repair:
        return Repair(self.crm + later.crm, self.pcs + later.pcs)


def make_repair(crm: str, pcs: str, *names: object) -> Repair:
    """Return one step. Each command gets the same names, quoted, in place of its `%s`."""
    return Repair((quote(crm, *names),), (quote(pcs, *names),))


def make_common_repair(command: str, *names: object) -> Repair:
    """Return one step with a tool of pacemaker itself, which every cluster has."""
    return make_repair(command, command, *names)


def set_option(name: str, value: str) -> Repair:
    return make_repair("crm configure property %s", "pcs property set %s", f"{name}={value}")


def delete_constraint(name: str) -> Repair:
    return make_repair("crm configure delete %s", "pcs constraint remove %s", name)


def allow_on(cib: Element, resource: str, node: str) -> Repair:
    """Add the location constraint that lets a resource run on a node of an opt-in cluster."""
    name = make_new_id(cib, f"{resource}-on-{node}")
    crm = quote("crm configure location %s %s 0: %s", name, resource, node)
    return Repair((crm,), (quote("pcs constraint location add %s %s %s 0", name, resource, node),))


def start_node(node: str) -> Repair:
    return make_repair("crm cluster start %s", "pcs cluster start %s", node)


def end_standby(node: str) -> Repair:
    return make_repair("crm node online %s", "pcs node unstandby %s", node)


def end_node_maintenance(node: str) -> Repair:
    return make_repair("crm node ready %s", "pcs node unmaintenance %s", node)


def clean_up(resource: str, *, is_device: bool) -> Repair:
    pcs = f"pcs {'stonith' if is_device else 'resource'} cleanup %s"
    return make_repair("crm resource cleanup %s", pcs, resource)


def set_parameter(resource: str, name: str, value: str, *, is_device: bool) -> Repair:
    crm = quote("crm resource param %s set %s %s", resource, name, value)
    pcs = quote(
        f"pcs {'stonith' if is_device else 'resource'} update %s %s", resource, f"{name}={value}"
    )
    return Repair((crm,), (pcs,))


def delete_parameter(resource: str, name: str, *, is_device: bool) -> Repair:
    crm = quote("crm resource param %s delete %s", resource, name)
    return Repair((crm,), set_parameter(resource, name, "", is_device=is_device).pcs)


def delete_meta_attribute(owner: Element, name: str) -> Repair:
    """Remove a meta attribute from a resource, a template or `rsc_defaults`."""
    if owner.tag == "rsc_defaults":
        return make_common_repair("crm_attribute --type rsc_defaults --name %s --delete", name)
    if owner.tag == "template":
        xpath = f"//template[@id='{owner.get('id')}']/meta_attributes/nvpair[@name='{name}']"
        return make_common_repair("cibadmin --delete --xpath %s", xpath)
    command = "crm_resource --resource %s --meta --delete-parameter %s"
    return make_common_repair(command, owner.get("id"), name)


def make_new_id(cib: Element, wanted: str) -> str:
    """Return a valid id like the wanted one, which the CIB does not have yet."""
    valid = re.sub(r"[^A-Za-z0-9_.-]", "_", wanted)
    candidates = (f"{valid}-{number}" if number > 1 else valid for number in count(1))
    return next(name for name in candidates if not cib.xpath("//*[@id=$name]", name=name))


def find_version(saved: Element) -> Version:
    """Return the version of pacemaker that wrote a CIB, or the oldest one that can have."""
    if version := read_dc_version(saved):
        return version
    if feature_set := _parse_version(saved.get("crm_feature_set", "")):
        for version, first_feature_set in FEATURE_SETS.items():
            if feature_set >= first_feature_set:
                return version
        return (1, 1)
    return (2, 1, 0) if saved.xpath("//@*[. = 'Promoted']") else (2, 0, 0)


def read_dc_version(cib: Element) -> Version:
    """Return the version of pacemaker that a CIB names, or ()."""
    pair = cib.find("configuration/crm_config//nvpair[@name='dc-version']")
    return () if pair is None else _parse_version(pair.get("value", ""))


def name_promoted_role(saved: Element) -> str:
    """Return `Promoted`, or `Master` for a cluster that does not have or use the newer word."""
    version, schema = find_version(saved), _parse_version(saved.get("validate-with", ""))
    is_too_old = version < (2, 1) or () < schema < (3, 7)
    uses_old_word = configuration.select(saved, "configuration//*[@*[. = 'Master']]")
    return "Master" if is_too_old or (uses_old_word and version < (3,)) else "Promoted"


def _parse_version(text: str) -> Version:
    """Return the numbers of the first version in a text, such as `2.1.7-5.el9`; () without one."""
    version = re.search(r"[0-9]{1,4}(\.[0-9]{1,4})+", text)
    return tuple(map(int, version[0].split("."))) if version else ()
