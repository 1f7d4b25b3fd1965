"""The committed results, and the page of the book that shows them.

python -m tests.bench.page      # write the page again, from RESULT.json
"""

import json
from pathlib import Path
from typing import Any

from halab.core.paths import ROOT
from tests.bench import class_table, table, verdict_table

RESULT = Path(__file__).with_name("RESULT.json")
PAGE = ROOT / "docs" / "speed.md"
TEXT = """# Speed and memory

We measured these figures on a machine with {machines}.
The nodes are three containers, and the chapters run with our solutions, so no time includes reading
or typing. The first run also installs software and builds the image of the nodes, which adds a few
minutes.

To repeat the measurements, run `make bench` as root on an idle machine. On a shared machine, the
same code can take a third longer on another day. So to see what a change does to the speed, run
`make bench OTHER=FOLDER`, which measures two checkouts in turn.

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

## Other waits

We timed each of these waits once, while two other labs ran. `make bench` does not renew them.

| what | small case | large case |
|---|---|---|
| `halab lab` until JupyterLab answers | 6 s, empty lab | 28 s, stopped cluster of chapter 07 |
| a chapter's first cell, on the right cluster | 1.3 s for chapter 05 | 0.7 s for chapter 10 |
| bringing a kept cluster back | 14 s for chapter 05 | 21 s for chapter 07, after an incident |

An incident starts in 25 s from a snapshot, and its check takes 3 s if you have changed nothing.

## Whole classes

We timed each of these commands once on idle cores. `make bench` does not renew them.

| `halab grade` of | time | processor time |
|---|---|---|
| a solved hand-in of chapters 01 to 07 | 334 s | 300 s, of which halab's own Python takes 84 s |
| two hand-ins of 01 to 05 side by side, one with a slip in 04 | 359 s | 600 s |
| no hand-in, to write the pages of 30 students with 01 to 07 again | 2.2 s | 2.1 s |
| the same for 300 students | 5.4 s | 5.4 s |

By that processor time, two cores grade at most 24 solved hand-ins of chapters 01 to 07 per hour.

A replay of chapters 01 to 04 with a slip in 04 takes 180 s when it runs alone, and its second pass
takes 67 s of that. Most of the pass goes to a new lab (16 s), the cells (25 s) and checks (21 s).

The table shows how grading scales. Each student hands in chapters 01 to 05 with our solutions.
With Dask, two workers on the same machine share the labs, and connect over TLS.

{classes}

- The *CPU limit* is the number of hand-ins per hour if no core were ever idle. We calculate it, and
  the *speed-up*, from the first column.
- *An empty task* is the time to submit a task that does nothing, and to get its result.
- *Lost a member* counts hand-ins in which corosync lost a member more often than intended.
- *Got a wrong verdict* counts hand-ins in which any check did not pass.

One lab already keeps about one core busy, so two cores cannot give a speed-up of much more than 2.
A class with mistakes takes longer, because a chapter that has lost points gets a [second
pass](grading.md#one-mistake-costs-one-exercise), and the next chapter needs a new cluster. We have
not measured a machine with more cores.
"""


def text(result: dict[str, Any]) -> str:
    """The page for a result, as `tests.bench` records it."""
    runs, classes = verdict_table.load(), class_table.load()
    conditions = [result["about"], *(run.about for run in [*runs.values(), *classes])]
    return TEXT.format(
        machines=describe_machines(conditions),
        result=describe_commands(result),
        chapters=verdict_table.markdown(runs),
        classes=class_table.markdown(classes),
    )


def describe_machines(conditions: list[dict[str, Any]]) -> str:
    """Name the hardware of these runs, each kind once. Dates and commits stay in the records."""
    kinds = {"{cores} cores and {memory} GB of memory".format(**about) for about in conditions}
    return ", or with ".join(sorted(kinds))


def describe_commands(result: dict[str, Any]) -> str:
    """Return the table of the commands, with the number of rounds and any failures."""
    rounds = result["about"]["rounds"]
    method = f"Each figure comes from {rounds} {'round' if rounds == 1 else 'rounds'}."
    parts = [method, table.markdown(result["figures"])]
    for name, reasons in result["failures"].items():
        parts.append(f"Failures of the section `{name}`: {len(reasons)}. {RESULT.name} says why.")
    return "\n\n".join(parts)


def rewrite() -> None:
    """Write the page from the recorded results."""
    PAGE.write_text(text(json.loads(RESULT.read_text())))


if __name__ == "__main__":
    rewrite()
