"""Every parser gives a value or one of our errors, whatever a program or a broken node prints.

Parsers of other inputs have such a test beside the other tests of their module.
"""

import json
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halab.access.addresses import parse_addresses
from halab.cluster import corosync, effective, fencing, journal, pacemaker, scheduler
from halab.core.errors import HalabError
from halab.host.network import parse_links
from halab.lab.observations import parse_observation
from halab.our_checks.common import stonith
from halabctl.root_side.images.root_file_system import parse_packages
from tests.damage import PROPERTY, damaged

CAPTURED = Path(__file__).parent / "captured" / "trixie"

HISTORY = """<pacemaker-result api-version="2.38" request="stonith_admin">
<list><fence_event action="off" target="pacemaker02" client="pacemaker-controld.9"
 origin="pacemaker01" status="success" delegate="pacemaker03" completed="2026-12-17 10:00:00.12Z"/>
</list><status code="0" message="OK"/></pacemaker-result>"""
DEVICES = """<pacemaker-result api-version="2.38" request="stonith_admin"><list><item>Fencing</item>
</list><status code="0" message="OK"/></pacemaker-result>"""
SOCKETS = 'UNCONN 0 0 192.168.100.10:5405 0.0.0.0:* users:(("corosync",pid=9,fd=23))'
OBSERVATION = json.dumps({"at": 12.5, "seen": {"pacemaker01": True, "pacemaker02": None}})
PACKAGES = "Package: corosync\nVersion: 3.1.9-2\n\nPackage: pacemaker\nVersion: 3.0.0-2\n"


def read(name: str) -> str:
    return (CAPTURED / name).read_text()


def on_map(function: Callable[[dict[str, str]], object]) -> Callable[[str], object]:
    """A function of corosync's cmap, as one of the text."""
    return lambda text: function(corosync.parse_cmap(text))


#: name -> the parser, and an output that it understands.
PARSERS: dict[str, tuple[Callable[[str], object], str]] = {
    "crm_mon": (pacemaker.parse_status, read("crm_mon-failure.xml")),
    "cib": (lambda text: pacemaker.list_constraints(pacemaker.parse(text, "cib")), read("cib.xml")),
    "cmap": (corosync.parse_cmap, read("cmap.txt")),
    "identities": (on_map(corosync.parse_identities), read("cmap.txt")),
    "timeouts": (on_map(corosync.timeouts), read("cmap.txt")),
    "connecting": (on_map(lambda cmap: corosync.compute_connect_time(cmap, 0)), read("cmap.txt")),
    "members": (on_map(corosync.parse_members), read("cmap.txt")),
    "options": (corosync.parse_settings, read("cmap-conf.txt")),
    "rules": (corosync.parse_quorum_rules, "Flags:            2Node Quorate WaitForAll "),
    "links of corosync": (on_map(corosync.parse_links), read("cmap-stats.txt")),
    "journal": (lambda text: journal.parse_journal(text, "n"), read("journal-power-cut.jsonl")),
    "clocks": (journal.measure_clock_step, read("journal-power-cut.jsonl")),
    "graph": (
        lambda text: scheduler.read_graph(pacemaker.parse(text, "transition_graph")),
        read("graph-failure.xml"),
    ),
    "addresses": (parse_addresses, read("addr-holder.json")),
    "links": (parse_links, read("links.json")),
    "sockets": (corosync.parse_sockets, SOCKETS),
    "resources": (
        lambda text: effective.parse_resources(pacemaker.parse(text, "transition_graph")),
        read("graph-first.xml"),
    ),
    "history": (lambda text: [event.at for event in fencing.parse_history(text)], HISTORY),
    "items": (stonith.parse_items, DEVICES),
    "packages": (lambda text: list(parse_packages(text)), PACKAGES),
    "observation": (lambda text: parse_observation(text, 0.0), OBSERVATION),
    "milliseconds": (pacemaker.parse_duration, "PT1M30S"),
}


@pytest.mark.parametrize("name", PARSERS)
@PROPERTY
@given(data=st.data())
def test_damaged_output_gives_a_value_or_our_error(name: str, data: st.DataObject) -> None:
    parse, text = PARSERS[name]
    with suppress(HalabError):
        parse(data.draw(damaged(text)))


@pytest.mark.parametrize("name", PARSERS)
def test_undamaged_output_gives_a_value(name: str) -> None:
    parse, text = PARSERS[name]
    assert parse(text)
