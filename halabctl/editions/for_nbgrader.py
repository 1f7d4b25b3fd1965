"""Give a chapter the metadata that nbgrader demands, where its author has not."""

import re

from nbformat import NotebookNode

from halab.course import solution_markers
from halabctl.editions import picture_files

DEFAULT_METADATA = {
    "schema_version": 3,
    "grade": False,
    "solution": False,
    "locked": False,
    "task": False,
}


def add_metadata(notebook: NotebookNode, points: float) -> None:
    """Mark each cell with a solution, and let the last one be worth the chapter's points."""
    code = [cell for cell in notebook.cells if cell.cell_type == "code" and cell.source.strip()]
    used_grade_ids = set()
    for cell in notebook.cells:
        picture_files.drop_attachments(cell)
        nbgrader = dict(cell.metadata.get("nbgrader", {}))
        if solution_markers.match_parts("SOLUTION").search(cell.source):
            nbgrader |= {"solution": True, "locked": False}
            if cell.cell_type == "markdown":
                nbgrader |= {"grade": True, "points": nbgrader.get("points", 0)}
        elif code and cell is code[-1] and "halab.points(" in cell.source:
            nbgrader |= {"grade": True, "locked": True, "points": points}
        # nbgrader refuses these parts in any other cell.
        for kind, role in (("HIDDEN TESTS", "grade"), ("MARK SCHEME", "task")):
            if not nbgrader.get(role):
                cell.source = solution_markers.match_parts(kind).sub("", cell.source)
        if cell.cell_type == "markdown":  # nbgrader would take a quoted marker as a real one
            quoted = rf"(BEGIN|END) (?=(?:{'|'.join(solution_markers.KINDS)}).*`)"
            cell.source = re.sub(quoted, "\\1\u00a0", cell.source)
        if nbgrader:
            if not nbgrader.get("grade_id") or nbgrader["grade_id"] in used_grade_ids:
                nbgrader["grade_id"] = cell.id
            used_grade_ids.add(nbgrader["grade_id"])
            cell.metadata["nbgrader"] = DEFAULT_METADATA | nbgrader
