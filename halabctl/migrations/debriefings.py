"""Lay out a debriefing of halab 0.8 or earlier, of which the record has only the text."""

import re

from halab.course import text_layout
from halab.lab.incident_results import SERVES_PAGE, Event, Timeline

#: A line that is not indented and ends with a colon. The group is the heading.
HEADING = re.compile(r"(?m)^(\S.*):\n")
#: The first word of a heading -> the kind of its section. Any other section is prose.
SECTION_KINDS = {"Lines": "log", "One": "commands", "Timeline,": "timeline"}
#: A line of the timeline. The groups are the minutes, the seconds and what happened.
EVENT = re.compile(r"(?m)^ *(\d{1,9}):(\d\d)  (.+)$")


def lay_out(debriefing: str) -> text_layout.Text:
    """Split an old debriefing at its headings, each of which has an indented text below it."""
    introduction, *headings_and_bodies = HEADING.split(text_layout.CONTROLS.sub("?", debriefing))
    blocks = text_layout.lay_out_prose(introduction).blocks
    timeline = None
    for heading, body in zip(headings_and_bodies[::2], headings_and_bodies[1::2], strict=True):
        text = re.sub(r"(?m)^  ", "", body)
        kind = SECTION_KINDS.get(heading.split()[0], "prose")
        blocks += text_layout.make_section(heading, kind, text)
        if kind == "timeline":
            timeline = _parse_timeline(text)
    return text_layout.Text(blocks, timeline)


def _parse_timeline(text: str) -> Timeline:
    events = []
    for minutes, seconds, description in EVENT.findall(text):
        event = Event(seconds=60 * int(minutes) + int(seconds), kind=description)
        if description.endswith(f" {SERVES_PAGE}"):
            event.kind, event.node = SERVES_PAGE, description.removesuffix(f" {SERVES_PAGE}")
        events.append(event)
    last_line = text.strip().rpartition("\n")[2]
    return Timeline(events=events, totals=last_line.strip())
