"""What `make bench` measures. Each section is a generator of figures: (name, value).

A section makes the lab that it needs, so each one can run alone.
"""

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event

from halab.core.command import run_here
from halab.core.errors import LabError
from halab.core.settings import load
from halab.host import cgroup_tree
from halabctl import chapter_choice
from halabctl.root_side.images.root_file_system import BASE_PACKAGES, CLUSTER_PACKAGES
from tests.bench.measuring import DEADLINE, LAB, halab, inside, memory, processor_seconds, timed

Section = Callable[[], Iterator[tuple[str, float]]]
FIVE = chapter_choice.select_range(None, "05")
#: Seconds for which an idle lab is watched.
WATCHED = 10


def up() -> Iterator[tuple[str, float]]:
    """Start three nodes until they answer SSH, and end them."""
    yield from up_and_down(nodes=3)


def nodes() -> Iterator[tuple[str, float]]:
    """Start more nodes."""
    for count in (5, 9):
        yield from up_and_down(nodes=count)


def sixteen() -> Iterator[tuple[str, float]]:
    """Start 16 nodes; only if you name it, because they take 96 inotify instances."""
    yield from up_and_down(nodes=16)


def labs() -> Iterator[tuple[str, float]]:
    """Start labs side by side."""
    for count in (2, 3):
        yield from up_and_down(nodes=3, labs=count)


def up_and_down(nodes: int, labs: int = 1) -> Iterator[tuple[str, float]]:
    """Start labs of so many nodes at the same time, and end them."""
    what = f"{labs} x {nodes}"
    names = [LAB, *(f"{LAB}-{number}" for number in range(2, labs + 1))]
    together(lambda name: halab("down", "--yes", lab=name), names)  # what an interrupted run left
    try:
        yield f"up {what}", together(lambda name: halab("up", lab=name, nodes=nodes), names)
    finally:
        down = together(lambda name: halab("down", "--yes", lab=name), names)
    yield f"down {what}", down


def together(work: Callable[[str], object], names: list[str]) -> float:
    """Call `work(name)` for all names at the same time; return the seconds until all have ended."""
    with ThreadPoolExecutor(len(names)) as pool:
        return timed(lambda: list(pool.map(work, names)))


def idle() -> Iterator[tuple[str, float]]:
    """What three nodes cost while nobody uses them."""
    halab("down", "--yes")
    yield "no lab work", idle_machine()
    halab("up")
    idle_machine()  # the nodes answer before they have started everything
    yield "idle work", idle_machine()
    yield "idle memory", memory(cgroup_tree.list_pids(LAB))


def idle_machine() -> float:
    """Wait, and return the processor seconds that the machine worked per minute."""
    before = processor_seconds()
    Event().wait(WATCHED)
    return (processor_seconds() - before) * 60 / WATCHED


def chain() -> Iterator[tuple[str, float]]:
    """Run chapters 01 to 05 as notebooks."""
    halab("down", "--yes")
    halab("up", "--empty")
    before = processor_seconds()
    whole = timed(lambda: halab("run", "--to", FIVE[-1]))
    yield "chain work", processor_seconds() - before
    yield "chain", whole
    yield "chain memory", memory(cgroup_tree.list_pids(LAB))


def finish_chapters() -> None:
    """Bring the lab to the end of chapter 05, unless the section before left it there."""
    try:
        halab("check", FIVE[-1])
    except LabError:
        halab("reset", "06")


def reset() -> Iterator[tuple[str, float]]:
    """Bring the lab to the start of each chapter; then stop and resume it."""
    halab("reset", "07")  # fills the cache
    for number in ("07", "02", "03", "04", "05", "06"):
        yield f"reset {number}", timed(partial(halab, "reset", number))
    halab("stop")
    yield "resume", timed(partial(halab, "up"))


def checks() -> Iterator[tuple[str, float]]:
    """Grade the chapters, when all is right and after a mistake."""
    finish_chapters()
    yield from json.loads(inside("grading", "right")).items()
    yield from json.loads(inside("grading", "wrong")).items()


def drill() -> Iterator[tuple[str, float]]:
    """Cut the power of the node that serves the page, measure, and repair the cluster."""
    finish_chapters()
    yield "drill", timed(lambda: halab("drill", "power-cut"))


def image() -> Iterator[tuple[str, float]]:
    """Build the image of the nodes."""
    with TemporaryDirectory(prefix="bench-", dir=load().cache.parent) as name:
        folder = Path(name)
        folder.chmod(0o755)  # apt downloads as a user of its own
        yield "plain image", timed(lambda: plain_image(folder))
        yield "image", timed(lambda: halab("image", cache=folder / "cache"))


def plain_image(folder: Path) -> None:
    """Let mmdebstrap install the packages of our image, and nothing else."""
    settings = load()
    mirror = [settings.mirror] if settings.mirror else []
    packages = f"--include={','.join(BASE_PACKAGES + CLUSTER_PACKAGES)}"
    argv = ["env", "DEBIAN_FRONTEND=noninteractive", "mmdebstrap", "--mode=root"]
    argv += ["--variant=minbase", packages, settings.release, str(folder / "rootfs"), *mirror]
    run_here(*argv, timeout=DEADLINE).check(LabError)


#: What every round measures, in this order.
SECTIONS: dict[str, Section] = {
    "up": up,
    "nodes": nodes,
    "labs": labs,
    "idle": idle,
    "chain": chain,
    "checks": checks,
    "reset": reset,
    "drill": drill,
}
#: What a round measures only if the command line names it.
ON_REQUEST: dict[str, Section] = {"sixteen": sixteen}
