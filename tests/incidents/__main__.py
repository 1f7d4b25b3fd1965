"""`make incidents`: prove each incident on a real lab, with the commands that a student types.

    python -m tests.incidents [NAME…] [--labs N] [--seed N] [--again]

For each incident: it starts, so its symptom shows; the check fails, and names no cause; the
reference repair runs; the check passes; and the debriefing quotes the logs. Good results go to
`tests.sweep`. Without names, only the incidents run that have no result there.
Exit status: 1 if an incident does not behave like this.
"""

import argparse
import os
import random
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from halab.core.command import build_python_command
from halab.core.settings import load
from halab.course.incident_files import fill_in, find, read_catalogue
from tests.sampling import ON_CONTAINERS, sample
from tests.sweep import Sweep
from tools import inputs

RESULTS = Sweep("incident")


def halab(lab, *words, timeout=7200):
    """Run a command on a lab. Both streams of its output are in `stdout`."""
    return subprocess.run(
        build_python_command("halab", *words),
        env=os.environ | {"HALAB_NAME": lab},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=timeout,
    )


def on_first_node(lab, commands):
    """Run commands as a cell does: they stop at the first one that fails."""
    return halab(lab, "ssh", load().identities[0].name, f"bash -e -c {shlex.quote(commands)}")


def repair(name, seed):
    incident = find(name)
    return fill_in(incident.repair, incident.draw_values(seed, load()))


def expect(status, done):
    assert done.returncode == status, f"{done.args[-4:]}: {done.returncode}\n{done.stdout}"
    return done.stdout


def prove(lab, name, seed):
    """Return what was measured. Raises AssertionError."""
    began = time.monotonic()
    expect(0, halab(lab, "incident", "start", name, f"--seed={seed}"))
    start = time.monotonic() - began
    before = expect(1, halab(lab, "incident", "check"))
    assert "passed    nothing was sacrificed" in before, f"the verdict reveals the fault:\n{before}"
    expect(0, on_first_node(lab, repair(name, seed)))
    expect(0, halab(lab, "incident", "check", "--stay"))
    debriefing = expect(0, halab(lab, "incident", "debrief"))
    assert "pointed to it:\n  none" not in debriefing, debriefing
    seen = [line.partition("seen: ")[2] for line in before.splitlines() if "seen: " in line]
    return {"seed": seed, "start_seconds": round(start, 1), "before_repair": seen[0]}


def work(lab, names, seed):
    """Take incidents from the list until it is empty. Returns whether all were good."""
    good = True
    try:
        if any(find(name).after == "07-fencing" for name in names):
            expect(0, halab(lab, "reset", "08"))  # so that each start is timed from a snapshot
        while names:
            name, began = names.pop(0), time.monotonic()
            commit = inputs.commit()
            try:
                found = prove(lab, name, seed)
            except AssertionError as error:
                good = False
                print(f"WRONG {name}, seed {seed}: {error}", flush=True)
                print(halab(lab, "incident", "check", "--explain", "--stay").stdout, flush=True)
                halab(lab, "incident", "give-up", "--stay")
                continue
            print(f"ok    {name} ({time.monotonic() - began:.0f} s): {found}", flush=True)
            RESULTS.save(name, commit)
    finally:
        halab(lab, "down", "--yes")
    return good


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.incidents")
    parser.add_argument("names", nargs="*", choices=[[], *read_catalogue()])
    parser.add_argument("--labs", type=int, default=2)
    parser.add_argument("--seed", type=int, default=random.randrange(10_000))
    parser.add_argument("--sample", action="store_true", help="one, chosen by the last commit")
    parser.add_argument("--again", action="store_true", help="begin a sweep: repeat them all")
    asked = parser.parse_args()
    names = asked.names or [name for name in read_catalogue() if find(name).after in ON_CONTAINERS]
    if asked.sample:
        names = sample([name for name in names if find(name).after == "07-fencing"], 1)
    elif asked.again:
        RESULTS.forget(names)
    elif not asked.names:
        names = RESULTS.left(names)
        print(f"{len(names)} to try; --again (make incidents AGAIN=1) repeats all", flush=True)
    labs = [f"incidents-{os.getpid()}-{k}" for k in range(min(asked.labs, len(names)))]
    with ThreadPoolExecutor(asked.labs) as pool:
        return 0 if all(list(pool.map(lambda lab: work(lab, names, asked.seed), labs))) else 1


if __name__ == "__main__":
    sys.exit(main())
