"""Ask whether the web site of chapter 05 works. Chapter 06 needs that, too."""

from halab.access.http import ask
from halab.lab.lab import Lab


def missing(lab: Lab) -> dict[str, object]:
    """Return who serves the page and who holds the address; empty if that is the same node."""
    holder = lab.holder()
    server = ask(f"http://{lab.virtual_ip}/")
    if holder and holder == server:
        return {}
    return {"the page names": server, "the address is on": holder}
