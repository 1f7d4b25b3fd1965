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
from halab.desk.picture import PIXELS_PER_INCH, Picture, measure_text
lazy from halab.cluster.pacemaker import Status
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

# All lengths are in pixels.
#: The least width of a node, with its margins.
MIN_NODE_WIDTH = 112
MARGIN = 4
LINE_HEIGHT = 18
LABEL_HEIGHT = 24
#: The room below a row of nodes, for the bridge and its name.
BRIDGE_HEIGHT = 46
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


def draw_cluster(lab: Lab, status: Status | None) -> Picture:
    """Draw a lab's nodes with the cluster's `status`, which is None if no node answers."""
    holders = lab.holders()
    boxes = [_make_box(node, status, holders[node.name]) for node in lab]
    virtual_ip = str(lab.virtual_ip)
    bridge = f"{lab.settings.bridge}  {lab.settings.subnet}"
    stopped = (
        [f"{name}: {text}" for name, text in status.describe_stopped().items()] if status else []
    )
    sentence = " ".join([describe(boxes, virtual_ip), *(f"{text}." for text in stopped)])
    return Picture(sentence, partial(_draw, boxes, virtual_ip, bridge, stopped))


def _make_box(node: Node, status: Status | None, sight: Sight) -> Box:
    """Collect what the picture shows of a node. For one that is off, the status is ignored."""
    state, dc, resources = "off", False, []
    if node.state == "running":
        state = "no cluster"
        if status and node.name in status.online:
            state, dc = "online", status.dc == node.name
            if node.name not in status.ready:
                state = "standby" if node.name in status.standby else "maintenance"
            local_resources = [
                name for name, nodes in status.resources.items() if node.name in nodes
            ]
            resources = [status.format_label(name, node.name) for name in local_resources]
    further = node.lab.list_extra_addresses(node)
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

    The lines about `stopped` resources stand below them.
    """
    rows = ceil(len(boxes) / (width // MIN_NODE_WIDTH))
    columns = ceil(len(boxes) / rows)
    box_width = width / columns - 2 * MARGIN
    labels = [_list_labels(box, boxes, virtual_ip, box_width) for box in boxes]
    label_heights = [sum(_measure_label(text) for text, _ in node_labels) for node_labels in labels]
    # Above its labels, a box has three lines: name, address and state.
    box_height = 3 * LINE_HEIGHT + max(label_heights) + 2 * MARGIN
    row_height = box_height + BRIDGE_HEIGHT
    height = rows * row_height + LABEL_HEIGHT * len(stopped) + MARGIN
    figure = Figure(figsize=(width / PIXELS_PER_INCH, height / PIXELS_PER_INCH))
    axes = figure.add_axes((0, 0, 1, 1), xlim=(0, width), ylim=(height, 0))
    axes.axis("off")
    for index, box in enumerate(boxes):
        row, column = divmod(index, columns)
        left, top = column * width / columns + MARGIN, row * row_height + MARGIN
        _draw_node(axes, box, labels[index], (left, top, box_width, box_height))
    for row in range(rows):
        y = row * row_height + box_height + 20
        axes.plot([MARGIN, width - MARGIN], [y, y], color=INK, lw=3, solid_capstyle="round")
    axes.text(width / 2, rows * row_height - 8, bridge, ha="center", va="center_baseline")
    _draw_labels(
        axes, [(text, BAD) for text in stopped], width / 2, rows * row_height + MARGIN, width
    )
    return figure


def _draw_node(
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
    y = top + MARGIN + LINE_HEIGHT / 2
    for text, text_style in lines:
        fitting = shorten_to_width(text, width - 8, text_style.get("weight", "normal"))
        axes.text(centre, y, fitting, ha="center", va="center_baseline", **text_style)
        y += LINE_HEIGHT
    _draw_labels(axes, labels, centre, y - LINE_HEIGHT / 2, width)


def _draw_labels(
    axes: Axes, labels: list[tuple[str, str]], x: float, top: float, width: float
) -> None:
    """Draw (text, colour) labels below each other. The colour SHEET gives only an outline."""
    for text, fill in labels:
        edge, ink = (RESOURCE, RESOURCE) if fill == SHEET else (fill, TEXT)
        pill = {"boxstyle": "round,pad=0.25", "fc": fill, "ec": edge, "lw": 1}
        fitting = "\n".join(shorten_to_width(line, width - 14) for line in text.split("\n"))
        y = top + _measure_label(text) / 2
        axes.text(x, y, fitting, ha="center", va="center", color=ink, bbox=pill)
        top += _measure_label(text)


def _measure_label(label: str) -> int:
    """Return the height of a label in pixels."""
    return LABEL_HEIGHT + 14 * label.count("\n")


def _list_labels(
    box: Box, boxes: list[Box], virtual_ip: str, width: float
) -> list[tuple[str, str]]:
    """Return (text, colour) for a node's resources and addresses. A shared address is red."""

    def choose_fitting(text: str, fallback: str) -> str:
        return text if measure_text(text) < width - 14 else fallback

    labels = []
    for name in box.resources:
        fill = SHEET if name.endswith("(unpromoted)") else RESOURCE
        labels.append((choose_fitting(name, name.replace(" (", "\n(")), fill))
    if box.sight is Sight.HELD:
        is_shared = sum(other_box.sight is Sight.HELD for other_box in boxes) > 1
        labels.append(
            (choose_fitting(f"holds {virtual_ip}", "virtual IP"), BAD if is_shared else ADDRESS)
        )
    elif box.sight is Sight.UNKNOWN:
        labels.append(("IP unknown", OFF))
    for address in box.further:
        is_shared = sum(address in other_box.further for other_box in boxes) > 1
        short_address = "…" + address.split(".", 2)[-1]  # the beginning is the same for all
        labels.append((choose_fitting(address, short_address), BAD if is_shared else ADDRESS))
    return labels


def shorten_to_width(text: str, width: float, weight: str = "normal") -> str:
    """Return as much of the text as fits into this width in pixels, with `…` if it is cut."""
    if measure_text(text, weight) <= width:
        return text
    while text and measure_text(text + "…", weight) > width:
        text = text[:-1]
    return text + "…"
