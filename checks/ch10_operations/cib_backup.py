"""Compare the backup of chapter 10 with the configuration in force.

Each of the two becomes a set of short texts, one for each setting, and these sets are compared. So
the order of settings plays no part, and neither do ids, except for names such as a resource's. We
also leave out what the rest of the chapter changes after the backup: a standby that has ended, or
the answer to its diagnosis.
"""

import re

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.cluster.redaction import redact_line, redact_parameters
from halab.core.errors import StudentError

#: Elements whose id is a name that the administrator has chosen. Tools generate the other ids.
#: `role` is the element in an `acl_target` or `acl_group` that grants it the `acl_role` of that id.
NAMED = ("primitive", "template", "group", "clone", "acl_role", "acl_target", "acl_group", "role")
#: Pacemaker and its tools write the first four by themselves. The chapter's diagnosis exercise
#: changes `host_list` of the resource Ping.
IGNORED = ("dc-version", "cluster-infrastructure", "have-watchdog", "last-lrm-refresh", "host_list")
#: Settings that count only while they are true. Tools leave them behind with a value such as `off`.
SWITCHED_OFF = ("standby", "maintenance", "maintenance-mode")
#: Settings that say the same as no setting.
DEFAULTS = {("target-role", "started"), ("is-managed", "true"), ("startup-fencing", "true")}
#: The resource of a demonstration, which a backup may have or lack.
LAMP = "Lamp"
#: The number of differences that a message names in each direction.
SHOWN = 2


def describe_differences(text: str, cib: Element) -> str:
    """Say how the text of a backup differs from this CIB; empty if it does not."""
    for root in ("cib", "configuration"):
        try:
            backup = pacemaker.parse(text, root)
            break
        except StudentError:  # a backup may have either of the two root elements
            continue
    else:
        return "no XML of a whole configuration"
    saved, current = list_settings(backup), list_settings(cib)
    parts = []
    for verb, differing in (("lacks", current - saved), ("still has", saved - current)):
        if differing:
            shown = sorted(differing, key=lambda setting: (len(setting), setting))[:SHOWN]
            shown = [_hide_secrets(setting, backup, cib) for setting in shown]
            more = f" and {len(differing) - SHOWN} more" if len(differing) > SHOWN else ""
            quoted = ", ".join(f"`{setting}`" for setting in shown)
            parts.append(f"it {verb} {quoted}{more}")
    return ", and ".join(parts)


def _hide_secrets(setting: str, *roots: Element) -> str:
    """Hide the values of unknown parameters, and an alert's recipient, which may be a token."""
    for root in roots:
        for pair in root.iterfind(".//instance_attributes/nvpair"):
            name, value = pair.get("name", ""), pair.get("value", "")
            text = f" {name}={value}"
            if name not in SWITCHED_OFF and setting.endswith(text):
                setting = f"{setting.removesuffix(text)} {redact_parameters({name: value})[0]}"
    if " recipient " in setting:
        setting = re.sub(r" value=(?!/).*", " value=…", setting)
    return redact_line(setting)


def list_settings(root: Element) -> set[str]:
    """Return one text for each thing that a configuration says, such as `Downloads port=8000`."""
    settings: set[str] = set()
    for configuration in root.iter("configuration"):
        for section in configuration:
            _collect(section, str(section.tag), settings)
    return settings


def _collect(parent: Element, place: str, settings: set[str]) -> None:
    """Add to `settings` a text for each setting in the descendants of `parent`.

    `place` says where `parent` is, such as `crm_config` or `primitive Downloads`. An nvpair becomes
    that place and `NAME=VALUE`, such as `primitive Downloads port=8000`. Any other element passes a
    place on to its children, in one of three ways:

    An element in `NAMED` starts a new place with its tag and id. Only a granted `role` keeps the
    old place in front, because the text must say which user has it.

    Another element with attributes, such as an `op`, adds its tag and attributes to the place. So
    does an alert's filter `select_…`, which means something even without attributes.

    A mere container, such as `instance_attributes`, passes the place on unchanged.
    """
    for element in parent:
        if LAMP in (element.get("id"), element.get("rsc")):
            continue
        if element.tag == "nvpair" and element.get("name"):
            name, value = element.get("name", ""), element.get("value", "")
            if _is_relevant(name, value):
                settings.add(f"{place} {name}={value}")
            continue
        attributes = [f"{key!s}={value!s}" for key, value in sorted(element.items()) if key != "id"]
        child_place = " ".join([place, *attributes])
        if element.tag in NAMED:
            name = f"{element.tag} {element.get('id')}"
            child_place = f"{place} {name}" if element.tag == "role" else name
            # The members of a group keep their order, because they start in that order.
            members = [str(member.get("id")) for member in element.iterfind("primitive")]
            settings.add(" ".join([child_place, *attributes, *members]))
        elif attributes or str(element.tag).startswith("select_"):
            child_place = " ".join([place, str(element.tag), *attributes])
            settings.add(child_place)
        _collect(element, child_place, settings)


def _is_relevant(name: str, value: str) -> bool:
    if name in SWITCHED_OFF:
        return pacemaker.parse_boolean(value)
    return name not in IGNORED and (name, value.lower()) not in DEFAULTS
