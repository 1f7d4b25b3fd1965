"""`make bench`: how many hand-ins this machine grades in an hour, and what one costs.

    python -m tests.bench.classes [--students 12] [--labs 4] [--dask]

Grades one class, in which each student hands in chapters 01 to 05 with our solutions. Needs root
and a quiet machine. The result replaces the same run in `CLASSES.json`, and in the book.
"""

import argparse
import json
import os
import subprocess
import tarfile
import threading
import time
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from halab.core.command import build_python_command
from halab.host import cgroup_tree
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.results import Results
from tests.bench import class_table, page
from tests.bench.class_table import Run
from tests.bench.measuring import conditions, memory, processor_seconds, timed
from tests.live import dask_programs
from tests.live.hand_ins import CHAPTERS, ONE, SAMPLES

#: What corosync logs when a member is lost without a goodbye (corosync, exec/totemsrp.c).
LOST = b"Failed to receive the leave message"
#: A grading loses one member on purpose, in chapter 04.
PLANNED = 1
WORKERS = 2


class Watch(threading.Thread):
    """Finds the most memory (MiB) and processes that a lab has while it grades."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.over = threading.Event()
        self.memory, self.processes = 0.0, 0

    def run(self) -> None:
        while not self.over.wait(15):  # reading PSS takes processor time
            folders = cgroup_tree.list_folders("grade-*")
            for folder in folders[0].parent.glob(folders[0].name):
                pids = cgroup_tree.list_pids(folder.name.removeprefix("halab-"))
                self.memory = max(self.memory, memory(pids))
                self.processes = max(self.processes, len(pids))


def measure(folder: Path, students: int, labs: int, dask: bool) -> Run:
    """Grade a class in an empty folder, with this many labs side by side."""
    for number in range(students):
        (folder / "in" / f"student-{number:02d}").mkdir(parents=True)
        SAMPLES["everything-right"].write(folder / "in" / f"student-{number:02d}")
    argv = build_python_command(
        "halab", "grade", str(folder / "in"), f"--out={folder / 'out'}", "--json"
    )
    env, watch = dict(os.environ), Watch()
    with ExitStack() as stack:
        if dask:
            cluster = stack.enter_context(dask_programs.cluster(folder))
            for _ in range(WORKERS):
                cluster.worker(f"--nthreads={labs // WORKERS}")
            cluster.wait_for_workers(WORKERS)
            with cluster.client() as client:
                task = empty_task(client.get_executor(pure=False))
            argv.append(f"--scheduler={cluster.address}")
            env |= cluster.env
        else:
            task = empty_task(stack.enter_context(ThreadPoolExecutor(labs)))
            argv.append(f"--labs={labs}")
        watch.start()
        stack.callback(watch.over.set)
        start, before = time.monotonic(), processor_seconds()
        done = subprocess.run(argv, env=env, stdout=subprocess.PIPE, text=True, check=False)
        seconds, work = time.monotonic() - start, processor_seconds() - before
    begun = [json.loads(line).get("running") for line in done.stdout.splitlines()]
    results = Results(folder / "out")
    outcomes = results.outcomes
    return Run(
        about=conditions(),
        labs=labs,
        dask=dask,
        students=students,
        seconds=round(seconds),
        work=round(work),
        task=round(task, 6),
        memory=round(watch.memory),
        processes=watch.processes,
        repeated=begun.count(ONE) - students,
        flapped=sum(lost_members(results.evidence(name)) > PLANNED for name in outcomes),
        wrong=students - sum(map(all_passed, outcomes.values())),
    )


def empty_task(executor: Executor) -> float:
    """The seconds from submitting a task that does nothing until its result arrives."""
    return median(timed(lambda: executor.submit(int).result()) for _ in range(50))


def all_passed(outcome: Outcome) -> bool:
    """True if every check of the five chapters passed. Prints what did not."""
    checks = [check for chapter in outcome.chapters for check in chapter.checks]
    wrong = [f"{check.id}: {check.message}" for check in checks if check.verdict != "passed"]
    if len(outcome.chapters) != len(CHAPTERS):
        wrong.append(outcome.error or "; ".join(outcome.notes))
    for line in wrong:
        print(f"{outcome.student}: {line}")
    return not wrong


def lost_members(evidence: Path) -> int:
    """How often a member was lost, according to the node that saw the most losses."""
    if not evidence.exists():
        return 0
    counts = [0]
    with tarfile.open(evidence) as archive:
        for member in archive:
            if member.name.endswith(".tar.gz") and member.size:
                with tarfile.open(fileobj=archive.extractfile(member)) as files:
                    journal = files.extractfile("run/journal.txt")
                    counts.append(journal.read().count(LOST) if journal else 0)
    return max(counts)


def main() -> None:
    """Measure one class, record it, and print the table of all classes."""
    parser = argparse.ArgumentParser(prog="python -m tests.bench.classes")
    parser.add_argument("--students", type=int, default=12)
    parser.add_argument("--labs", type=int, default=4, help="labs side by side")
    parser.add_argument("--dask", action="store_true", help="let two Dask workers share the labs")
    options = parser.parse_args()
    if options.dask and options.labs % WORKERS:
        parser.error("two workers cannot share an odd number of labs")
    with TemporaryDirectory(prefix="bench-") as name:
        class_table.add(measure(Path(name), options.students, options.labs, options.dask))
    page.rewrite()
    print(class_table.markdown(class_table.load()))


if __name__ == "__main__":
    main()
