"""`make bench OTHER=…`: measure this checkout and another one in turn, and print the ratios.

    python -m tests.bench.pairs OTHER [SECTION…] [--hand-ins FOLDER]

OTHER is a checkout of another commit, in which `make setup` has run. Needs root and a quiet
machine; the sections `first` and `tour` also need Docker, and clone each checkout's last commit.
The section `class` grades the hand-ins in FOLDER, or else four of chapters 01 to 05.
"""

import argparse
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from halab.core.paths import ROOT
from halab.host import cgroup_tree
from tests.bench import table
from tests.bench.classes import Watch
from tests.bench.measuring import LAB, memory, processor_seconds, timed
from tests.install import docker
from tests.install.clean_machine import machine
from tests.live.hand_ins import SAMPLES

Measured = Iterator[tuple[str, float]]
#: Clones the project, prints each line of a command with its second, and ends the lab.
FRESH = """start=$(date +%%s); git clone --quiet /project.git ha-workbook; cd ha-workbook
export PYTHONUNBUFFERED=1
{ %s; .venv/bin/halab down --yes; } 2>&1 | while read -r line; do
    echo "$(($(date +%%s) - start)) $line"
done"""
#: Runs the tour's cells as soon as JupyterLab is ready.
TOUR = """make lab > /tmp/lab 2>&1 &
while kill -0 $! && ! grep -qs token= /tmp/lab; do sleep 0.5; done; cat /tmp/lab
.venv/bin/halab exec -- .venv/bin/ipython --ext halab -c \
    'import halab; halab.tour.start(); halab.tour.pull_the_plug(); print("failed over")'"""


def halab(checkout: Path, *argv: str) -> None:
    """Run the halab of a checkout. It must succeed."""
    command = [checkout / ".venv/bin/halab", *argv]
    env = os.environ | {"HALAB_NAME": LAB}
    subprocess.run(command, cwd=checkout, env=env, stdout=subprocess.DEVNULL, check=True)


def work(call: Callable[[], None]) -> float:
    """The processor seconds that the whole machine uses during a call."""
    before = processor_seconds()
    call()
    return processor_seconds() - before


def seconds_until(checkout: Path, command: str, text: str) -> int:
    """The seconds from a clone on a clean Debian 13 until this command prints this line."""
    with docker.engine() as engine, TemporaryDirectory() as folder:
        bare = f"{folder}/project.git"
        subprocess.run(["git", "clone", "--quiet", "--bare", checkout, bare], check=True)
        flags = ("--network", "host", "--volume", f"{bare}:/project.git:ro")
        with machine(engine, "trixie", LAB, Path(folder, "log"), *flags) as clean:
            printed = clean.type(FRESH % command, minutes=30, folder="/root")
    print(printed)
    (line,) = [line for line in printed.splitlines() if line.endswith(f" {text}")]
    return int(line.split()[0])


def first(checkout: Path) -> Measured:
    """The README's `make run`."""
    begins = seconds_until(checkout, "make run TO=01", "01-environment …")
    yield "fresh clone until chapter 01 begins, s", begins


def tour(checkout: Path) -> Measured:
    """The README's `make lab`, and the tour without any reading."""
    yield "fresh clone until the first failover, s", seconds_until(checkout, TOUR, "failed over")


def course(checkout: Path) -> Measured:
    """All chapters. After chapter 05, the checks run three times."""
    try:
        halab(checkout, "up", "--empty")
        five = timed(lambda: halab(checkout, "run", "--to", "05"))
        yield "lab after chapter 05, MiB", memory(cgroup_tree.list_pids(LAB))
        check = ("check", "01", "02", "03", "04", "05")
        spent = median(work(lambda: halab(checkout, *check)) for _ in range(3))
        yield "checks of 01 to 05, processor s", spent
        rest = timed(lambda: halab(checkout, "run", "--from", "06", "--to", "07"))
        yield "chapters 01 to 05, s", five
        yield "chapters 01 to 07, s", five + rest
    finally:
        halab(checkout, "down", "--yes")


def grade(checkout: Path, hand_ins: Path | None) -> Measured:
    """A class, with the default number of labs."""
    with TemporaryDirectory(prefix="bench-") as folder:
        if not hand_ins:
            hand_ins = Path(folder, "in")
            for number in range(4):
                (hand_ins / f"student-{number}").mkdir(parents=True)
                SAMPLES["everything-right"].write(hand_ins / f"student-{number}")
        watch = Watch()
        watch.start()
        before = processor_seconds()
        seconds = timed(lambda: halab(checkout, "grade", str(hand_ins), f"--out={folder}/out"))
        spent = processor_seconds() - before
        watch.over.set()
    yield "a class, s", seconds
    yield "a class, processor s", spent
    yield "a class, most MiB of a lab", watch.memory


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.pairs")
    parser.add_argument("other", type=Path)
    parser.add_argument("sections", nargs="*", choices=[[], "first", "tour", "course", "class"])
    parser.add_argument("--hand-ins", type=lambda name: Path(name).absolute(), metavar="FOLDER")
    asked = parser.parse_args()
    sections = {"first": first, "tour": tour, "course": course}
    sections["class"] = partial(grade, hand_ins=asked.hand_ins)
    rows = [["what", "other", "this", "ratio"]]
    start = time.monotonic()
    for name in asked.sections or sections:
        other, this = (dict(sections[name](one)) for one in (asked.other.absolute(), ROOT))
        for what in this:
            figures = (other[what], this[what], this[what] / other[what])
            rows.append([what, *map(table.number, figures)])
        print(f"{name} is done after {time.monotonic() - start:.0f} s", flush=True)
    print(table.grid(rows))


if __name__ == "__main__":
    main()
