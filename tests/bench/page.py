"""The committed result, and the page of the book that shows it.

python -m tests.bench.page      # write the page again, from RESULT.json
"""

import json
from pathlib import Path
from typing import Any

from halab.core.paths import ROOT
from halab.desk.picture import svg
from tests.bench import plot, table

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
- *Typed over SSH*: a program sends the commands of the chapters over SSH, as fast as the nodes
  answer. There are no explanations and no checks. The chapters also break the cluster more often,
  so they wait longer.
- *An empty notebook*: papermill runs one empty cell.
- *An empty test*: pytest runs one test that does nothing.

## How to read the table

- *Median* and *spread* cover all rounds. The spread is the range from the lowest value to the
  highest.
- *Waits* are cells that only wait for the cluster. It forms a membership, elects a DC, detects a
  dead node, or starts and stops resources. How long this takes depends mostly on the timeouts of
  the protocols.
- *One fails*: the virtual IP has a wrong prefix. The time begins when the cluster has nothing left
  to do. A check waits before it fails, because the state may still change.
- *Processor time* is the sum over all cores.
- *Memory*: a page that several processes share counts only once (PSS).

## Measure it yourself

    make bench                                  # all but the image; writes this page
    .venv/bin/python -m tests.bench up chain    # only these sections; writes nothing
    .venv/bin/python -m tests.bench --help      # the other sections and options

`make bench-class` measures how many hand-ins this machine grades in an hour.
"""


def text(result: dict[str, Any]) -> str:
    """The page for a result, as `tests.bench` records it."""
    rows = table.rows(result["figures"])
    parts = ["No figures were recorded."]
    if rows:
        parts = [table.markdown(rows), f"![{plot.sentence(rows)}](images/speed.svg)"]
    for name, reasons in result["failures"].items():
        parts.append(f"Failures of the section `{name}`: {len(reasons)}. RESULT.json says why.")
    return TEXT.format(**result["about"], result="\n\n".join(parts))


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
