"""Find options in a CIB that pacemaker ignores, because they are misspelt or misplaced."""

import re
from dataclasses import dataclass
from difflib import get_close_matches

from halab.cluster.pacemaker import Element

# The names are from Pacemaker Explained 3.0, and from pacemaker-fenced(7).
CLUSTER = """
    batch-limit cluster-delay cluster-infrastructure cluster-ipc-limit cluster-name
    cluster-recheck-interval concurrent-fencing dc-deadtime dc-version election-timeout enable-acl
    enable-startup-probes fence-reaction fence-remote-without-quorum fencing-action fencing-enabled
    fencing-max-attempts fencing-reaction fencing-timeout fencing-watchdog-timeout have-watchdog
    join-finalization-timeout join-integration-timeout last-lrm-refresh load-threshold
    maintenance-mode migration-limit no-quorum-policy node-action-limit node-health-base
    node-health-green node-health-red node-health-strategy node-health-yellow node-pending-timeout
    pe-error-series-max pe-input-series-max pe-warn-series-max placement-strategy
    priority-fencing-delay shutdown-escalation shutdown-lock shutdown-lock-limit
    start-failure-is-fatal startup-fencing stonith-action stonith-enabled stonith-max-attempts
    stonith-timeout stonith-watchdog-timeout stop-all-resources stop-orphan-actions
    stop-orphan-resources stop-removed-actions stop-removed-resources symmetric-cluster
    transition-delay""".split()
RESOURCE = """
    allow-migrate allow-unhealthy-nodes clone-max clone-min clone-node-max critical failure-timeout
    globally-unique interleave is-managed maintenance master-max master-node-max migration-threshold
    multiple-active notify ordered priority promotable promoted-max promoted-node-max provides
    requires resource-stickiness target-role""".split()
OPERATION = """
    description enabled interval interval-origin on-fail record-pending role start-delay
    timeout""".split()
DEVICE = """
    pcmk_action_limit pcmk_delay_base pcmk_delay_max pcmk_host_argument pcmk_host_check
    pcmk_host_list pcmk_host_map""".split()
DEVICE += [
    f"pcmk_{action}_{option}"
    for action in ("list", "monitor", "off", "on", "reboot", "status")
    for option in ("action", "retries", "timeout")
]
#: Where the names of each kind have an effect, in the words of crmsh.
PLACES = {
    "`property`": CLUSTER,
    "`rsc_defaults` or a resource's `meta`": RESOURCE,
    "`op_defaults` or an `op`": OPERATION,
    "the `params` of a fence device": DEVICE,
}
#: A section's tag in the CIB -> its name in crmsh, and the options that pacemaker reads there.
SECTIONS = {
    "crm_config": ("`property`", CLUSTER),
    "rsc_defaults": ("`rsc_defaults`", RESOURCE),
    "op_defaults": ("`op_defaults`", OPERATION),
}


@dataclass(frozen=True)
class IgnoredOption:
    """The name that is `written` in a `place` of the CIB, and the one that was probably `meant`.

    `right_place` is empty unless the option belongs somewhere else. `resource` is the id of the
    resource that has the option, if one does.
    """

    written: str
    place: str
    meant: str
    right_place: str = ""
    resource: str = ""

    @property
    def sentence(self) -> str:
        """What is wrong."""
        start = f"Pacemaker ignores `{self.written}` in {self.place}"
        if not self.right_place:
            return f"{start}, because the option is spelt `{self.meant}`."
        option = "it" if self.written == self.meant else f"the option is `{self.meant}`, and"
        return f"{start}, because {option} belongs in {self.right_place}."

    @property
    def hint(self) -> str:
        """What to do."""
        where = "in the right place" if self.right_place else "instead"
        return f"delete `{self.written}` there, and set `{self.meant}` {where}"


def find_ignored(cib: Element) -> list[IgnoredOption]:
    """Return the options that resemble one of pacemaker's, but have no effect.

    A name explains nothing if the option that it resembles has the same value in the same place, so
    it is left out. For a misplaced option, that place is the section where it belongs.
    """
    candidates = []
    effective = set()
    for pair in cib.iter("nvpair"):
        name, value = pair.get("name", ""), pair.get("value")
        place, valid_names = _find_place(pair)
        if name in valid_names:
            effective.add((place, name, value))
        elif place and (option := _guess_meant_option(pair, place, valid_names)):
            candidates.append((option, value))
    sections = [place for place, _ in SECTIONS.values()]
    ignored = []
    for option, value in candidates:
        places = sections if option.right_place else [option.place]
        if not any((place, option.meant, value) in effective for place in places):
            ignored.append(option)
    return ignored


def _find_place(pair: Element) -> tuple[str, list[str]]:
    """Return the name of an nvpair's place, and the options that pacemaker reads there."""
    ancestor_tags = {element.tag for element in pair.iterancestors()}
    for section, place in SECTIONS.items():
        if section in ancestor_tags:
            return place
    owner = _find_owner(pair)
    if owner is None:
        return "", []
    if "op" in ancestor_tags:
        return f"an `op` of {owner.get('id')}", OPERATION
    if "meta_attributes" in ancestor_tags:
        return f"the `meta` of {owner.get('id')}", RESOURCE
    is_device = owner.get("class") == "stonith" or "template" in owner.attrib
    return f"the `params` of {owner.get('id')}", DEVICE if is_device else []


def _find_owner(pair: Element) -> Element | None:
    """Return the resource that an nvpair belongs to, if any."""
    return next(pair.iterancestors("primitive", "template", "group", "clone"), None)


def _guess_meant_option(pair: Element, place: str, valid_names: list[str]) -> IgnoredOption | None:
    """Guess which option an unknown name stands for; return None if none is similar."""
    name, owner = pair.get("name", ""), _find_owner(pair)
    candidates = [option for options in PLACES.values() for option in options]
    is_parameter = owner is not None and not list(pair.iterancestors("op", "meta_attributes"))
    if is_parameter:  # an agent may have a `timeout` or a `notify` of its own
        candidates = [option for option in candidates if "-" in option or option in valid_names]
    # Before pacemaker 2.0, `default-resource-stickiness` was a cluster option.
    normalized = name.lower().removeprefix("default-")
    if re.search("stick.*nes", normalized):  # `stickiness` alone is too short for a close match
        normalized = "resource-stickiness"
    matches = get_close_matches(normalized, candidates, n=1, cutoff=0.82)
    if not matches:
        return None
    meant = matches[0]
    right_place = next(where for where, options in PLACES.items() if meant in options)
    resource = "" if owner is None else owner.get("id", "")
    return IgnoredOption(name, place, meant, "" if meant in valid_names else right_place, resource)
