"""`make proof`: which recorded results must run again, and how old the others are. Needs no lab.

A mutant or an incident must run again when the code that decides it has changed. A measurement
only shows its commit and its age. Exit status: 1 if a record is stale, missing or a failure.
"""

import json
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass

from halab.core.paths import ROOT
from halab.core.settings import Settings
from halab.course._incident_files import catalogue
from tests import incidents
from tests.mutants import matrix, stages
from tests.sampling import ON_CONTAINERS
from tests.vm import record as labs
from tools import inputs

#: With fewer rounds, a spread says nothing. A slow machine ends `make bench` early.
ROUNDS = 3
#: Under emulation, all mutants on virtual machines take hours. This many must be current.
SAMPLE = 3
CLAIM = """\
"ok" means that a result was good on the commit that it names, and that no later change asks for a
rerun. It does not mean that it ran on today's code. CONTRIBUTING.md has the rules."""


@dataclass(frozen=True)
class Row:
    """One record. `why` it proves nothing is empty if it does. `renew` is the command for that."""

    name: str
    about: str
    why: str
    renew: str


def measurement(name: str, commit: str, renew: str, why: str = "") -> Row:
    if not commit:
        return Row(name, "", why or "it names no commit", renew)
    return Row(name, f"{commit}, {inputs.age(commit) or 'not in this clone'}", why, renew)


def tried(name: str, results, codes: dict[str, str], renew: str) -> Row:
    stale = results.stale(codes)
    named = ", ".join(stale[:5]) + ", …" * (len(stale) > 5)
    why = f"{len(stale)} of {len(codes)} to try: {named}" if stale else ""
    return Row(name, results.history(codes), why, renew)


def sampled(name: str, results, codes: dict[str, str], renew: str) -> Row:
    """Like `tried`, but beside a current sample, a result that was once good is only old."""
    kept = results.load()
    old = [one for one in results.stale(codes) if "code" in kept.get(one, {})]
    current = {one: code for one, code in codes.items() if one not in old}
    row = tried(name, results, current, renew)
    why = row.why or (f"fewer than {SAMPLE} are current" if len(current) < SAMPLE else "")
    about = results.history(codes) + (f"; {len(old)} of {len(codes)} are old" if old else "")
    return Row(name, about, why, renew)


def _data(path: str):
    return json.loads((ROOT / path).read_text())


def _of_page(name: str, folder: str) -> Row:
    """The row of a long run that writes its page also when it fails."""
    page = (ROOT / "tests" / folder / "RESULT.md").read_text()
    found = re.search(rf"[Cc]ommit ([0-9a-f]{{7,}}({inputs.DIRTY})?)", page)
    why = "its run failed" if inputs.FAILED in page else ""
    return measurement(name, found[1] if found else "", f"make {folder}", why)


def mutants_and_incidents() -> Iterator[Row]:
    results = matrix.results(Settings().release)
    for stage in stages():
        name, codes = f"mutants after {stage}", matrix.codes(stage)
        if any(chapter.startswith(stage) for chapter in ON_CONTAINERS):
            yield tried(name, results, codes, f"make mutants STAGE={stage}")
        else:
            yield sampled(name, results, codes, "make mutants-vm")
    containers, machines = {}, {}
    for name, incident in catalogue().items():
        codes = containers if incident.after in ON_CONTAINERS else machines
        codes[name] = incidents.digest(incident)
    yield tried("incidents", incidents.RESULTS, containers, "make incidents")
    yield tried("incidents on machines", incidents.RESULTS, machines, "make incidents-vm")


def verdicts_in(lab: str) -> Row:
    """The row of one kind of lab in `make test-vm`."""
    kept = labs.load()
    commit = kept.get(lab, {}).get("commit", "")
    return measurement(f"verdicts in {lab}", commit, "make test-vm", labs.problem(lab, kept))


def long_runs() -> Iterator[Row]:
    yield _of_page("suites of crmsh and pacemaker", "upstream")
    yield from map(verdicts_in, labs.LABS)
    yield _of_page("soak", "soak")
    commit = _data("notebooks/measured.json")["about"].get("commit", "")
    yield measurement("drills", commit, "rm -rf build/drills; make drills")


def speed() -> Iterator[Row]:
    for name, file, renew in (
        ("speed", "RESULT", "make bench"),
        ("profile", "PROFILE", "make bench-profile"),
    ):
        record, why = _data(f"tests/bench/{file}.json"), ""
        if record.get("failures"):
            why = "its run failed"
        elif record["about"].get("rounds", ROUNDS) < ROUNDS:
            why = f"it has fewer than {ROUNDS} rounds"
        yield measurement(name, record["about"]["commit"], renew, why)
    verdicts = _data("tests/bench/VERDICTS.json")
    for name in ON_CONTAINERS:
        commit = verdicts.get(name, {}).get("about", {}).get("commit", "")
        renew = f".venv/bin/python -m tests.bench.verdicts --record {name[:2]}"
        yield measurement(f"times of chapter {name[:2]}", commit, renew)


def classes() -> Iterator[Row]:
    """The page of speed compares the classes, so they must all come from one commit."""
    runs = _data("tests/bench/CLASSES.json")
    if not runs:
        yield Row("classes", "", "none is recorded", "make bench-class")
    commits = {run["about"]["commit"] for run in runs}
    why = "the classes come from different commits" if len(commits) > 1 else ""
    for run in runs:
        name = f"class of {run['students']} in {run['labs']} labs" + ", Dask" * run["dask"]
        options = f"--labs {run['labs']} --students {run['students']}" + " --dask" * run["dask"]
        renew = f".venv/bin/python -m tests.bench.classes {options}"
        yield measurement(name, run["about"]["commit"], renew, why)


def report(rows: list[Row]) -> str:
    lines = []
    for row in rows:
        lines.append(f"{'RUN' if row.why else 'ok':4}{row.name:31}{row.about}".rstrip())
        if row.why:
            lines.append(f"{'':35}{row.why}")
    lines += ["", CLAIM]
    if commands := dict.fromkeys(row.renew for row in rows if row.why):
        lines += ["", "These commands renew what is marked RUN:", *(f"    {c}" for c in commands)]
    return "\n".join(lines)


def main() -> int:
    rows = [*mutants_and_incidents(), *long_runs(), *speed(), *classes()]
    print(report(rows))
    return int(any(row.why for row in rows))


if __name__ == "__main__":
    sys.exit(main())
