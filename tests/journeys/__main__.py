"""`make journeys`: take the course as students do, with slips and with answers of their own.

    python -m tests.journeys [JOURNEY…] [--from NN] [--to NN] [--interrupt CELL=KIND …]

Needs a running lab. A journey is `plan-N`, `quick`, or a seed; by default all planned journeys
run. Each begins with chapter 01, so all later cells meet the cluster that its own answers have
built. A branch begins with the disks that this journey had at the end of the chapter before it. So
does `--from`, if the lab has them; otherwise it goes on with the lab's cluster. Chapters without a
file of answers get our solutions.

A wrong answer must fail its check, and the valid one after it must pass at once. Every other cell
must work, and every chapter must end with full points. After a fault, a journey leaves out the
chapters that build on that one.

A seed also draws interruptions for each chapter of part one: a new `kernel`, a `stop` of the lab,
and a look `back` at an earlier chapter. Afterwards, the journey follows only halab's links. A stop
ends every process in the lab host, so under `halab exec` a new kernel stands in for it.

Exit status: 1 when a journey has found a fault.
"""

import argparse
import hashlib
import re
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from halab.cluster import fencing
from halab.core import manifests
from halab.core.command import build_python_command
from halab.core.errors import LabError
from halab.core.timeouts import seconds
from halab.course import bookmarks, clusters, exercises, outlines
from halab.course.exercises import Exercise
from halab.desk import _repeats
from halab.grading import client
from halab.grading.finding import DEFECT
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab, get_current_lab
from halabctl.editions import student_edition
from halabctl.editions.lessons import FOR_SHOW
from halabctl.jupyter.jupyterlab import KERNEL_CONFIG
from halabctl.run import booting
from tests.journeys import interruptions, routes
from tests.journeys.interruptions import BACK, KERNEL, KINDS, STOP, Plan
from tests.journeys.kernel import COLOURS, DEADLINE, LOST, Kernel, Try, reached_goal
from tests.journeys.routes import Choice, Route
from tests.sampling import ON_CONTAINERS

#: The incidents and the exam bring clusters of their own.
CHAPTERS = [name for name in manifests.read_all() if name[:2] not in ("08", "09")]
#: How a cell says that it has removed the work of another exercise.
BRINGS_BACK = re.compile(r'run the cell of the exercise "([\w-]+)"')
#: Begins the line with which a journey asks `lead` for a stop.
GO_ON = "after a stop, go on with "
COMMAND = clusters.make_command_id()
#: The journey of `make test`. It skips the cells that are only for show, and keeps no disks.
QUICK = "quick"


class Lost(Exception):
    """So many cells in a row have failed that the rest would only wait for their deadlines."""


class Stop(Exception):
    """The journey wants the lab stopped. Its arguments are the chapter and the cell."""


class Walk:
    """One chapter of a journey."""

    def __init__(
        self, chapter: str, route: Route, stack: ExitStack, journey: str, plan: Plan
    ) -> None:
        self.chapter, self.route, self.journey, self.plan = chapter, route, journey, dict(plan)
        self.stack, self.kernel = stack, Kernel(stack)
        self.has_stopped = False
        self.faults: list[str] = []
        self.in_a_row = 0
        notebook = student_edition.read(chapter, get_current_lab().settings.node_name)
        valid = {
            name: routes.answers()[name].valid[choice.valid]
            for name, choice in route.items()
            if choice.valid
        }
        student_edition.insert_solutions(notebook, valid)
        cells = student_edition.add_check_cells(notebook, chapter).cells
        if journey == QUICK:
            cells = [cell for cell in cells if FOR_SHOW not in cell.metadata.get("tags", [])]
        self.cells = {cell.id: cell.source for cell in cells if cell.cell_type == "code"}
        self.exercises = {one.cell: one for one in exercises.parse_exercises(notebook, chapter)}

    def run(self, stopped_at: str = "") -> list[str]:
        """Run the chapter, or its rest after a stop, and return its faults. Raises Stop."""
        cells, number = list(self.cells), 0
        try:
            if stopped_at:
                for cell in cells[: cells.index(stopped_at) + 1]:
                    self.plan.pop(cell, "")
                self.has_stopped = True
                number = self.come_back(stopped_at)
            while number < len(cells) - 1:
                cell = cells[number]
                if kind := self.plan.pop(cell, ""):
                    number = self.interrupt(kind, cell)
                    continue
                if one := self.exercises.get(cell):
                    for name in self.choice(one).wrong:
                        self.slip(one, name)
                self.must_work(cell)
                number, self.has_stopped = number + 1, False
            for one in self.exercises.values():
                if self.choice(one).again:
                    self.revisit(one)
        except Lost:
            return self.faults
        # The edition's last cell shows the points, and would not fail for a missing one.
        done = self.execute(f'halab.check("{self.chapter}")', cells[-1])
        score = re.search(r"\S+ of \S+ points", done.text)
        self.tell(f"{self.chapter}: {score[0] if score else 'no points'}", done, not done.failed)
        return self.faults

    def interrupt(self, kind: str, cell: str) -> int:
        """Interrupt the walk before this cell. Returns the number of the cell to go on with."""
        print(f"--    before {cell}: {kind}", flush=True)
        if kind == STOP:
            raise Stop(self.chapter, cell)
        if kind == BACK:
            self.look_back(cell)
            return list(self.cells).index(cell)
        self.stack.close()
        self.kernel = Kernel(self.stack)
        return self.come_back(cell)

    def come_back(self, cell: str) -> int:
        """Run the first cells, and follow their first link. It must leave out no change."""
        for first in outlines.read(self.chapter).first_cells:
            done = self.must_work(first.cell)
        way = [one for one in interruptions.linked(done.markdown) if one.chapter == self.chapter]
        rest = outlines.read_steps(self.chapter)[list(self.cells).index(cell) :]
        good = bool(way) and not any(one.changes and one.number < way[0].number for one in rest)
        self.tell(f"before {cell}, halab leads to {way[0].cell if way else 'no cell'}", done, good)
        if not good:
            raise Lost
        return way[0].number

    def look_back(self, cell: str) -> None:
        """Run cells of an earlier chapter, and only press Enter if halab asks."""
        with ExitStack() as stack:
            kernel = Kernel(stack)
            kernel.answer = ""
            for line in KERNEL_CONFIG["InteractiveShellApp"]["exec_lines"]:  # as in JupyterLab
                kernel.run(line, seconds(DEADLINE))
            for step in interruptions.look_back(self.journey, self.chapter, cell):
                done = kernel.run(step.source, seconds(DEADLINE), step.cell)
                explained = not done.failed or "has moved on" in done.text
                what = f"{step.cell} {'asks' if done.asked else 'runs'}"
                self.tell(what, done, explained and done.asked == step.changes)

    def choice(self, one: Exercise) -> Choice:
        return self.route.get(one.name, Choice())

    def execute(self, source: str, cell: str) -> Try:
        return self.kernel.run(source, seconds(DEADLINE), cell)

    def must_work(self, cell: str, remark: str = "") -> Try:
        done = self.execute(self.cells[cell], cell)
        if done.failed and "and then this one again" in done.markdown:
            self.must_work(interruptions.linked(done.markdown)[-1].cell, ", as halab asks")
            done = self.execute(self.cells[cell], cell)
        one = self.exercises.get(cell)
        if (remark or self.has_stopped) and _repeats.REPEAT_ADVICE in done.text:
            done.failed = False
        elif one and one.kind == "practice" and not reached_goal(done.text):
            done.failed = True
        answer = f" {one.name}: {self.choice(one).valid or 'ours'}{remark}" if one else ""
        answer += ", after a yes" if done.asked else ""
        self.tell(cell + answer, done, not done.failed)
        self.in_a_row = self.in_a_row + 1 if done.failed else 0
        if self.in_a_row == LOST:
            raise Lost
        return done

    def slip(self, one: Exercise, name: str) -> None:
        """Give a wrong answer, go on to where it is checked, and demand a red verdict."""
        wrong, begun = routes.answers()[one.name].wrong[name], time.monotonic()
        before, after = one.text.partition(exercises.BEGIN)[0], one.text.partition(exercises.END)[2]
        done = self.execute(before + wrong.text + after, one.cell)
        if one.kind == "practice":
            self.tell(f"{one.cell} {one.name}: {name} (wrong)", done, not reached_goal(done.text))
            return
        ids = list(self.cells)
        for cell in ids[ids.index(one.cell) + 1 : ids.index(one.after) + 1]:
            if not cell.startswith("check-"):
                done.text += self.execute(self.cells[cell], cell).text
        check = f"{self.chapter}/{wrong.fails}"
        with tempfile.TemporaryDirectory() as folder:
            report = client.grade([self.chapter], Path(folder) / "report.json", only=[check])
        verdicts = {found.id: found.verdict for found in report.chapter(self.chapter).checks}
        done.text += str(report)
        done.seconds = time.monotonic() - begun
        what = f"{one.cell} {one.name}: {name} (wrong), {wrong.fails} {verdicts[check]}"
        # A check is skipped if one that it needs has failed, which the student sees in red, too.
        red = verdicts[check] != "passed" and "failed" in verdicts.values()
        self.tell(what, done, red and DEFECT not in done.text)
        for cell in routes.answers()[one.name].retry.split():
            self.must_work(cell)

    def revisit(self, one: Exercise) -> None:
        """Run an exercise again, and then the cells that it asks for."""
        done = self.must_work(one.cell, ", again")
        for step in interruptions.linked(done.markdown):
            self.must_work(step.cell, ", as halab asks")
        for name in BRINGS_BACK.findall(done.text):
            self.must_work(exercises.find(name).cell, ", as that cell asks")

    def tell(self, what: str, done: Try, good: bool) -> None:
        print(f"{'ok' if good else 'FAULT':5} {done.seconds:5.1f} s  {what}")
        if not good:
            self.faults.append(what)
            for line in COLOURS.sub("", done.text).splitlines()[-40:]:
                print(f"      {line}")
        sys.stdout.flush()


def disks(journey: str, chapter: str) -> str:
    """The name of a journey's disks after a chapter. They replace those of an earlier journey."""
    return f"{chapter[:2]}-journey-{hashlib.sha256(journey.encode()).hexdigest()[:12]}"


def boot(lab: Lab, name: str) -> None:
    """Boot snapshots as they are. A reset would take shortcuts that only fit our own cluster."""
    lab.down()
    bookmarks.forget(lab.settings.paths)
    lab.engine.restore_disks(name)
    lab.each(lambda node: node.define())
    lab.up()
    with suppress(FileNotFoundError):
        FenceDevice(lab).start(lab.nodes[0].get(fencing.KEY))
    booting.wait_until_settled(lab)


def plan_for(journey: str, chapter: str, asked: argparse.Namespace) -> Plan:
    """The interruptions that the command line names, or else those that the seed draws."""
    plan = dict(one.split("=") for one in asked.interrupt)
    if not plan and journey.isdecimal() and not manifests.read_all()[chapter].optional:
        plan = interruptions.drawn(int(journey), chapter)
    return {cell: KERNEL if kind == STOP and not asked.led else kind for cell, kind in plan.items()}


def travel(journey: str, route: Route, chapters: list[str], asked: argparse.Namespace) -> list[str]:
    """Run these chapters, and return their faults. Raises Stop."""
    lab, records = get_current_lab(), manifests.read_all()
    faults, passed, last = [], [], ""
    for chapter in chapters:
        before = records[chapter].after or ""
        if before in chapters and before not in passed:
            continue
        kept = disks(journey, before)
        stopped_at = "" if last else asked.stopped_at
        goes_on = stopped_at or before in ("", last)
        if not goes_on and (last or kept in lab.engine.kept_disks()):
            boot(lab, kept)
        with ExitStack() as stack:
            plan = plan_for(journey, chapter, asked)
            found = Walk(chapter, route, stack, journey, plan).run(stopped_at)
        faults, last = faults + found, chapter
        if not found:
            passed.append(chapter)
            if not records[chapter].optional and journey != QUICK:
                with suppress(LabError):  # with little disk space, only the branches cannot run
                    lab.engine.keep_disks(disks(journey, chapter))
    return faults


def lead(journey: str, asked: argparse.Namespace) -> list[str]:
    """From outside the lab host: run a journey inside, and stop the lab whenever it asks."""
    faults, place = [], ["--from", asked.first]
    while place:
        options = ["--led", COMMAND, *place, "--to", asked.last, "--interrupt", *asked.interrupt]
        inner = [sys.executable, "-m", "tests.journeys", journey, *options]
        command, place = build_python_command("halab", "exec", "--", *inner), []
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            for line in process.stdout or ():
                if line.startswith(GO_ON):
                    place = line.removeprefix(GO_ON).split()
                    continue
                print(line, end="", flush=True)
                if line.startswith("FAULT"):
                    faults.append(line.partition(" s  ")[2].strip())
        if process.returncode:
            return [*faults, f"it has ended with exit status {process.returncode}"]
        if place:
            subprocess.run(build_python_command("halab", "stop"), check=True)
            subprocess.run(build_python_command("halab", "up", "--empty"), check=True)
    return faults


def main() -> int:
    """Take the journeys that the command line asks for. Returns the exit status."""
    numbers = [name[:2] for name in CHAPTERS]
    parser = argparse.ArgumentParser(prog="python -m tests.journeys")
    parser.add_argument("journeys", nargs="*", help="plan-N, quick, or a seed")
    parser.add_argument("--from", dest="first", choices=numbers, default=numbers[0])
    parser.add_argument("--to", dest="last", choices=numbers, default=numbers[-1])
    parser.add_argument("--interrupt", nargs="*", default=[], metavar="CELL=KIND")
    parser.add_argument("--led", default="", help=argparse.SUPPRESS)
    parser.add_argument("--stopped-at", default="", help=argparse.SUPPRESS)
    asked = parser.parse_args()
    for one in asked.interrupt:
        cell, _, kind = one.partition("=")
        if kind not in KINDS or not any(outlines.find(name, cell) for name in CHAPTERS):
            parser.error(f'"{one}" needs the id of a cell, "=", and one of {", ".join(KINDS)}')
    planned = routes.planned() | {QUICK: routes.quick()}
    for name in asked.journeys:
        if name not in planned and not name.isdecimal():
            parser.error(f'unknown journey "{name}"; give {", ".join(planned)}, or a number')
    chapters = [name for name in CHAPTERS if asked.first <= name[:2] <= asked.last]
    # A chapter on virtual machines needs a lab of its own, so it runs only as the first.
    chapters[1:] = [name for name in chapters[1:] if name in ON_CONTAINERS]
    if not chapters:
        parser.error("--from names a later chapter than --to")
    found = []
    for name in asked.journeys or routes.planned():
        if not asked.led:
            print(f"== journey {name}", flush=True)
        if get_current_lab().host.inside:
            route = planned.get(name) or routes.drawn(int(name))
            # As one command, or chapter 01 would keep a copy of each journey's cluster.
            with clusters.act_as_command(asked.led or COMMAND):
                faults = travel(name, route, chapters, asked)
        else:
            faults = lead(name, asked)
        found += [f"journey {name}: {fault}" for fault in faults]
    if asked.led:  # `lead` has read the faults
        return 0
    print("\n".join(found) or "no journey found a fault")
    return 1 if found else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Stop as stop:
        print(f"{GO_ON}--from {stop.args[0][:2]} --stopped-at {stop.args[1]}")
