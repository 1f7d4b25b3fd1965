"""The folder of an invented run: a chapter that passed, one that failed, and one that never ran."""

from pathlib import Path

import nbformat
from nbformat.v4 import new_code_cell, new_notebook, new_output

from halab.desk import _watch
from halab.drills.history import History, Sample
from halab.experiments.comparison import describe_outage
from halab.grading.report import Chapter, Check, LabFacts, Report

NAMES = ["05-apache", "06-drills", "07-fencing"]
MARKUP = "<img src=x onerror=\"document.title='ran'\">"
LAB = LabFacts(
    name="a", engine="lxc", release="trixie", image_digest="", instance="", start="", versions={}
)


def watched(label: str, *servers: str | None) -> nbformat.NotebookNode:
    """The output of a watch whose client asked once a second. The fault follows the first time."""
    samples = [Sample(sent=k, done=k, node=node) for k, node in enumerate(servers)]
    history = History(samples, marks=[(0.5, label)])
    metadata = _watch._make_output_metadata(label, *_watch._summarize_failover(history))
    return new_output("display_data", {"text/plain": describe_outage(history)}, metadata=metadata)


def fill(folder: Path) -> None:
    good = Check(id="a", title="It runs", verdict="passed", points=2, max_points=2)
    bad = Check(id="b", title="It moves", verdict="failed", max_points=3, message=MARKUP)
    chapters = [Chapter(name=NAMES[0], checks=[good]), Chapter(name=NAMES[1], checks=[good, bad])]
    Report(schema=1, lab=LAB, chapters=chapters).save(folder / "report.json")
    (folder / f"{NAMES[1]}.error").write_text(f"cell 1: CommandFailed: {MARKUP}")
    outputs = [
        watched("power cut", "pacemaker01", None, None, "pacemaker02"),
        watched("restart", "pacemaker01", None, "pacemaker01"),
        watched("no quorum", "pacemaker01", None),
        new_output("stream", text=MARKUP),
        new_output("display_data", {"text/html": "<script>document.title='ran'</script>"}),
    ]
    for name in NAMES:  # the last one is left from an earlier run
        cells = [new_code_cell("1", id="cut", outputs=outputs if name != NAMES[1] else [])]
        notebook = new_notebook(cells=cells, metadata={"papermill": {"duration": 61.2}})
        nbformat.write(notebook, folder / f"{name}.ipynb")
