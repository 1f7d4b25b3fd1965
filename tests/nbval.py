"""`make nbval`: run the chapters again and compare what every cell prints with what is committed.

    halab exec -- python -m tests.nbval [NOTEBOOK…]

Runs in the lab host. The lab must have the settings with which the outputs were recorded, but it
may have any name. `nbval.cfg` says what may differ, one rule for each difference. nbval does not
compare drawings, but it compares the sentences that describe them (`halab.desk.picture`).
"""

import os
import subprocess
import sys
from collections.abc import Sequence
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

import nbval.kernel
import pytest
from jupyter_client.manager import KernelManager

from halab.core.command import build_python_command
from halab.core.errors import HalabError, HostDown, UsageError
from halab.core.settings import Settings
from halab.core.timeouts import seconds
from halab.course import chapters, clusters
from halab.lab.lab import get_current_lab
from halabctl.root_side.images.accelerator import SLOWNESS
from halabctl.run import chain
from tests.sampling import ON_CONTAINERS

ROOT = Path(__file__).parents[1]
RULES = Path(__file__).with_suffix(".cfg")
#: Settings that change what the cells print.
RECORDED_WITH = (
    "engine",
    "release",
    "nodes",
    "subnet",
    "virtual_ip",
    "bridge",
    "outside",
    "memory",
    "token",
    "state",
)
#: Failures after which the run ends. After one cell fails, all others may, each after its deadline.
MAX_FAILURES = 20


class Chapters:
    """A pytest plugin that runs cells as `halabctl.run.chain` does: kernels listen on no port."""

    def __init__(self, folder: str) -> None:
        self.files = (f"{folder}/kernel-{number}.json" for number in count())
        self.last = None
        nbval.kernel.KernelManager = self.kernel

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item):
        """Reset the lab before a chapter that does not go on from the one before it."""
        name, previous = item.path.stem, self.last
        self.last = name
        is_branch = name in chapters.names() and chapters.all_manifests()[name].optional
        if is_branch and name != previous and not chapters.can_follow(name, previous):
            subprocess.run(build_python_command("halab", "reset", name), check=True)

    def kernel(self, **options: object) -> KernelManager:
        return KernelManager(transport="ipc", connection_file=next(self.files), **options)


def require_recorded_settings(notebooks: Sequence[str] = ()) -> None:
    """Raise UsageError when this lab would print other outputs than the committed ones.

    Raises HostDown outside of a lab host.
    """
    lab, demanded = get_current_lab(), {}
    for name in {Path(one).stem for one in notebooks} & set(chapters.names()):
        demanded |= chapters.collect_demanded_settings(name)
    usual = Settings.model_construct(**demanded)
    if usual.capabilities.boots_kernel:
        usual = usual.scale_timeouts(SLOWNESS["tcg"])
    if not lab.host.inside:
        raise HostDown("nbval runs only in the lab host", fix="make nbval")
    for name in RECORDED_WITH:
        seen, wanted = getattr(lab.settings, name), getattr(usual, name)
        if seen != wanted:
            raise UsageError(
                f"this lab has {name}={seen}, but the outputs were recorded with {name}={wanted}",
                fix="run `make nbval` without this setting",
            )


def compare(notebooks: Sequence[str]) -> int:
    """Run notebooks in this order and compare their outputs. Returns pytest's exit status."""
    options = [
        "--nbval",
        "--nbval-current-env",
        f"--nbval-sanitize-with={RULES}",
        f"--nbval-cell-timeout={seconds(chain.CHECKS_DEADLINE)}",
        f"--maxfail={MAX_FAILURES}",
        "--color=no",
        *("-o", "verbosity_assertions=2"),
        *("-c", f"{ROOT}/pyproject.toml"),
        *("-p", "no:cacheprovider"),
        # This module imports nbval before pytest could rewrite its assertions.
        *("-W", "ignore::pytest.PytestAssertRewriteWarning"),
    ]
    with clusters.act_as_command(), TemporaryDirectory() as folder:
        os.environ["HALAB_REPORT"] = f"{folder}/report.json"
        return pytest.main([*options, *notebooks], plugins=[Chapters(folder)])


def main(*notebooks: str) -> int:
    """Compare these notebooks, or all that run on containers. Raises HostDown, UsageError."""
    require_recorded_settings(notebooks)
    return compare(notebooks or [str(chapters.path(name)) for name in ("tour", *ON_CONTAINERS)])


if __name__ == "__main__":
    try:
        sys.exit(main(*sys.argv[1:]))
    except HalabError as error:
        print(f"nbval: {error}", file=sys.stderr)
        sys.exit(error.exit_code)
