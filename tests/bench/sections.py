"""What `make bench` measures. Each section is a generator of figures: (name, value).

A section makes the lab that it needs, so each one can run alone. It measures the floors too, since
only figures of the same run can be compared. `table.py` says which figure has which floor.
"""

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from halab.core.errors import LabError
from halab.core.paths import RUNS
from halab.core.settings import load
from halab.course import chapters
from halab.host import cgroups
from tests.bench import chain as chain_run
from tests.bench import floors
from tests.bench.measuring import LAB, halab, inside, memory, processor_seconds, timed

Section = Callable[[], Iterator[tuple[str, float]]]
#: The chapters of the handbook.
FIVE = chapters.pick(None, "05")
#: Seconds for which an idle lab is watched.
WATCHED = 10


def up() -> Iterator[tuple[str, float]]:
    """Start three nodes until they answer SSH, and end them."""
    yield from up_and_down(nodes=3)


def nodes() -> Iterator[tuple[str, float]]:
    """Start more nodes."""
    for count in (5, 9, 16):
        yield from up_and_down(nodes=count)


def labs() -> Iterator[tuple[str, float]]:
    """Start labs side by side."""
    for count in (2, 3):
        yield from up_and_down(nodes=3, labs=count)


def up_and_down(nodes: int, labs: int = 1) -> Iterator[tuple[str, float]]:
    """Start labs of so many nodes at the same time, and end them; before that, plain nodes."""
    what = f"{labs} x {nodes}"
    names = [LAB, *(f"{LAB}-{number}" for number in range(2, labs + 1))]
    with ExitStack() as stack:
        plain = together(lambda _: stack.enter_context(floors.plain_nodes(nodes)), names)
        yield f"plain up {what}", plain
        yield f"plain down {what}", timed(stack.close)
    together(lambda name: halab("down", lab=name), names)  # what an interrupted run left
    try:
        yield f"up {what}", together(lambda name: halab("up", lab=name, nodes=nodes), names)
    finally:
        down = together(lambda name: halab("down", lab=name), names)
    yield f"down {what}", down


def together(work: Callable[[str], object], names: list[str]) -> float:
    """Call `work(name)` for all names at the same time; return the seconds until all have ended."""
    with ThreadPoolExecutor(len(names)) as pool:
        return timed(lambda: list(pool.map(work, names)))


def idle() -> Iterator[tuple[str, float]]:
    """What three nodes cost while nobody uses them."""
    halab("down")
    yield "no lab work", floors.idle_machine(WATCHED)
    with floors.plain_nodes(3) as process:
        yield "plain memory", memory(floors.descendants(process))
    halab("up")
    floors.idle_machine(WATCHED)  # the nodes answer before they have started everything
    yield "idle work", floors.idle_machine(WATCHED)
    yield "idle memory", memory(cgroups.processes(LAB))


def chain() -> Iterator[tuple[str, float]]:
    """Run chapters 01 to 05, and type the same journey over SSH."""
    halab("down")
    halab("up", "--empty")
    for name, value in json.loads(inside("journey")).items():
        yield f"typed {name}", value
    yield "empty notebook", timed(floors.empty_notebook)
    halab("down")
    halab("up", "--empty")
    before = processor_seconds()
    whole = timed(lambda: halab("run", "--to", FIVE[-1]))
    yield "chain work", processor_seconds() - before
    yield "chain", whole
    figures = chain_run.figures(RUNS / "latest", FIVE)
    yield "notebook", (whole - figures.pop("cells")) / len(FIVE)
    yield from figures.items()
    yield "chain memory", memory(cgroups.processes(LAB))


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
    yield "empty test", timed(floors.empty_test)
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
        yield "plain image", timed(lambda: floors.plain_image(folder))
        yield "image", timed(lambda: halab("image", cache=folder / "cache"))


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
