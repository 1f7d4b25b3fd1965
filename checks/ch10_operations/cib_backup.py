"""Compare the backup of chapter 10 with the configuration in force.

Ids and the order of settings play no part. Neither does what the rest of the chapter changes after
the backup: a standby that has ended, or the answer to its diagnosis.
"""

import re

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.cluster.redaction import redact_line, redact_parameters
from halab.core.errors import StudentError

#: Elements whose id is a name that means something.
NAMED = ("primitive", "template", "group", "clone", "acl_role", "acl_target", "acl_group", "role")
#: Pacemaker and its tools write the first four by themselves. The chapter's diagnosis exercise
#: changes `host_list` of the resource Ping.
IGNORED = ("dc-version", "cluster-infrastructure", "have-watchdog", "last-lrm-refresh", "host_list")
#: What tools leave behind when a standby, a maintenance or a stop has ended.
SWITCHED_OFF = ("standby", "maintenance", "maintenance-mode")
#: Settings that say the same as no setting.
DEFAULTS = {("target-role", "started"), ("is-managed", "true"), ("startup-fencing", "true")}
#: The resource of a demonstration, which a backup may have or lack.
LAMP = "Lamp"
#: So many differences are named.
SHOWN = 2


def differences(text: str, cib: Element) -> str:
    """How a backup differs from this CIB; empty if it does not."""
    for root in ("cib", "configuration"):
        try:
            backup = pacemaker.parse(text, root)
            break
        except StudentError:
            continue
    else:
        return "no XML of a whole configuration"
    saved, now = settings(backup), settings(cib)
    parts = []
    for verb, some in (("lacks", now - saved), ("still has", saved - now)):
        if some:
            first = sorted(some, key=lambda one: (len(one), one))[:SHOWN]
            first = [_without_secrets(one, backup, cib) for one in first]
            more = f" and {len(some) - SHOWN} more" if len(some) > SHOWN else ""
            quoted = ", ".join(f"`{one}`" for one in first)
            parts.append(f"it {verb} {quoted}{more}")
    return ", and ".join(parts)


def _without_secrets(setting: str, *roots: Element) -> str:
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


def settings(root: Element) -> set[str]:
    """One text for each thing that the configuration says, such as `Downloads port=8000`."""
    found: set[str] = set()
    for configuration in root.iter("configuration"):
        for section in configuration:
            _collect(section, str(section.tag), found)
    return found


def _collect(parent: Element, place: str, found: set[str]) -> None:
    for element in parent:
        if LAMP in (element.get("id"), element.get("rsc")):
            continue
        if element.tag == "nvpair" and element.get("name"):
            name, value = element.get("name", ""), element.get("value", "")
            if _matters(name, value):
                found.add(f"{place} {name}={value}")
            continue
        words = [f"{key!s}={value!s}" for key, value in sorted(element.items()) if key != "id"]
        below = " ".join([place, *words])
        if element.tag in NAMED:
            name = f"{element.tag} {element.get('id')}"
            below = f"{place} {name}" if element.tag == "role" else name
            members = [str(one.get("id")) for one in element.iterfind("primitive")]
            found.add(" ".join([below, *words, *members]))
        elif words or str(element.tag).startswith("select_"):
            below = " ".join([place, str(element.tag), *words])
            found.add(below)
        _collect(element, below, found)


def _matters(name: str, value: str) -> bool:
    if name in SWITCHED_OFF:
        return pacemaker.parse_boolean(value)
    return name not in IGNORED and (name, value.lower()) not in DEFAULTS
