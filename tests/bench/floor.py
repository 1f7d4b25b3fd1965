"""The floor of chapters 01 to 05: their own commands and waits, without a notebook.

The section `chain` runs this program inside the host of an empty lab. It sends each shell cell as
one script, and runs the watches and the Python cells without their drawings. The
checks of each chapter must pass, but their time does not count. Prints seconds as JSON.
"""

import json
import re
import sys
from contextlib import ExitStack, redirect_stdout
from dataclasses import replace
from functools import partial
from typing import Any
from unittest.mock import patch

import nbformat
from IPython.core.magic_arguments import parse_argstring

from halab.core.command import Result, quote
from halab.core.errors import LabError
from halab.course import _clusters, chapters
from halab.desk import _watch, magics
from halab.lab.lab import current
from tests.bench.chain import FIVE, is_check
from tests.bench.grading import graded
from tests.bench.measuring import timed

#: Lines that only serve a notebook.
NOTEBOOK_ONLY = re.compile(r"^(%load_ext |halab\.figures\.).*", re.M)


def cells(chapter: str) -> list[str]:
    """Return the code of a chapter's cells, without its check and its drawings."""
    return [
        NOTEBOOK_ONLY.sub("", cell.source)
        for cell in nbformat.read(chapters.path(chapter), as_version=4).cells
        if cell.cell_type == "code" and not is_check(cell) and "matplotlib" not in cell.source
    ]


def run(sources: list[str]) -> None:
    """Run the cells of one chapter in order."""
    names: dict[str, Any] = {}
    for source in sources:
        if source.startswith("%%"):
            send(source, names)
        else:
            exec(source, names)
    names["lab"].close()


def send(source: str, names: dict[str, Any]) -> None:
    """Send a shell cell to the place that its first line names.

    `names` are the chapter's variables. Raises LabError for an unexpected exit status.
    """
    head, _, body = source.partition("\n")
    head = re.sub(r"\{(.+?)\}", lambda found: str(eval(found[1], names)), head)
    kind, _, line = head.removeprefix("%%").partition(" ")
    args = vars(parse_argstring(getattr(magics.LabMagics, kind), line))
    if args.get("file"):
        body = quote("printf %%s %s > %s", f"{body}\n", args["file"])
    lab = names["lab"]
    script = quote("bash -c %s < /dev/null 2>&1", magics._text(lab, body))

    def on(shell: Any, **options: bool) -> Result:
        return shell.run(script, timeout=magics.DEADLINE, **options)

    with ExitStack() as stack:
        watch, show = None, _watch._show
        if args.get("watch"):  # the magic's own preparations and waits, without its timeline
            stack.enter_context(
                patch.object(
                    _watch,
                    "_show",
                    lambda seen, it, label: show(seen, replace(it, draws=False), label),
                )
            )
            watch = stack.enter_context(_watch.watched(lab, args["watch"].strip("\"'"), names))
        if kind == "host":
            results = [on(lab.host)]
        elif kind == "console":
            results = [on(stack.enter_context(lab.node(args["node"]).console()))]
        elif kind == "node":
            results = [on(lab.node(args["node"]), login=True)]
        else:
            nodes = tuple(map(lab.node, args["node"])) or lab.nodes
            results = list(lab.each(partial(on, login=True), nodes).values())
        for one in results:
            if one.ok == args["fails"]:
                said = one.stdout[-100:]
                raise LabError(f"exit status {one.status} from {source[:80]!r}: {said}")
        if watch:
            watch.output = "".join(one.stdout for one in results)


def main() -> None:
    """Run the chapters, and print their times."""
    if not current().host.inside:
        sys.exit("floor: this is not a lab host; run python -m tests.bench chain")
    spent = {}
    with _clusters.one_command(), redirect_stdout(sys.stderr):
        for chapter in FIVE:
            spent[f"floor {chapter[:2]}"] = timed(partial(run, cells(chapter)))
            graded(chapter, 0)
    print(json.dumps(spent | {"floor all": sum(spent.values())}))


if __name__ == "__main__":
    main()
