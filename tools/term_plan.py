"""Write the table of docs/term.md from the chapters' records: python -m tools.term_plan"""

import re

import nbformat

from halab.core import manifests
from halab.core.paths import NOTEBOOKS, ROOT
from halab.course import chapters

PAGE = ROOT / "docs" / "term.md"
TABLE = re.compile(r"(?m)^\| chapter \| hours .*\n(?:\|.*\n)*")


def table() -> str:
    """A row for each chapter, and the sums of those that are required and of all."""
    records = list(manifests.read(NOTEBOOKS).values())
    lines = [
        "| chapter | hours | points | starts from | needs, besides the lab |",
        "|---|---|---|---|---|",
    ]
    for record in records:
        title = chapters.read_overview(
            record.name, nbformat.read(record.notebook, as_version=4)
        ).title
        needs = [f"`{key} = {str(value).lower()}`" for key, value in record.settings.items()]
        if record.optional and record.packages:
            needs.append(f"a download of {', '.join(record.packages)}")
        cells = [f"[{title}](../notebooks/{record.name}.ipynb)", f"{record.hours:g}"]
        cells += [
            f"{chapters.read_stated_points(record.name):g}",
            (record.after or "–")[:2],
            "; ".join(needs),
        ]
        lines.append(f"| {' | '.join(cells)} |")
    for some in ([record for record in records if not record.optional], records):
        hours = sum(record.hours for record in some)
        points = sum(chapters.read_stated_points(record.name) for record in some)
        lines.append(f"| **01 to {some[-1].name[:2]}** | **{hours:g}** | **{points:g}** | | |")
    return "\n".join([*lines, ""])


if __name__ == "__main__":
    PAGE.write_text(TABLE.sub(table(), PAGE.read_text()))
