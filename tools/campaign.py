"""`make drills`: inject every fault many times, without and with fencing; tabulate the results.

    python -m tools.campaign [--count 10] [--labs 2] [--only FAULT]...
                                    [--fencing off|on|both] [--keep]

Each lab runs the chapters up to Apache and then its share of the drills. Every drill ends with a
healed and verified cluster. Each measurement is stored in `build/drills` at once, so a campaign
that was interrupted continues where it was. A complete campaign writes `notebooks/measured.json`
and `docs/measured.md`.

Exit status 1: two nodes held the address although fencing was on, or a lost node's gap was longer
than predicted.
"""

import json
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from pathlib import Path
from typing import IO

import click

from halab.core import manifests
from halab.core.command import build_python_command
from halab.core.errors import HalabError, MachineLacks, UsageError
from halab.core.paths import CHECKS, ROOT
from halab.drills.drill import is_fencing_enabled, run
from halab.drills.faults.catalogue import FAULTS
from halab.drills.heal import heal
from halab.drills.measure import Measurement
from halab.lab.lab import Lab, get_current_lab

from . import inputs, results

KEPT = ROOT / "build" / "drills"
#: Describes the labs of the campaign, in the same folder.
ABOUT = "about.json"
LAST_CHAPTER = manifests.find_first_with_service().name[:2]
fencing_setup = manifests.import_course_module(CHECKS / "ch07_fencing/fencing_setup.py")

#: (fault, with fencing)
Job = tuple[str, bool]
WITH_FENCING = {"off": (False,), "on": (True,), "both": (False, True)}


def missing(asked: Iterable[Job], count: int, done: Iterable[Measurement]) -> list[Job]:
    """The jobs that remain until each was done `count` times, in rounds over all jobs."""
    times = Counter((one.fault, one.fencing) for one in done)
    left = {job: count - times[job] for job in asked}
    jobs = []
    for turn in range(count):
        jobs += [job for job in left if turn < left[job]]
    return jobs


def shares(jobs: Sequence[Job], labs: int) -> list[list[Job]]:
    """The jobs dealt to the labs in turn; each lab does those without fencing first."""
    dealt = []
    for lab in range(labs):
        share = jobs[lab::labs]
        dealt.append(sorted(share, key=lambda job: job[1]))
    return dealt


def stored(folder: Path = KEPT) -> list[Measurement]:
    """What the campaign has measured so far.

    Raises UsageError for a file that holds something else."""
    found = []
    for path in sorted(folder.glob("*.jsonl")):
        for line in path.read_text().splitlines():
            try:
                found.append(Measurement.load(json.loads(line)))
            except ValueError as error:
                raise UsageError(
                    f"{path} holds something else than measurements: {error}", fix=f"rm {path}"
                ) from None
    return found


# -- inside a lab host -----------------------------------------------------------------------------


def work(lab: Lab, jobs: Sequence[Job], path: Path) -> int:
    """Do these jobs and append their measurements to the file.

    Returns how many did not end with a healthy cluster."""
    failed = 0
    heal(lab)
    path.with_name(ABOUT).write_text(json.dumps(conditions(lab)))
    for number, (fault, fencing) in enumerate(jobs, 1):
        try:
            switch_fencing(lab, fencing)
            drill = run(lab, fault)
            with path.open("a") as file:
                file.write(json.dumps(drill.measurement.json) + "\n")
            outcome = f"{fault} {drill.verdict}"
            if drill.problem_left:
                heal(lab)
        except MachineLacks as error:
            outcome = f"{fault} left out: {error.one_line}"
        except HalabError as error:
            failed += 1
            outcome = f"{fault} failed: {error}"
            heal(lab)
        print(f"{lab.settings.name} {number}/{len(jobs)}: {outcome}", flush=True)
    return failed


def conditions(lab: Lab) -> dict:
    """What the measured times depend on."""
    return {
        "date": str(date.today()),
        "engine": lab.settings.engine,
        "release": lab.settings.release,
        "cores": os.cpu_count(),
        "versions": lab.host.record.versions,
    }


def switch_fencing(lab: Lab, on: bool) -> None:
    """Switch fencing on or off; nothing happens if it is already so."""
    if is_fencing_enabled(lab) is on:
        return
    if on:
        fencing_setup.enable(lab)
    else:
        fencing_setup.disable(lab)
    heal(lab)


# -- on the machine --------------------------------------------------------------------------------


def in_lab(name: str, jobs: Sequence[Job], keep: bool) -> int:
    """Run these jobs in a lab of this name, which is made if needed; return the exit status.

    The lab ends afterwards unless `keep` is true."""
    path, log = KEPT / f"{name}.jsonl", KEPT / f"{name}.log"
    env = {**os.environ, "HALAB_NAME": name}

    def halab(*argv: str, output: IO | None = None) -> int:
        """Run halab for this lab; return its exit status."""
        command = build_python_command("halab", *argv)
        return subprocess.run(command, env=env, stdout=output, stderr=output).returncode

    def worker(jobs: Sequence[Job], output: IO | None = None) -> int:
        """Run `work` inside the lab host; return its exit status."""
        command = [sys.executable, "-m", "tools.campaign", "--work", json.dumps(jobs)]
        command += ["--into", str(path)]
        return halab("exec", "--root", "--", *command, output=output)

    try:
        with log.open("ab") as file:
            healthy = worker([], file) == 0  # a lab that an earlier campaign kept
            code = 0 if healthy else halab("run", "--to", LAST_CHAPTER, output=file)
        if code:
            print(f"{name}: the chapters ended with {code}, see {log}", flush=True)
            return code
        return worker(jobs)
    finally:
        if not keep:
            halab("down", "--yes")


def campaign(faults: Sequence[str], count: int, labs: int, fencing: str, keep: bool) -> int:
    """Do what is missing in labs side by side, print the table, and return the exit status."""
    KEPT.mkdir(parents=True, exist_ok=True)
    asked = [(fault, way) for way in WITH_FENCING[fencing] for fault in faults]
    jobs = missing(asked, count, stored())
    began = KEPT / "commit"  # a campaign that goes on is as old as its first measurement
    if not stored():
        began.write_text(inputs.commit())
    dealt = [share for share in shares(jobs, labs) if share]
    names = [f"drills{number}" for number in range(1, len(dealt) + 1)]
    with ThreadPoolExecutor(max(len(dealt), 1)) as pool:
        codes = list(pool.map(in_lab, names, dealt, [keep] * len(dealt)))
    measured = [one for one in stored() if (one.fault, one.fencing) in asked]
    print(results.table(measured))
    broken = results.broken(measured)
    print(*broken, sep="\n")
    complete = fencing == "both" and set(faults) == set(FAULTS)
    if complete and not any(codes):
        commit = {"commit": began.read_text()} if began.exists() else {}
        results.write(measured, json.loads((KEPT / ABOUT).read_text()) | commit)
    return max([*codes, 1 if broken else 0])


@click.command()
@click.option("--count", default=10, show_default=True, help="how often each fault is injected")
@click.option(
    "--labs",
    default=2,
    show_default=True,
    help="how many labs run side by side; each needs about half a core",
)
@click.option(
    "--only",
    "faults",
    multiple=True,
    type=click.Choice(list(FAULTS)),
    default=list(FAULTS),
    metavar="FAULT",
    help='inject only this fault; may be repeated; "halab drill" lists the faults',
)
@click.option("--fencing", type=click.Choice(list(WITH_FENCING)), default="both", show_default=True)
@click.option("--keep", is_flag=True, help="do not end the labs")
@click.option("--work", "jobs", hidden=True, help="inside a lab host: these jobs, as JSON")
@click.option("--into", "path", type=click.Path(path_type=Path), hidden=True)
def main(
    faults: Sequence[str],
    count: int,
    labs: int,
    fencing: str,
    keep: bool,
    jobs: str | None,
    path: Path,
) -> None:
    """Inject faults many times in labs of their own, and tabulate what was measured.

    Example: python -m tools.campaign --count 2 --only corosync-killed
    """
    if jobs is None:
        sys.exit(campaign(faults, count, labs, fencing, keep))
    failed = work(get_current_lab(), json.loads(jobs), path)
    sys.exit(3 if failed else 0)


if __name__ == "__main__":
    main()
