"""`make bench`: time each chapter, and each exercise's check until its verdict, right and wrong.

    python -m tests.bench.verdicts [CHAPTER…] [--record]

Needs root and a quiet machine. `--record` replaces the figures of these chapters in
`VERDICTS.json`, and writes the page of the book. A chapter that fails keeps its old figures, and
the others go on. The exit status is then 3.
"""

import argparse
import os
import sys

from halab.core.errors import HalabError, UsageError
from halab.core.settings import load
from halab.course import chapters
from halabctl.root_side.images import chapter_packages
from halabctl.root_side.images.root_file_system import Image
from tests.bench import page, verdict_table
from tests.bench.__main__ import end_lab
from tests.bench.measuring import conditions, halab
from tests.bench.verdict_table import Run, Times
from tests.sampling import ON_CONTAINERS

#: Seconds that a chapter may take, and so may the way to its start.
DEADLINE = 3600


def measure(chapter: str) -> Run:
    """Run a chapter in a new lab. Raises HalabError."""
    halab("down", "--yes")
    halab("image", "--chapter", chapter, deadline=DEADLINE)  # so that no cell waits for it
    halab("reset", chapter, deadline=DEADLINE)
    program = (sys.executable, "-m", "tests.bench.waiting", chapter)
    printed = halab("exec", "--root", "--", *program, deadline=DEADLINE)
    about = conditions() | {"load": round(os.getloadavg()[0], 1)}
    return Run(**dict(Times.model_validate_json(printed)), about=about, download=download(chapter))


def download(chapter: str) -> int:
    """The bytes of the packages that were downloaded for a chapter."""
    name = chapter_packages.name_repository(chapters.all_manifests()[chapter])
    return sum(file.stat().st_size for file in (Image(load()).folder / "repo" / name).glob("*.deb"))


def main() -> int:
    """Measure, and print the tables. Return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.bench.verdicts")
    parser.add_argument("chapters", nargs="*", metavar="CHAPTER", help="by default all")
    parser.add_argument("--record", action="store_true", help="write the result and its page")
    chosen = parser.parse_args()
    try:
        names = [chapters.resolve_name(one) for one in chosen.chapters] or ON_CONTAINERS
    except UsageError as error:
        parser.error(error.one_line)
    if os.geteuid():
        sys.exit("bench: you are not root; run this command with sudo")
    runs = {}
    try:
        for name in names:
            print(name, flush=True)
            try:
                runs[name] = measure(name)
            except HalabError as error:
                print(f"  failed: {error.one_line}", flush=True)
                continue
            if chosen.record:  # now, so that an interruption loses one chapter at most
                verdict_table.record(name, runs[name])
                page.rewrite()
    finally:
        end_lab()
    print(verdict_table.markdown(runs))
    return 0 if runs.keys() == set(names) else 3


if __name__ == "__main__":
    sys.exit(main())
