"""Pick the lines of haproxy.cfg that apply to one service (its configuration manual, section 4)."""

import re
from typing import NamedTuple

#: The position before the first line of each section.
SECTION = re.compile(r"(?m)^(?=(?:global|defaults|listen|frontend|backend|userlist|resolvers)\b)")
#: Of these settings, the last one counts: a proxy's own replaces that of `defaults`.
SINGLE = re.compile(r"(?:no )?(mode|balance|retries|retry-on|(?:option|timeout) \S+)")


class Proxy(NamedTuple):
    """A section `listen`, `frontend` or `backend`, with the text of the `defaults` above it."""

    name: str
    defaults: str
    text: str


def extract_lines_for_port(text: str, port: int) -> str:
    """Return the effective lines of the proxies that bind this port, and of their back ends.

    If no proxy binds the port, return the whole text.
    """
    proxies = _parse_proxies(text)
    front_ends = [proxy for proxy in proxies if re.search(rf"(?m)^bind .*:{port}\b", proxy.text)]
    if not front_ends:
        return text
    front_text = "".join(proxy.text for proxy in front_ends)
    back_end_names = re.findall(r"(?m)^(?:default|use)_backend (\S+)", front_text)
    involved = front_ends + [proxy for proxy in proxies if proxy.name in back_end_names]
    sections = [proxy.defaults for proxy in involved] + [proxy.text for proxy in involved]
    # A setting in `SINGLE` is stored under its name, so a later line replaces an earlier one.
    # Any other line is its own key, and stays.
    effective = {}
    for line in "".join(sections).splitlines():
        single = SINGLE.match(line)
        effective[single[1] if single else line] = line
    return "\n".join(effective.values())


def _parse_proxies(text: str) -> list[Proxy]:
    """Return the proxies of a file, without comments and indentation."""
    lines = [" ".join(line.partition("#")[0].split()) for line in text.splitlines()]
    proxies, defaults = [], ""
    for section in SECTION.split("\n".join(lines) + "\n"):
        if section.startswith("defaults"):
            defaults = section
        elif section.startswith(("listen ", "frontend ", "backend ")):
            proxies.append(Proxy(section.split()[1], defaults, section))
    return proxies
