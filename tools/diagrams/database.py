"""Diagrams of the database: roles, replication, and when a row is acknowledged."""

from .canvas import Canvas


def roles() -> Canvas:
    """Source: Pacemaker Explained, "Promotable clones"; the actions of PAF's agent pgsqlms."""
    canvas = Canvas(
        196,
        "An instance of a promotable clone has three states. Start leads from Stopped to "
        "Unpromoted, a standby that only reads. Promote leads on to Promoted, the primary that "
        "accepts writes. Demote and stop lead back, one step each. The address starts after the "
        "promotion, and stops after the demotion.",
    )
    states = (
        (74, "Stopped", "no server", "off"),
        (300, "Unpromoted", "a standby", "resource"),
        (526, "Promoted", "the primary", "resource"),
    )
    for x, role, meaning, colour in states:
        canvas.box(x, 98, 124, f"*{role}*\n{meaning}", colour, filled=role == "Promoted")
    for x, forth, back in ((187, "start", "stop"), (413, "promote", "demote")):
        canvas.arrow((x - 46, 89), (x + 46, 89))
        canvas.text(x, 74, f"*{forth}*")
        canvas.arrow((x + 46, 107), (x - 46, 107))
        canvas.text(x, 122, f"*{back}*")
    canvas.box(413, 28, 190, "then the address starts", "address", filled=True)
    canvas.arrow((413, 64), (413, 43), colour="address")
    canvas.box(413, 168, 190, "then the address stops", "address")
    canvas.arrow((413, 132), (413, 153), colour="address")
    return canvas


def replication() -> Canvas:
    """Source: PostgreSQL's manual, "Streaming Replication"; PAF's quick start for Debian."""
    canvas = Canvas(
        352,
        "Before a failover, node A has the primary and its address. Clients write to that "
        "address, and the WAL flows from A to the standbys on B and C. After the failover, A is "
        "fenced. The cluster has promoted B, and moved the address there. Clients and the standby "
        "on C connect to the same address as before, so the WAL now flows from B to C.",
    )
    columns = {"A": 88, "B": 300, "C": 512}
    for top, title, primary in ((48, "Before", "A"), (236, "After a failover", "B")):
        canvas.text(12, top - 20, f"*{title}*", anchor="start")
        for letter, x in columns.items():
            canvas.node(x - 76, top, 152, 104)
            canvas.text(x - 66, top + 16, f"*node {letter}*", anchor="start")
            if letter == primary:
                canvas.box(x, top + 46, 128, "the address", "address", filled=True)
                canvas.box(x, top + 80, 128, "primary", "resource", filled=True)
                canvas.arrow((x + 30, top - 28), (x + 30, top + 31))
                canvas.text(x + 40, top - 20, "clients write", anchor="start")
            elif letter == "A":
                canvas.box(x, top + 80, 128, "fenced", "off")
            else:
                canvas.box(x, top + 80, 128, "standby", "resource")
        x, y = columns[primary], top + 80
        canvas.arrow((x + 64, y), (x + 147, y), colour="resource")
        canvas.text(x + 106, y - 13, "WAL", "resource")
    canvas.arrow((88, 142), (88, 170), (512, 170), (512, 143), colour="resource")
    canvas.text(406, 158, "WAL", "resource")
    return canvas


def acknowledgement() -> Canvas:
    """Source: PostgreSQL's manual, "Synchronous Replication", with `synchronous_commit = on`."""
    canvas = Canvas(
        286,
        "Asynchronous: the client commits a row, and the primary acknowledges it without waiting "
        "for a standby. If the primary dies before the WAL reaches a standby, a failover loses "
        "that row. Synchronous: the primary sends the WAL, waits until a standby has stored it, "
        "and only then acknowledges the row.",
    )
    for left, title in ((12, "Asynchronous"), (316, "Synchronous")):
        client, primary, standby = left + 38, left + 136, left + 234
        canvas.text(primary, 20, f"*{title}*")
        for x, name in ((client, "client"), (primary, "primary"), (standby, "standby")):
            canvas.line((x, 66), (x, 226), colour="node")
            canvas.box(x, 52, 76, name, "ink" if x == client else "resource", filled=x == primary)
        safe = title == "Synchronous"
        messages = [(client, primary, 96, "commit", "ink")]
        if safe:
            messages.append((primary, standby, 124, "WAL", "resource"))
            messages.append((standby, primary, 166, "stored", "resource"))
            messages.append((primary, client, 198, "*safe*", "ink"))
        else:
            messages.append((primary, client, 132, "*safe*", "ink"))
            messages.append((primary, standby, 210, "WAL", "resource"))
        for start, end, y, text, colour in messages:
            canvas.arrow((start, y), (end, y), colour=colour)
            canvas.text((start + end) / 2, y - 13, text, colour)
    canvas.frame(145, 136, 6, 70, "bad", fill="bad")
    canvas.text(138, 168, "only one\ncopy", "bad", "end")
    canvas.text(148, 248, "If the primary dies in between,\nan acknowledged row is lost.", "bad")
    canvas.text(452, 248, "An acknowledged row is\non two nodes or more.", "good")
    return canvas
