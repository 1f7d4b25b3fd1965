"""Install conda-forge's Python into a folder, from the mirror that conda's settings name.

    python install/fetch_python.py python=VERSION FOLDER

`make_venv.py` runs this with Debian's Python, in an environment that has rattler and PyYAML.
Source of the settings: conda's user guide, "Mirroring channels" and "Searching for .condarc".
"""

import asyncio
import os
import sys
from pathlib import Path
from typing import Any

import rattler
import yaml

CHANNEL = "conda-forge"
#: conda's usual files. A later one overrides an earlier one, and `$CONDARC` overrides all.
CONDARC_FILES = (
    "/etc/conda/.condarc",
    "/etc/conda/condarc",
    "~/.config/conda/.condarc",
    "~/.config/conda/condarc",
    "~/.conda/.condarc",
    "~/.conda/condarc",
    "~/.condarc",
)


def read_conda_settings() -> dict[str, Any]:
    """Return the settings of conda's files, overridden by its variables for channels."""
    settings: dict[str, Any] = {}
    for name in (*CONDARC_FILES, os.environ.get("CONDARC", "")):
        path = Path(name).expanduser()
        if os.path.isfile(path):
            try:
                settings.update(yaml.safe_load(path.read_bytes()) or {})
            except (OSError, ValueError, TypeError, yaml.YAMLError) as error:
                sys.exit(f"cannot read {path}: {error}\ncorrect that file, and try again")
    if alias := os.environ.get("CONDA_CHANNEL_ALIAS"):
        settings = {"channel_alias": alias}
    if channels := os.environ.get("CONDA_CHANNELS"):
        settings["channels"] = channels.split(",")
    return settings


def find_channel(settings: dict[str, Any]) -> str:
    """Return the address of conda-forge's mirror in these settings, or else the channel's name."""
    custom_channel = (settings.get("custom_channels") or {}).get(CHANNEL)
    for address in [*(settings.get("channels") or []), custom_channel or ""]:
        if address.strip().rstrip("/").endswith(f"/{CHANNEL}"):
            return address.strip()
    server = custom_channel or settings.get("channel_alias")
    return f"{server.rstrip('/')}/{CHANNEL}" if server else CHANNEL


async def fetch(spec: str, prefix: str) -> None:
    """Install the package `spec`, with what it needs, into the folder `prefix`."""
    channel, machine = find_channel(read_conda_settings()), rattler.VirtualPackage.detect()
    packages = await rattler.solve([channel], [spec], virtual_packages=machine)
    await rattler.install(packages, prefix, show_progress=False)


if __name__ == "__main__":
    asyncio.run(fetch(*sys.argv[1:]))
    # rattler's threads can abort Python while it shuts down (pyo3-async-runtimes #40).
    os._exit(0)
