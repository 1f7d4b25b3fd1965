"""Take chapters in any order, as a person who says yes whenever halab offers another cluster.

    halab exec -- python -m tests.journeys.orders 11 16 12 [--answers SEED] [--look-around]

Every chapter must end with full points. With `--look-around`, the first cells of all chapters run
after each one, with the answer no: each must start or ask. Exit status: 1 after a fault.
"""

import argparse
import sys
from contextlib import ExitStack

from halab.core.timeouts import seconds
from halab.course import chapters, outlines
from tests.journeys import routes
from tests.journeys.__main__ import Walk
from tests.journeys.kernel import DEADLINE, Kernel

#: The only errors that a first cell may end with: after a no, and in a lab without machines.
DECLINED, SECOND_LAB = "Nothing has changed", "open it in a second lab"


def look_around(after):
    """Open every chapter, and return the faults."""
    faults = []
    with ExitStack() as stack:
        kernel = Kernel(stack)
        kernel.answer = ""
        for chapter in chapters.names():
            for step in outlines.read(chapter).first_cells:
                done = kernel.run(step.source, seconds(DEADLINE), step.cell)
            good = not done.failed or (DECLINED if done.asked else SECOND_LAB) in done.text
            what = f"after {after}, {chapter} {'asks' if done.asked else 'does not ask'}"
            print(f"{'ok' if good else 'FAULT':5} {done.seconds:5.1f} s  {what}", flush=True)
            if not good:
                print(done.text)
                faults.append(what)
    return faults


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.journeys.orders")
    parser.add_argument("chapters", nargs="+", type=chapters.resolve_name)
    parser.add_argument("--answers", type=int, help="draw other answers than ours with this seed")
    parser.add_argument("--look-around", action="store_true")
    asked = parser.parse_args()
    route = {} if asked.answers is None else routes.drawn(asked.answers)
    faults = []
    for chapter in asked.chapters:
        with ExitStack() as stack:
            faults += Walk(chapter, route, stack, str(asked.answers), {}).run()
        if asked.look_around:
            faults += look_around(chapter)
    print("\n".join(faults) or "no fault")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
