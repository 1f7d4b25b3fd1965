"""The committed results, and the two pages of the book that show them.

python -m tests.bench.page      # write the pages again, from RESULT.json
"""

import json
from pathlib import Path
from typing import Any

from halab.core.paths import ROOT
from tests.bench import class_table, table, verdict_table

RESULT = Path(__file__).with_name("RESULT.json")
PROFILE = RESULT.with_name("PROFILE.json")
PAGE = ROOT / "docs" / "speed.md"
#: The page for contributors.
DETAILS = RESULT.with_suffix(".md")
TEXT = """# Speed and memory

These times are for three containers as nodes on {cores} cores, with our solutions and without any
reading or typing. The first run also installs software and builds the image of the nodes, which
adds a few minutes. To repeat the measurements, run `make bench` and `make bench-class` as root on
an idle machine. [Where the time goes](../tests/bench/RESULT.md) has the options and a profile.
On a shared machine, the same code can take a third longer on another day, so compare versions
with `make bench-pairs`.

## Commands and memory

{result}

- Resets start from [snapshots](reset.md#go-to-any-chapter), so the first one takes longer.
- *One fails*: the virtual IP has a wrong prefix. The time begins when the cluster is idle.
- *Processor time* is the sum over all cores of the machine.
- *Memory* counts a page only once if several processes share it (PSS).

## Each chapter

Each chapter runs once, alone in a new lab. *Time* includes its final check, and *download* counts
its packages without Debian's package lists. The run checks each exercise twice: *wrong* while it is
still blank, and *right* after our solution. These columns show the median time until the verdict,
with the longest in brackets. *Load* is the machine's load average at the end.

{chapters}

The slowest checks break the cluster to see how it recovers. In chapter 08, the timed checks only
read the result of an incident's own check. In chapter 09, they cover the items that need no drill.

## Whole classes

Each student hands in chapters 01 to 05 with our solutions, and `halab grade` grades the class.
With Dask, two workers on the same machine share the labs, and connect over TLS.

{classes}

- The *CPU limit* is the number of hand-ins per hour if no core were ever idle. We calculate it, and
  the *speed-up*, from the first column.
- *An empty task* is the time to submit a task that does nothing, and to get its result.
- *Lost a member* counts hand-ins in which corosync lost a member more often than intended.
- *Got a wrong verdict* counts hand-ins in which any check did not pass.

One lab already keeps about one core busy, so two cores cannot give a speed-up of much more than 2.
A class with mistakes takes longer, because halab builds a new cluster after a chapter with lost
points. We have measured at most three labs side by side.
"""
DETAILS_TEXT = """# Where the time goes

[Speed and memory](../../docs/speed.md) has the figures for users.

## What the notebooks add

The *baseline* of chapters 01 to 05 is the time of their own commands and waits without Jupyter. One
program sends each shell cell over an open SSH connection, or to the console or the lab host if the
cell says so. It draws nothing, and keeps no notes for a second try of an exercise. It runs the
Python cells too, so the baseline includes halab's code for power, faults and polling. Neither side
counts the checks, or the time that `halab run` spends between two notebooks.

{floor}

## Profile

`make bench-profile` samples all cores with `perf` while one command runs. *Chapters* are 01 to 05;
*all pass* and *one fails* are `halab check 04`.

{profiles}

Some waits cannot be shorter:

- **Checks that pass** start a copy of corosync and of the resource agents on each node, to see
  whether they would work. Some also wait to see that a state lasts.
- **A check that fails** waits one second, and then watches for at least three more, as long as
  corosync needs to notice a lost member. Otherwise a correct cluster could fail while it changes.
- **A reset or a resume** boots the nodes, and then waits for a membership, a DC and the resources.
- **In chapters 06 and 07**, each lost node costs the token and consensus timeouts, a boot and a
  join. With fencing, the node also waits before it starts corosync.
- **The checks of an incident and of the exam** crash one node at a time, because the other two
  must keep quorum. Once the cluster knows of the fencing, they cut short a plain `sleep` in the
  node's boot. After the exam's power failure, the election waits for `dc-deadtime`.

## Measure it yourself

Run these commands as root on an otherwise idle machine. All but the last three update both pages.

    make bench                                       # commands, baseline and chapters
    make bench IMAGE=1                               # also the image
    .venv/bin/python -m tests.bench up chain --record   # a result with only these sections
    .venv/bin/python -m tests.bench.verdicts 03 13 --record   # only these chapters
    make bench-class                                 # four hand-ins
    .venv/bin/python -m tests.bench.classes --students 60 --labs 3
    make bench-profile
    make bench-pairs OTHER=../older                  # compare with another checkout
    .venv/bin/python -m tests.bench sixteen          # 16 nodes, which `make bench` leaves out
    .venv/bin/python -m tests.bench --help           # sections and options
"""


def text(result: dict[str, Any]) -> str:
    """The users' page for a result, as `tests.bench` records it."""
    runs, classes = verdict_table.load(), class_table.load()
    return TEXT.format(
        cores=result["about"]["cores"],
        result=with_rounds(table.markdown(result["figures"]), result),
        chapters=dated(verdict_table.markdown(runs), *(run.about for run in runs.values())),
        classes=dated(class_table.markdown(classes), *(run.about for run in classes)),
    )


def details() -> str:
    """The contributors' page: the notebooks beside their baseline, and the profile."""
    profile = json.loads(PROFILE.read_text())
    floor, result = "The baseline has not been measured yet.", json.loads(RESULT.read_text())
    if "floor all" in result["figures"]:
        floor = with_rounds(table.floor(result["figures"]), result)
    return DETAILS_TEXT.format(floor=floor, profiles=dated(profiles(profile), profile["about"]))


def dated(shown: str, *abouts: dict[str, Any]) -> str:
    """Add to a table when, on which machine and at which commits it was measured."""
    commits: dict[str, set[str]] = {}
    for about in abouts:
        when = "Measured on {date} with {cores} cores and {memory} GB".format(**about)
        commits.setdefault(when, set()).add(about["commit"])
    lines = [f"{when}, at {', '.join(sorted(ids))}." for when, ids in commits.items()]
    return "\n".join([shown, "", *lines])


def with_rounds(shown: str, result: dict[str, Any]) -> str:
    """Add to a table the date, the rounds and the failures of a result."""
    parts = [f"{dated(shown, result['about'])} Rounds: {result['about']['rounds']}."]
    for name, reasons in result["failures"].items():
        parts.append(f"Failures of the section `{name}`: {len(reasons)}. {RESULT.name} says why.")
    return "\n\n".join(parts)


def profiles(recorded: dict[str, Any]) -> str:
    """A table of what `tests.bench.profiles` recorded, with one column per command."""
    columns = recorded["profiles"]
    lines = [["seconds", *columns]]
    for title in columns["up"]:
        lines.append([title, *(column[title] for column in columns.values())])
    return table.grid(lines)


def rewrite() -> None:
    """Write both pages from the recorded results."""
    PAGE.write_text(text(json.loads(RESULT.read_text())))
    DETAILS.write_text(details())


if __name__ == "__main__":
    rewrite()
