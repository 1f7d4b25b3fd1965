"""Runs in the guest: build the nodes' image with Debian's Python, while .venv is still missing."""

from halab.core.settings import load
from halabctl.host.images.root_file_system import Image


def show(line: str) -> None:
    """Print mmdebstrap's steps, but not the lines of each package."""
    if line.startswith("I: "):
        print(f"guest: building the nodes' image: {line.removeprefix('I: ')}", flush=True)


if __name__ == "__main__":
    Image(load()).build(show)
