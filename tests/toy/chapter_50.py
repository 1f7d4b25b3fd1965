"""What chapter 50 does behind its cells."""

from halab import Lab

WARNING = "cluster node"


def missing(lab: Lab) -> dict[str, object]:
    """The nodes whose message of the day has no warning."""
    warns = lab.each(lambda node: node.run("grep -q %s /etc/motd", WARNING).ok)
    return {name: "no warning" for name in warns if not warns[name]}
