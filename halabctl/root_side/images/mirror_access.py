"""How this machine reaches a package mirror: its proxy, and apt's other options for downloads.

The address of a proxy may contain a password, so it never goes on a command line.
`install/python_packages.py` runs this file before halab is installed: import only the standard
library.
"""

import os
import re
import subprocess
from urllib.parse import urlsplit

#: The variables by which apt, pip and uv learn about a proxy.
VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")
#: The mirror that mmdebstrap(1) takes by default.
DEBIAN = "http://deb.debian.org/debian"


def sudo_options() -> list[str]:
    """Return the options with which sudo(8) keeps the caller's proxy; none without a proxy."""
    names = [name for name in VARIABLES if os.environ.get(name)]
    return [f"--preserve-env={','.join(names)}"] if names else []


def apt_options() -> str:
    """Return the machine's architecture and download options, as lines of apt.conf(5).

    `IndexTargets` is left out: it asks for large lists that only other programs read.
    """
    lines = _read_output("apt-config", "dump", "Acquire", "APT::Architecture").splitlines(
        keepends=True
    )
    return "".join(line for line in lines if not line.lower().startswith("acquire::indextargets"))


def apt_proxy(url: str) -> dict[str, str]:
    """Return environment variables with the proxy that apt would use for this URL.

    Empty if it says nothing about a proxy. The order is that of apt-transport-http(1).
    """
    parts = urlsplit(url)
    scheme, host = parts.scheme, parts.hostname
    if scheme not in ("http", "https"):
        return {}
    detected = _read_output("/usr/lib/apt/apt-helper", "auto-detect-proxy", f"{scheme}://{host}/")
    proxies = re.findall(r"Using proxy '(.+)' for URL", detected)
    options = apt_options()
    for name in (f"http::Proxy::{host}", f"{scheme}::Proxy", "http::Proxy"):
        proxies += re.findall(rf'(?im)^Acquire::{re.escape(name)} "(.+)";$', options)
    if not proxies:
        return {}
    return dict.fromkeys(
        ("http_proxy", "https_proxy"), "" if proxies[0] == "DIRECT" else proxies[0]
    )


def _read_output(*argv: str) -> str:
    """Return the output of a program of apt, which is empty on a machine without apt."""
    try:
        env = os.environ | {"LC_ALL": "C"}
        process = subprocess.run(argv, env=env, capture_output=True, check=False)
    except FileNotFoundError:
        return ""
    return process.stdout.decode(errors="replace")
