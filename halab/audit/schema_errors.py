"""Say where a CIB breaks pacemaker's schema, without pacemaker's words, which quote values."""

import re
from collections import Counter
from copy import deepcopy

from lxml import etree

from halab.audit import configuration
from halab.cluster.pacemaker import Element
from halab.core.shell import Shell

#: What libxml2 says of an element that breaks the schema.
INVALID_ELEMENT = re.compile(r"line (\d+): element \S+: Relax-NG validity error")


def locate_mistake(shell: Shell, cib: Element) -> str:
    """Return the line and the id at which a CIB breaks its schema; "" if pacemaker names none."""
    ids = Counter(
        element.get("id")
        for element in configuration.select(cib, "configuration//*[@id]")
        if element.tag not in ("node", "resource_ref", "obj_ref", "role")  # no ids of the schema
    )
    for element in configuration.select(cib, "configuration//*[@id]")[::-1]:
        if ids[element.get("id")] > 1:
            return f"{_describe(element)} has the id of another element"

    for constraint in cib.iterfind("configuration/constraints/*"):
        for missing in sorted(configuration.list_named_ids(constraint) - ids.keys()):
            return f"{_describe(constraint)} names {missing}, which does not exist"

    # With one element on each line, pacemaker's line number names an element.
    indented = deepcopy(cib)
    etree.indent(indented)
    xml = etree.tostring(indented)
    messages = shell.run("crm_simulate --xml-pipe --quiet", input=xml).stderr
    lines = [str(element.sourceline) for element in etree.fromstring(xml).iter()]
    by_line = dict(zip(lines, cib.iter(), strict=True))
    if (invalid := INVALID_ELEMENT.search(messages)) and invalid[1] in by_line:
        return f"{_describe(by_line[invalid[1]])} is not valid"
    return ""


def _describe(element: Element) -> str:
    """Name an element by its tag, its id and its line in the user's file, as far as it has them."""
    words = f"the {element.tag} {element.get('id', '')}".strip()
    return f"{words} in line {element.sourceline}" if element.sourceline else words
