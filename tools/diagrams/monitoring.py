"""Diagrams of the monitoring."""

from .canvas import Canvas


def paging() -> Canvas:
    """Source: the overview of Prometheus, and "High Availability" in Alertmanager's manual."""
    canvas = Canvas(
        300,
        "Nodes A, B and C each run exporters, Prometheus and Alertmanager. Each Prometheus reads "
        "the exporters of all nodes, and sends its alerts to all Alertmanagers. These agree among "
        "themselves, so that one page reaches the person on call.",
    )
    places = (186, 346, 506)
    for x, name in zip(places, "ABC", strict=True):
        canvas.node(x - 72, 10, 144, 232, f"*node {name}*")
    for x in places:
        canvas.box(x, 58, 120, "exporters", "resource")
        canvas.box(x, 136, 120, "Prometheus", "dc", filled=True)
        canvas.box(x, 214, 120, "Alertmanager", "address", filled=True)
        shift = (x - 346) / 4
        canvas.arrow((x, 74), (346 + shift, 120), colour="resource")
        canvas.arrow((346 + shift, 152), (x, 198), colour="dc")
    for x in places[:2]:
        canvas.line((x + 60, 214), (x + 100, 214), colour="address", dashed=True)
    canvas.text(8, 88, "each reads\n*all* nodes", "resource", "start")
    canvas.text(8, 166, "and alerts\n*all* nodes", "dc", "start")
    canvas.arrow((346, 230), (346, 262), colour="address")
    canvas.box(346, 279, 250, "*one* page for the person on call", "address")
    return canvas
