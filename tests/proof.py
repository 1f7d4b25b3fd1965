"""`make proof`: does each record still describe this code? Needs no lab.

Exit status: 1 if a record is stale.
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass

from halab.core.paths import ROOT
from halab.core.settings import Settings
from halab.course._incident_files import catalogue
from tests.mutants import matrix, results, stages
from tests.sampling import ON_CONTAINERS
from tests.vm import record as labs
from tools import inputs
from tools.inputs import of_chapters, of_checks, of_incident, of_packages

#: What makes the nodes, and what lets a check observe the cluster.
NODE_FILES = ("lxc.xml", "fence_virt.conf", "hostname", "hosts", "interfaces", "resolv.conf")
LAB = of_packages("access", "host", "lab", "templates/sources.list.j2")
LAB |= of_packages(*(f"templates/{name}.j2" for name in NODE_FILES))
MACHINES = of_packages("templates/vm.xml.j2")
VERDICTS = of_packages("cluster", "grading", "core/timeouts.py")
#: What starts an incident, and what breaks its cluster for the verdict.
INCIDENTS = of_packages("drills", "course/incident.py", "course/checkpoints.py")
INCIDENTS |= of_packages("course/_incident_files.py", "course/_incident_service.py")
#: What a run of chapters passes through, so that it counts for the time.
RUN = LAB | VERDICTS | of_packages("cli", "core", "course", "desk", "drills")
#: With fewer rounds, a spread says nothing. A slow machine ends `make bench` early.
ROUNDS = 3


@dataclass(frozen=True)
class Row:
    """One record. `why` it is stale is empty if it is not. `renew` is the command for that."""

    name: str
    commit: str
    why: str
    renew: str


def compared(name: str, commit: str, files: set[str], renew: str, root=ROOT) -> Row:
    """The row of a record that holds as long as these files and folders do the same."""
    if not commit:
        why = "it names no commit"
    elif commit.endswith(inputs.DIRTY):
        why = "it was made with uncommitted changes"
    else:
        try:
            changed = inputs.first_change(commit, files, root)
            why = changed and f"changed: {changed}"
        except subprocess.CalledProcessError:
            why = "this clone lacks that commit; try `git fetch --unshallow`"
    return Row(name, commit, why, renew)


def _data(path: str):
    return json.loads((ROOT / path).read_text())


def _of_page(name: str, folder: str, files: set[str], renew: str) -> Row:
    """The row of a long run that writes its page also when it fails."""
    page = (ROOT / "tests" / folder / "RESULT.md").read_text()
    found = re.search(rf"[Cc]ommit ([0-9a-f]{{7,}}({inputs.DIRTY})?)", page)
    commit = found[1] if found else ""
    if inputs.FAILED in page:
        return Row(name, commit, "its run failed", renew)
    return compared(name, commit, files, renew)


def mutants() -> Iterator[Row]:
    """A result's digest covers its checks (`tests.mutants.affected`), and its commit the rest."""
    kept = results.load(Settings().release)
    for stage in stages():
        codes, name = matrix.codes(stage), f"mutants after {stage}"
        on_containers = any(chapter.startswith(stage) for chapter in ON_CONTAINERS)
        renew = f"make mutants STAGE={stage}" if on_containers else "make mutants-vm"
        stale = matrix.stale(codes, kept)
        why = f"{len(stale)} of {len(codes)} have no valid result" if stale else ""
        files = of_chapters(stage, checks=False) | VERDICTS | of_packages("drills")
        for commit in sorted({kept[one].get("commit", "") for one in codes if one not in stale}):
            if changed := compared(name, commit, files, renew).why:
                why, renew = changed, f"{renew} AGAIN=1"
                break
        yield Row(name, matrix.commits(codes, kept), why, renew)


def incidents() -> Iterator[Row]:
    proved = _data("tests/incidents/RESULT.json")
    for name, incident in catalogue().items():
        on_containers = incident.after in ON_CONTAINERS
        yield compared(
            f"incident {name}",
            proved.get(name, {}).get("commit", ""),
            of_incident(incident) | VERDICTS | INCIDENTS | (set() if on_containers else MACHINES),
            f"make incidents NAMES={name}" if on_containers else "make incidents-vm",
        )


def verdicts_in(lab: str) -> Row:
    """The row of one kind of lab in `make test-vm`."""
    kept, (last, settings) = labs.load(), labs.LABS[lab]
    name, commit = f"verdicts in {lab}", kept.get(lab, {}).get("commit", "")
    if why := labs.problem(lab, kept):
        return Row(name, commit, why, "make test-vm")
    files = of_chapters(last) | LAB | VERDICTS | of_packages("drills")
    if settings["engine"] == "vm":
        files |= MACHINES
    return compared(name, commit, files, "make test-vm")


def long_runs() -> Iterator[Row]:
    yield _of_page(
        "suites of crmsh and pacemaker",
        "upstream",
        of_chapters("07") | LAB | VERDICTS | {"tests/upstream"},
        "make upstream",
    )
    yield from map(verdicts_in, labs.LABS)
    yield _of_page(
        "soak",
        "soak",
        RUN | of_packages("classes") | {"tests/soak"},
        "make soak",
    )
    yield compared(
        "drills",
        _data("notebooks/measured.json")["about"].get("commit", ""),
        of_chapters("05", checks=False)
        | of_checks("fencing_setup")
        | LAB
        | of_packages("drills", "cluster", "core/timeouts.py"),
        "rm -rf build/drills; make drills",
    )


def speed() -> Iterator[Row]:
    for name, file, last, renew in (
        ("speed", "RESULT", "07", "make bench"),
        ("profile", "PROFILE", "05", "make bench-profile"),
    ):
        record = _data(f"tests/bench/{file}.json")
        commit = record["about"]["commit"]
        if record.get("failures"):
            yield Row(name, commit, "its run failed", renew)
        elif record["about"].get("rounds", ROUNDS) < ROUNDS:
            yield Row(name, commit, f"it has fewer than {ROUNDS} rounds", renew)
        else:
            yield compared(name, commit, of_chapters(last) | RUN, renew)
    verdicts = _data("tests/bench/VERDICTS.json")
    for name in ON_CONTAINERS:
        yield compared(
            f"times of chapter {name[:2]}",
            verdicts.get(name, {}).get("about", {}).get("commit", ""),
            of_chapters(name) | RUN,
            f".venv/bin/python -m tests.bench.verdicts --record {name[:2]}",
        )


def classes() -> Iterator[Row]:
    """The page of speed compares the classes, so they must all come from one commit."""
    runs = _data("tests/bench/CLASSES.json")
    if not runs:
        yield Row("classes", "", "none is recorded", "make bench-class")
    files = of_chapters("05") | RUN | of_packages("classes")
    commits = {run["about"]["commit"] for run in runs}
    for run in runs:
        name = f"class of {run['students']} in {run['labs']} labs" + ", Dask" * run["dask"]
        options = f"--labs {run['labs']} --students {run['students']}" + " --dask" * run["dask"]
        commit, renew = run["about"]["commit"], f".venv/bin/python -m tests.bench.classes {options}"
        if len(commits) > 1:
            yield Row(name, commit, "the classes come from different commits", renew)
        else:
            yield compared(name, commit, files, renew)


def report(rows: list[Row]) -> str:
    lines = []
    for row in rows:
        word = "STALE" if row.why else "ok"
        lines.append(f"{word:6}{row.name:31}{row.commit or '-':8} {row.why}".rstrip())
    if commands := dict.fromkeys(row.renew for row in rows if row.why):
        lines += ["", "These commands renew the stale records:", *(f"    {c}" for c in commands)]
    return "\n".join(lines)


def main() -> int:
    rows = [*mutants(), *incidents(), *long_runs(), *speed(), *classes()]
    print(report(rows))
    return int(any(row.why for row in rows))


if __name__ == "__main__":
    sys.exit(main())
