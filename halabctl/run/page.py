"""Write `index.html`, `junit.xml` and each executed chapter as HTML into a run's folder.

    python -m halabctl.run.page FOLDER FAILURE CHAPTER…

Notebooks can change everything in that folder, so this runs in the lab host, with their rights.
"""

import sys
from collections.abc import Callable
from pathlib import Path

lazy from nbconvert import HTMLExporter

from halab.core.files import read_text, write_text
from halab.core.paths import APPLICATION
from halab.core.template import render
from halab.grading.report import SIGNS, Chapter, LabFacts, Report
from halabctl.checker import export
from halabctl.run import outcomes

INDEX, JUNIT = "index.html", "junit.xml"


def make_empty_report() -> Report:
    """Return the report of a run that has not reached its lab."""
    facts: dict[str, object] = {**dict.fromkeys(LabFacts.model_fields, ""), "versions": {}}
    return Report(schema=1, lab=LabFacts.model_validate(facts))


def write_error(folder: Path, names: list[str], failure: str) -> None:
    """Write a page and a failing `junit.xml` that show only `failure`. Raises OSError."""
    report = make_empty_report()
    for name in names or ["run"]:
        report.chapters.append(outcomes.Outcome(Chapter(name=name), failure).as_suite())
    write_text(folder / JUNIT, export.as_junit(report))
    write_text(folder / INDEX, render("run_error.html.j2", failure=failure))


def write(folder: Path, names: list[str], line: Callable[[str], None], failure: str = "") -> None:
    """Write the files about these chapters, and tell `line` where the page is, or why it is not.

    `failure` says how the run has failed, if it has.
    """
    try:
        report = Report.model_validate_json(read_text(folder / "report.json"))
        results = [outcomes.read(folder, report.chapter(name)) for name in names]
        if failure and not any(
            result.failed for result in results
        ):  # it happened between two chapters
            next_chapter = next((result for result in results if not result.ran), results[-1])
            next_chapter.error = failure
        suites = report.model_copy(update={"chapters": [result.as_suite() for result in results]})
        write_text(folder / JUNIT, export.as_junit(suites))
        text = render(
            "run.html.j2",
            outcomes=sorted(results, key=lambda result: not result.failed),
            linked=_write_chapters(folder, results, line),
            total=outcomes.describe_total(report, names),
            run=folder.name,
            lab=report.lab,
            signs=SIGNS,
        )
        write_text(folder / INDEX, text)
    except Exception as error:  # no fault of the page may change the run's exit status
        line(f"could not write {folder / INDEX}: {error}")
    else:
        line(f"results: {folder / INDEX}")


def _write_chapters(
    folder: Path, results: list[outcomes.Outcome], line: Callable[[str], None]
) -> list[str]:
    """Convert the executed notebooks. Returns the names of those that have a page now."""
    template = (APPLICATION / "templates" / "run_chapter.html.j2").read_text()
    exporter = HTMLExporter(raw_template=template)
    written = []
    for result in results:
        name = result.chapter.name
        if not result.notebook:
            continue
        try:
            text, _ = exporter.from_notebook_node(result.notebook, {"metadata": {"name": name}})
            write_text(folder / f"{name}.html", text)
            written.append(name)
        except Exception as error:  # the other pages are still of use
            line(f"could not write {name}.html: {error}")
    return written


if __name__ == "__main__":
    write(Path(sys.argv[1]), sys.argv[3:], print, sys.argv[2])
