"""The committed result, and the page of the book that shows it.

python -m tests.bench.page      # write the page again, from RESULT.json
"""

import json
from pathlib import Path
from typing import Any

from halab.core.paths import ROOT
from halab.desk.picture import svg
from tests.bench import class_table, plot, table, verdict_table

RESULT = Path(__file__).with_name("RESULT.json")
PROFILE = RESULT.with_name("PROFILE.json")
PAGE = ROOT / "docs" / "speed.md"
PICTURE = ROOT / "docs" / "images" / "speed.svg"
TEXT = """# Speed and memory

`make bench` measures how long halab takes, and writes this page. Each row of the table also has a
*floor*: what the simplest program needs for the same job on this machine. Both were measured in the
same run, so you can compare the ratios of different machines. Nothing here passes or fails.

Commit {commit}, {date}, {cores} cores, {memory} GB of memory.
Rounds: {rounds}, in {minutes} minutes.

{result}

## What the floors are

- *Plain nodes*: a shell script mounts the root file system of our nodes, connects network
  namespaces to a bridge, and starts sshd in each. Plain nodes have neither libvirt nor systemd.
  They do not boot; our nodes do.
- *Typed over SSH*: a program sends the chapters' main commands over SSH, as fast as the nodes
  answer. It only builds the cluster, moves the website, and loses one node. The chapters also
  explain, check, and plant faults that the student must find. So they work and wait longer.
- *An empty notebook*: papermill runs one empty cell.
- *An empty test*: pytest runs one test that does nothing.

## How to read the table

- *Median* and *spread* cover all rounds. The spread is the range from the lowest value to the
  highest. The image is built only once, so its time has no spread.
- *Waits* are cells that only wait for the cluster. It forms a membership, elects a DC, detects a
  dead node, or starts and stops resources. How long this takes depends mostly on the timeouts of
  the protocols.
- *One fails*: the virtual IP has a wrong prefix. The time begins when the cluster has nothing left
  to do. A check waits before it fails, because the state may still change.
- *Processor time* is the sum over all cores.
- *Memory*: a page that several processes share counts only once (PSS).

## Each chapter

Each chapter runs once with our solutions, alone in a new lab. *Time* counts all its cells, with the
final check. *Download* is the size of the packages that halab fetches when the chapter first
begins. Each first download also fetches Debian's lists of packages.

{chapters}

## From a check to its verdict

In the same run, each exercise is checked twice. *Wrong* is the check right before the
exercise's cell, as if the student had left it blank. *Right* is the check after our solution.

{verdicts}

In chapter 08, these checks only read the result of an incident's own check. In chapter 09, they
cover the items that need no drill.

## Where the time goes

`make bench-profile` samples all cores with `perf` while one command runs. The table shows seconds.
*Typed* and *chapters* are chapters 01 to 05, typed over SSH and run as notebooks. *All pass* and
*one fails* are `halab check 04`.

{profiles}

Some waits cannot be shorter:

- **Checks that pass** start a copy of corosync and of the resource agents on each node, to see
  whether it would work. Some checks also wait, to see that a state lasts.
- **A check that fails** waits one second, and then watches the cluster for at least three more. It
  must watch for as long as corosync needs to notice a lost member. Otherwise a correct cluster
  could fail while it is still changing.
- **`halab reset`** and a lab that resumes boot the nodes, and wait for a membership, a DC and the
  resources. Each step needs the one before it, so the cores are often idle. The table shows
  resets from saved disks.
- **Chapters 06 and 07** mostly wait for the cluster. Each lost node costs token and consensus, a
  boot, and a join. With fencing, the node also waits before it starts corosync.
- **The checks of an incident and of the exam** crash each node, one after the other, because the
  other two must keep quorum. Each crash costs token and consensus, the fencing, a boot, and a join.
  Once the cluster knows of the fencing, the check lets corosync start before a plain `sleep` in the
  node's boot has ended. After the exam's power failure, the election waits for `dc-deadtime`.

## Whole classes

Each student hands in chapters 01 to 05 with our solutions, and `halab grade` grades the class.
With Dask, two workers on the same machine share the labs, and connect over TLS.

{classes}

- *Share of the ceiling*: the ceiling is the number of hand-ins per hour if no core were ever idle.
  We calculate it, and the *speed-up*, from the first column.
- *An empty task*: the time to submit a task that does nothing, and to get its result.
- *Lost a member*: hand-ins in which corosync lost a member more often than the chapters intend.
- *Got a wrong verdict*: hand-ins in which any check did not pass.

One lab already keeps about one core busy, so two cores cannot give a speed-up of much more than 2.
A class with mistakes takes longer: after a chapter with lost points, halab builds a new cluster.

By default, halab runs up to two labs per core. The table ends at three labs on two cores, so it
does not show how many labs it takes until corosync loses members.

## Measure it yourself

    make bench                                  # all but the image; writes this page
    .venv/bin/python -m tests.bench up chain    # only these sections; writes nothing
    .venv/bin/python -m tests.bench --help      # the other sections and options
    .venv/bin/python -m tests.bench.verdicts 03 13 --record    # the exercises of these chapters
    make bench-pairs OTHER=../older             # ratios against another checkout; writes nothing
    make bench-profile                          # where the time goes
    make bench-class                            # four hand-ins: in one lab, in two, and with Dask
    .venv/bin/python -m tests.bench.classes --students 60 --labs 3
"""


def text(result: dict[str, Any]) -> str:
    """The page for a result, as `tests.bench` records it."""
    rows = table.rows(result["figures"])
    parts = ["No figures were recorded."]
    if rows:
        parts = [table.markdown(rows), f"![{plot.sentence(rows)}](images/speed.svg)"]
    for name, reasons in result["failures"].items():
        parts.append(f"Failures of the section `{name}`: {len(reasons)}. RESULT.json says why.")
    return TEXT.format(
        **result["about"],
        result="\n\n".join(parts),
        profiles=profiles(json.loads(PROFILE.read_text())),
        chapters=verdict_table.chapters(verdict_table.load()),
        verdicts=verdict_table.markdown(verdict_table.load()),
        classes=class_table.markdown(class_table.load()),
    )


def profiles(recorded: dict[str, Any]) -> str:
    """A table of what `tests.bench.profiles` recorded, with one column per command."""
    columns = recorded["profiles"]
    lines = [[f"commit {recorded['about']['commit']}", *columns]]
    for title in columns["up"]:
        lines.append([title, *(column[title] for column in columns.values())])
    return table.grid(lines)


def write(result: dict[str, Any]) -> None:
    """Write the page, and its picture if there is something to draw."""
    PAGE.write_text(text(result))
    if rows := table.rows(result["figures"]):
        PICTURE.write_text(svg(plot.draw(rows)) + "\n")


def rewrite() -> None:
    """Write the page from the recorded results."""
    write(json.loads(RESULT.read_text()))


if __name__ == "__main__":
    rewrite()
