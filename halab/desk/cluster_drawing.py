"""The picture of a lab: its nodes on their bridge, and what the cluster does on them."""

from dataclasses import dataclass
from functools import partial
from math import ceil
from typing import Any

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.patches import FancyBboxPatch

from halab.access.addresses import Sight
from halab.desk.colours import ADDRESS, BAD, GOOD, INK, OFF, PALE, RESOURCE, SHEET, TEXT
from halab.desk.picture import PIXELS_PER_INCH, Picture, text_width
lazy from halab.cluster.pacemaker import Status
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

# All lengths are in pixels.
#: The least width of a node, with its margins.
LEAST = 112
MARGIN = 4
LINE = 18
LABEL = 24
#: The room below a row of nodes, for the bridge and its name.
BELOW = 46
#: Each state of a node -> its colour, and the words for it in a sentence.
STATES = {
    "online": (GOOD, "online"),
    "standby": (INK, "in standby"),
    "maintenance": (INK, "in maintenance"),
    "no cluster": (INK, "without a cluster"),
    "off": (OFF, "off"),
}


@dataclass(frozen=True)
class Box:
    """What the picture shows of a node.

    `state` is a key of STATES. `sight` says whether the node holds the virtual IP, and `further`
    are its addresses besides that one and its own.
    """

    name: str
    address: str
    state: str
    dc: bool
    resources: tuple[str, ...]
    sight: Sight
    further: tuple[str, ...] = ()


def cluster(lab: Lab, seen: Status | None) -> Picture:
    """Draw the nodes of a lab with the cluster's status. `seen` is None if no node answers."""
    holders = lab.holders()
    boxes = [_box(node, seen, holders[node.name]) for node in lab]
    virtual_ip = str(lab.virtual_ip)
    bridge = f"{lab.settings.bridge}  {lab.settings.subnet}"
    stopped = [f"{name}: {text}" for name, text in seen.stopped_ones().items()] if seen else []
    sentence = " ".join([describe(boxes, virtual_ip), *(f"{text}." for text in stopped)])
    return Picture(sentence, partial(_draw, boxes, virtual_ip, bridge, stopped))


def _box(node: Node, seen: Status | None, sight: Sight) -> Box:
    """What is known about a node. If it is off, what the cluster says about it is left out."""
    state, dc, resources = "off", False, []
    if node.state == "running":
        state = "no cluster"
        if seen and node.name in seen.online:
            state, dc = "online", seen.dc == node.name
            if node.name not in seen.ready:
                state = "standby" if node.name in seen.standby else "maintenance"
            here = [name for name, nodes in seen.resources.items() if node.name in nodes]
            resources = [seen.label_of(name, node.name) for name in here]
    further = node.lab.further_addresses(node)
    return Box(node.name, str(node.address), state, dc, tuple(resources), sight, further)


def describe(boxes: list[Box], virtual_ip: str) -> str:
    """Say what the picture shows.

    Only the names of the nodes differ between runs of a chapter.
    """
    counts = []
    for state, (_, words) in STATES.items():
        count = sum(box.state == state for box in boxes)
        if count:
            counts.append(f"{count} {words}")
    facts = [f"{len(boxes)} nodes: {', '.join(counts)}."]
    facts += [f"Node {box.name} is off." for box in boxes if box.state == "off"]
    facts += [f"The DC is node {box.name}." for box in boxes if box.dc]
    for name in sorted({name for box in boxes for name in box.resources}):
        nodes = [f"node {box.name}" for box in boxes if name in box.resources]
        facts.append(f"{name} runs on {' and '.join(nodes)}.")
    for sight, verb in ((Sight.HELD, "holds"), (Sight.UNKNOWN, "may hold")):
        facts += [f"Node {box.name} {verb} {virtual_ip}." for box in boxes if box.sight is sight]
    held = sorted((address, box.name) for box in boxes for address in box.further)
    facts += [f"Node {name} holds {address}." for address, name in held]
    return " ".join(facts)


def _draw(boxes: list[Box], virtual_ip: str, bridge: str, stopped: list[str], width: int) -> Figure:
    """Draw the nodes `width` pixels wide, in as many rows as they need, each on the bridge.

    What is `stopped` stands below them.
    """
    rows = ceil(len(boxes) / (width // LEAST))
    columns = ceil(len(boxes) / rows)
    room = width / columns - 2 * MARGIN
    labels = [_labels(box, boxes, virtual_ip, room) for box in boxes]
    label_heights = [sum(_height(text) for text, _ in node_labels) for node_labels in labels]
    inside = 3 * LINE + max(label_heights) + 2 * MARGIN  # three lines: name, address and state
    step = inside + BELOW
    height = rows * step + LABEL * len(stopped) + MARGIN
    figure = Figure(figsize=(width / PIXELS_PER_INCH, height / PIXELS_PER_INCH))
    axes = figure.add_axes((0, 0, 1, 1), xlim=(0, width), ylim=(height, 0))
    axes.axis("off")
    for k, box in enumerate(boxes):
        row, column = divmod(k, columns)
        left, top = column * width / columns + MARGIN, row * step + MARGIN
        _node(axes, box, labels[k], (left, top, room, inside))
    for row in range(rows):
        y = row * step + inside + 20
        axes.plot([MARGIN, width - MARGIN], [y, y], color=INK, lw=3, solid_capstyle="round")
    axes.text(width / 2, rows * step - 8, bridge, ha="center", va="center_baseline")
    _pills(axes, [(text, BAD) for text in stopped], width / 2, rows * step + MARGIN, width)
    return figure


def _node(
    axes: Axes,
    box: Box,
    labels: list[tuple[str, str]],
    place: tuple[float, float, float, float],
) -> None:
    """Draw a node as a box with its cable to the bridge; `place`: left, top, width, height."""
    left, top, width, height = place
    centre = left + width / 2
    edge, _ = STATES[box.state]
    off = box.state == "off"
    axes.plot([centre, centre], [top + height, top + height + 14], color=edge, lw=1.5)
    style = "round,pad=0,rounding_size=6"
    face = PALE if off else SHEET
    axes.add_patch(
        FancyBboxPatch((left, top), width, height, boxstyle=style, fc=face, ec=edge, lw=1.5)
    )
    ink = OFF if off else INK
    state = f"{box.state}, DC" if box.dc else box.state
    lines: list[tuple[str, dict[str, Any]]] = [
        (box.name, {"weight": "bold", "color": ink}),
        (box.address, {"color": ink}),
        (state, {"color": edge}),
    ]
    y = top + MARGIN + LINE / 2
    for text, look in lines:
        fitting = shortened(text, width - 8, look.get("weight", "normal"))
        axes.text(centre, y, fitting, ha="center", va="center_baseline", **look)
        y += LINE
    _pills(axes, labels, centre, y - LINE / 2, width)


def _pills(axes: Axes, labels: list[tuple[str, str]], x: float, top: float, width: float) -> None:
    """Draw labels below each other. One without a colour gets a resource's outline."""
    for text, fill in labels:
        edge, ink = (RESOURCE, RESOURCE) if fill == SHEET else (fill, TEXT)
        pill = {"boxstyle": "round,pad=0.25", "fc": fill, "ec": edge, "lw": 1}
        fitting = "\n".join(shortened(line, width - 14) for line in text.split("\n"))
        y = top + _height(text) / 2
        axes.text(x, y, fitting, ha="center", va="center", color=ink, bbox=pill)
        top += _height(text)


def _height(label: str) -> int:
    return LABEL + 14 * label.count("\n")


def _labels(box: Box, boxes: list[Box], virtual_ip: str, width: float) -> list[tuple[str, str]]:
    """(text, colour) of what runs on a node, and of its addresses; red if another has one, too."""

    def fitting(text: str, other: str) -> str:
        return text if text_width(text) < width - 14 else other

    labels = []
    for name in box.resources:
        fill = SHEET if name.endswith("(unpromoted)") else RESOURCE
        labels.append((fitting(name, name.replace(" (", "\n(")), fill))
    if box.sight is Sight.HELD:
        twice = sum(one.sight is Sight.HELD for one in boxes) > 1
        labels.append((fitting(f"holds {virtual_ip}", "virtual IP"), BAD if twice else ADDRESS))
    elif box.sight is Sight.UNKNOWN:
        labels.append(("IP unknown", OFF))
    for address in box.further:
        twice = sum(address in one.further for one in boxes) > 1
        end = "…" + address.split(".", 2)[-1]  # the beginning is the same for all
        labels.append((fitting(address, end), BAD if twice else ADDRESS))
    return labels


def shortened(text: str, width: float, weight: str = "normal") -> str:
    """The text, or as much of it as fits into this width in pixels, with `…` at its end."""
    if text_width(text, weight) <= width:
        return text
    while text and text_width(text + "…", weight) > width:
        text = text[:-1]
    return text + "…"
