"""Diagrams of the network: that of the lab, and an address that moves in it."""

from .canvas import Canvas


def lab() -> Canvas:
    """Source: `halab.host.network`."""
    canvas = Canvas(
        290,
        "The nodes A, B and C are plugged into a bridge inside the lab host. The lab host has the "
        "address GATEWAY on that bridge. With forwarding and NAT, it passes the nodes' packets on "
        "to its own eth0, behind which the server OUTSIDE stands for the Internet.",
    )
    canvas.node(12, 12, 430, 150, "*the lab host*")
    canvas.node(468, 12, 120, 100, "*the Internet*")
    canvas.box(528, 68, 100, "$OUTSIDE", "address")
    canvas.box(80, 68, 108, "$GATEWAY", "address")
    canvas.box(250, 68, 140, "forwarding, NAT")
    canvas.box(398, 68, 64, "eth0")
    for left, right in ((134, 179), (320, 365), (430, 477)):
        canvas.arrow((left, 68), (right, 68))
    canvas.arrow((80, 118), (80, 83))
    canvas.box(227, 132, 402, "the bridge: a switch", filled=True)
    for x, letter, last in ((78, "A", 10), (227, "B", 11), (376, "C", 12)):
        canvas.node(x - 66, 186, 132, 92)
        canvas.line((x, 146), (x, 198))
        canvas.box(x, 220, 112, f"eth0\n$PREFIX.{last}", "address")
        canvas.text(x, 261, f"*node {letter}*")
    return canvas


def address() -> Canvas:
    """Source: the agent IPaddr2, and RFC 5227, 3."""
    canvas = Canvas(
        236,
        "Before the failure, node A has its own address and the virtual IP, so the client's "
        "requests reach A. After A has died, node B adds the virtual IP beside its own address, "
        "and announces it with ARP. The client still asks the same address, and now reaches B.",
    )
    for left, title, holder in ((12, "before", "A"), (314, "after A has died", "B")):
        canvas.text(left + 137, 18, f"*{title}*")
        canvas.box(left + 137, 52, 250, "client: asks the virtual IP")
        for x, letter in ((left + 66, "A"), (left + 208, "B")):
            canvas.node(x - 66, 118, 132, 106)
            canvas.text(x, 209, f"*node {letter}*")
            if (letter, holder) == ("A", "B"):
                canvas.cross(x, 160)
                continue
            canvas.box(x, 178, 112, "own address")
            if letter == holder:
                canvas.box(x, 142, 112, "virtual IP", "address", filled=True)
                canvas.arrow((x + 20, 66), (x + 20, 127))
    canvas.line((300, 12), (300, 224), colour="off", dashed=True)
    canvas.arrow((496, 128), (496, 67), colour="address", dashed=True)
    canvas.text(486, 94, "ARP: it is here now", "address", "end")
    return canvas
