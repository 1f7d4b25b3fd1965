"""`make journeys`: take the course as students do, with slips and with answers of their own.

    halab exec -- python -m tests.journeys [JOURNEY…] [--from NN] [--to NN] [--untried]

Runs in the lab host. A journey is `plan-N`, or a number as a seed; by default all planned journeys
run. Each begins with chapter 01, so all later cells meet the cluster that its own answers have
built. `--from` goes on with the cluster that the lab has.

A wrong answer must fail its check, and the valid one after it must pass at once. Every other cell
must work, and every chapter must end with full points. A journey ends with the first chapter in
which that is not so.

Exit status: 1 when a journey has found a fault.
"""

import argparse
import re
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from halab.core.timeouts import seconds
from halab.course import _clusters, exercises, student_edition
from halab.course.exercises import Exercise
from halab.grading import client
from halab.lab.lab import current
from tests.journeys import routes
from tests.journeys.routes import Choice, Route
from tests.twice import COLOURS, DEADLINE, LOST, Kernel, Try

#: How a cell says that it has removed the work of another exercise.
BRINGS_BACK = re.compile(r'run the cell of the exercise "([\w-]+)"')


class Lost(Exception):
    """So many cells in a row have failed that the rest would only wait for their deadlines."""


class Walk:
    """One chapter of a journey, in one kernel."""

    def __init__(self, chapter: str, route: Route, kernel: Kernel) -> None:
        self.chapter, self.route, self.kernel = chapter, route, kernel
        self.faults: list[str] = []
        self.in_a_row = 0
        notebook = student_edition.read(chapter, current().settings.node_name)
        valid = {
            name: routes.answers(True)[name].valid[choice.valid]
            for name, choice in route.items()
            if choice.valid
        }
        student_edition._with_solutions(notebook, valid)
        cells = student_edition.with_check_cells(notebook, chapter).cells
        self.cells = {cell.id: cell.source for cell in cells if cell.cell_type == "code"}
        self.exercises = {one.cell: one for one in exercises.in_notebook(notebook, chapter)}

    def run(self) -> list[str]:
        """Run the chapter, and return its faults."""
        *cells, _ = self.cells
        *_, last = (one for one in self.exercises.values() if not one.optional)
        try:
            for cell in cells:
                if one := self.exercises.get(cell):
                    for name in self.choice(one).wrong:
                        self.slip(one, name)
                self.must_work(cell)
                if cell == f"check-{last.name}":
                    for one in self.exercises.values():
                        if self.choice(one).again:
                            self.revisit(one)
        except Lost:
            return self.faults
        # The edition's last cell shows the points, and would not fail for a missing one.
        done = self.execute(f'halab.check("{self.chapter}")')
        score = re.search(r"\S+ of \S+ points", done.text)
        self.tell(f"{self.chapter}: {score[0] if score else 'no points'}", done, not done.failed)
        return self.faults

    def choice(self, one: Exercise) -> Choice:
        return self.route.get(one.name, Choice())

    def execute(self, source: str) -> Try:
        return self.kernel.run(source, seconds(DEADLINE))

    def must_work(self, cell: str, remark: str = "") -> Try:
        done = self.execute(self.cells[cell])
        one = self.exercises.get(cell)
        answer = f" {one.name}: {self.choice(one).valid or 'ours'}{remark}" if one else ""
        if one or done.failed:
            self.tell(cell + answer, done, not done.failed)
        self.in_a_row = self.in_a_row + 1 if done.failed else 0
        if self.in_a_row == LOST:
            raise Lost
        return done

    def slip(self, one: Exercise, name: str) -> None:
        """Give a wrong answer, go on to where it is checked, and demand a red verdict."""
        wrong, begun = routes.answers(True)[one.name].wrong[name], time.monotonic()
        before, after = one.text.partition(exercises.BEGIN)[0], one.text.partition(exercises.END)[2]
        done = self.execute(before + wrong.text + after)
        ids = list(self.cells)
        for cell in ids[ids.index(one.cell) + 1 : ids.index(one.after) + 1]:
            if not cell.startswith("check-"):
                done.text += self.execute(self.cells[cell]).text
        check = f"{self.chapter}/{wrong.fails}"
        with tempfile.TemporaryDirectory() as folder:
            report = client.grade([self.chapter], Path(folder) / "report.json", only=[check])
        verdicts = {found.id: found.verdict for found in report.chapter(self.chapter).checks}
        done.text += str(report)
        done.seconds = time.monotonic() - begun
        what = f"{one.cell} {one.name}: {name} (wrong), {wrong.fails} {verdicts[check]}"
        self.tell(what, done, verdicts[check] == "failed")

    def revisit(self, one: Exercise) -> None:
        """Run an exercise again, and then the cells that it asks for."""
        done = self.must_work(one.cell, ", again")
        for name in BRINGS_BACK.findall(done.text):
            self.must_work(exercises.find(name).cell, ", as that cell asks")

    def tell(self, what: str, done: Try, good: bool) -> None:
        print(f"{'ok' if good else 'FAULT':5} {done.seconds:5.1f} s  {what}")
        if not good:
            self.faults.append(what)
            for line in COLOURS.sub("", done.text).splitlines()[-40:]:
                print(f"      {line}")
        sys.stdout.flush()


def travel(route: Route, chapters: list[str]) -> list[str]:
    """Run these chapters until one has a fault. Returns its faults."""
    for chapter in chapters:
        with ExitStack() as stack:
            if faults := Walk(chapter, route, Kernel(stack)).run():
                return faults
    return []


def main() -> int:
    """Take the journeys that the command line asks for. Returns the exit status."""
    numbers = [name[:2] for name in routes.chapters()]
    parser = argparse.ArgumentParser(prog="python -m tests.journeys")
    parser.add_argument("journeys", nargs="*", help="plan-N, or a seed")
    parser.add_argument("--untried", action="store_true", help="add the answers in untried/")
    parser.add_argument("--from", dest="first", choices=numbers, default=numbers[0])
    parser.add_argument("--to", dest="last", choices=numbers, default=numbers[-1])
    asked = parser.parse_args()
    planned = routes.planned(asked.untried)
    for name in asked.journeys:
        if name not in planned and not name.isdecimal():
            parser.error(f'unknown journey "{name}"; give {", ".join(planned)}, or a number')
    chapters = [name for name in routes.chapters() if asked.first <= name[:2] <= asked.last]
    if not chapters:
        parser.error("--from names a later chapter than --to")
    found = []
    for name in asked.journeys or planned:
        print(f"== journey {name}", flush=True)
        route = planned.get(name) or routes.drawn(int(name), asked.untried)
        found += [f"journey {name}: {fault}" for fault in travel(route, chapters)]
    print("\n".join(found) or "no journey found a fault")
    return 1 if found else 0


if __name__ == "__main__":
    with _clusters.one_command():  # or chapter 01 would keep a copy of each journey's cluster
        sys.exit(main())
