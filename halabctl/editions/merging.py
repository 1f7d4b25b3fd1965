"""Merge a student's copy of a chapter with the chapter as it is now.

`halab lab` and `halab grade` both use this merge. Cells are matched by their ids. A copy's stamp
says what halab wrote into each cell, so a change of ours differs from one of the student. Answers,
added cells and edited cells are the student's; all other cells give way to today's.
"""

import ast
import builtins
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import accumulate

from nbformat import NotebookNode
from pydantic import BaseModel, ValidationError

from halab.course.chapters import MISSING
from halab.course.notebook_file import text_digest
from halabctl.migrations import notebooks

#: The stub of an unanswered exercise: a comment, and the line that the student replaces.
STUB = re.compile(rf"(?m)^[ \t]*#.*\n[ \t]*{MISSING}$")
#: The metadata and the tags that say how a cell runs and is graded. All others are the student's.
OUR_METADATA = ("halab", "nbgrader", "deletable", "editable", "magics_language")
OUR_TAGS = re.compile(
    r"(parameters|waits|raises-exception|changes-cluster|needs-previous|starts-over)$|nbval-"
    r"|for-students$"
)
#: The option `--watch` with its label.
WATCH_OPTION = re.compile(r""" --watch[ =]("[^"]*"|'[^']*'|\S+)""")
#: A line with a magic or a shell command, and what IPython expands in it.
MAGIC_LINE = re.compile(r"(?m)^([ \t]*(?:\w+ *= *)?)(?:%%?[a-z]|!(?!=)).*")
EXPANDED = re.compile(r"\{([^{}]+)\}|\$([\w.]+)")
#: Follows an answer in Python, which has no `--watch` to wait for its effect.
WAIT_CODE = """
# halab has added this wait, because the next cells need the whole cluster.
halab.until.all_ready(lab)
idle = halab.until.idle(lab.nodes[0])"""


class Stamp(BaseModel):
    """What halab wrote into a student's copy, kept in its metadata to recognize later edits.

    `cells` maps each cell's id to the digest of its text, and `stubs` maps the id of each
    unanswered exercise to its text.
    """

    cells: dict[str, str]
    stubs: dict[str, str]

    @classmethod
    def compute(cls, fresh: NotebookNode) -> Stamp:
        """Return the stamp for a chapter in which nobody has written."""
        cells = {cell.id: text_digest(cell.source) for cell in fresh.cells}
        stubs = {cell.id: cell.source for cell in fresh.cells if STUB.search(cell.source)}
        return cls(cells=cells, stubs=stubs)

    @classmethod
    def read_from(cls, copy: NotebookNode) -> Stamp | None:
        """Return the stamp that a copy carries, or None."""
        try:
            return cls.model_validate(copy.metadata.get("halab", {}).get("stamp"))
        except ValidationError, AttributeError:  # a hand-in's metadata can be anything
            return None


def add_stamp(fresh: NotebookNode) -> NotebookNode:
    """Return a new copy of a chapter with its stamp."""
    copy = deepcopy(fresh)
    copy.metadata.setdefault("halab", {})["stamp"] = Stamp.compute(fresh).model_dump()
    return copy


@dataclass
class Merged:
    """The new chapter with the student's work.

    `carried` counts the cells with work that it has taken over. `problems` say why it cannot
    replace the old copy. `left` has the ids of the answers that were dropped, because they give no
    points and have no place.
    """

    notebook: NotebookNode
    carried: int = 0
    problems: list[str] = field(default_factory=list)
    left: list[str] = field(default_factory=list)


def merge(
    old: NotebookNode, fresh: NotebookNode, solutions: dict[str, str], chapter: str = ""
) -> Merged:
    """Put the student's work from the `old` copy into the `fresh` chapter.

    `solutions` maps the id of each exercise's cell to its text with our solution.
    """
    stamp = Stamp.read_from(old) or Stamp(
        cells=notebooks.reconstruct_stamp(old, fresh, chapter), stubs={}
    )
    merged = Merged(add_stamp(fresh))
    _carry_metadata(old, merged.notebook)
    new_cells = {cell.id: cell for cell in merged.notebook.cells}
    added: dict[str | None, list[NotebookNode]] = {}
    anchor = None  # the id of the new cell below which the student's own cells go
    seen_ids = set()
    for index, cell in enumerate(deepcopy(old.cells)):
        cell_id = cell.id
        if cell_id in stamp.cells and cell_id not in seen_ids:
            seen_ids.add(cell_id)
            anchor = cell_id if cell_id in new_cells else anchor
            if _carry_over(cell, new_cells.get(cell_id), stamp, solutions, merged):
                continue
            cell.metadata = _extract_student_metadata(cell)
        if cell_id in new_cells or cell_id in seen_ids:
            cell["id"] = f"own-{text_digest(f'{index} {cell.source}')}"
        added.setdefault(anchor, []).append(cell)
        merged.carried += 1
    if not seen_ids:
        return Merged(add_stamp(fresh), problems=["its cells have lost their ids"])
    merged.notebook.cells = added.get(None, [])
    for cell_id, cell in new_cells.items():
        # A cell that the student has deleted comes back only if we have changed it.
        if cell_id in seen_ids or not is_unchanged(cell, stamp):
            merged.notebook.cells.append(cell)
        merged.notebook.cells += added.get(cell_id, [])
    notebooks.keep_split_answers(old, merged.notebook)
    _repair_lost_names(old, merged, solutions)
    if gone := _collect_used_names(merged.notebook) & notebooks.list_gone_names(chapter):
        merged.problems.append(f"it uses {_format_names(gone)}, which halab no longer has")
    return merged


def _carry_metadata(old: NotebookNode, new: NotebookNode) -> None:
    """Keep what the student or an editor has noted about the whole notebook, such as its author."""
    for key, value in deepcopy(old.metadata).items():
        new.metadata.setdefault(key, value)


def _gives_no_points(cell: NotebookNode) -> bool:
    """Tell whether a cell is a prediction or an optional exercise."""
    description = cell.metadata.get("halab")
    is_optional = isinstance(description, dict) and bool(description.get("optional"))
    return is_optional or "halab.predict(" in cell.source


def _carry_over(
    cell: NotebookNode,
    new_cell: NotebookNode | None,
    stamp: Stamp,
    solutions: dict[str, str],
    merged: Merged,
) -> bool:
    """Carry the student's work in one of halab's cells over to `new_cell`, which has the same id.

    `new_cell` is None if the new chapter lacks that cell. Returns False if the old cell must be
    added as one of the student's own instead.
    """
    was_exercise = cell.id in stamp.stubs or cell.metadata.get("nbgrader", {}).get("solution")
    is_exercise_cell = was_exercise or cell.id in solutions
    if new_cell is not None:
        _copy_student_metadata(new_cell, cell)
    if new_cell is not None and text_digest(new_cell.source) == text_digest(cell.source):
        pictures = new_cell.get("attachments", {})  # a teacher may have corrected one
        _fill_cell(new_cell, cell, new_cell.source)
        if pictures and new_cell.cell_type != "code":
            new_cell.attachments = new_cell.get("attachments", {}) | pictures
    elif is_unchanged(cell, stamp):
        pass  # the student has not changed the cell, so our new text stands
    elif new_cell is not None and is_unchanged(new_cell, stamp):
        _fill_cell(new_cell, cell, cell.source)  # we have not changed this cell
        merged.carried += 1
    elif cell.cell_type != "code" or (
        not is_exercise_cell and (new_cell is None or new_cell.cell_type != "code")
    ):
        return False  # an edited text, or edited code that has no place any more
    elif not is_exercise_cell and new_cell is not None:
        _fill_cell(new_cell, cell, cell.source)  # a given cell that the student has edited
        merged.carried += 1
    elif new_cell is None and _gives_no_points(cell):
        merged.left.append(cell.id)
    elif new_cell is None or cell.id not in solutions:
        merged.problems.append(f"the exercise in cell {cell.id} is gone")
    elif new_cell.source.startswith("%%host") and not _detect_language(cell.source):
        # Python runs on the lab host, too, so this answer still does its work.
        lacks_wait = WATCH_OPTION.search(new_cell.source) and WAIT_CODE not in cell.source
        _fill_cell(new_cell, cell, cell.source + (WAIT_CODE if lacks_wait else ""))
        new_cell.metadata.pop("magics_language", None)
        merged.carried += 1
    elif _detect_language(cell.source) != _detect_language(new_cell.source):
        merged.problems.append(f"the exercise in cell {cell.id} needs another kind of answer now")
    else:
        _fill_cell(
            new_cell,
            cell,
            _reframe_answer(cell.source, stamp.stubs.get(cell.id, ""), new_cell.source),
        )
        merged.carried += 1
    return True


def is_unchanged(cell: NotebookNode, stamp: Stamp) -> bool:
    """Tell whether the cell has the text that halab wrote into the old copy."""
    return stamp.cells.get(cell.id) == text_digest(cell.source)


def _extract_student_metadata(cell: NotebookNode) -> NotebookNode:
    """Return what the student has set on one of halab's cells, such as tags or a folded output."""
    metadata = NotebookNode(
        {key: value for key, value in cell.metadata.items() if key not in OUR_METADATA}
    )
    if tags := [tag for tag in metadata.pop("tags", []) if not OUR_TAGS.match(tag)]:
        metadata.tags = tags
    return metadata


def _copy_student_metadata(new_cell: NotebookNode, cell: NotebookNode) -> None:
    """Add the student's metadata from an old cell to the new one, which keeps its own tags."""
    our_tags = new_cell.metadata.get("tags", [])
    new_cell.metadata.update(_extract_student_metadata(cell))
    if our_tags:
        new_cell.metadata.tags = list(dict.fromkeys([*our_tags, *new_cell.metadata.tags]))
    if "hide-input" in our_tags:
        new_cell.metadata.setdefault("jupyter", {})["source_hidden"] = True


def _fill_cell(new_cell: NotebookNode, cell: NotebookNode, source: str) -> None:
    """Give a new cell this text, and the type, the outputs and the pictures of the old one."""
    new_cell.source, new_cell.cell_type = source, cell.cell_type
    for key in ("outputs", "execution_count", "attachments"):
        new_cell.pop(key, None)
        if key in cell:
            new_cell[key] = cell[key]


def _reframe_answer(answered: str, old_stub: str, new_stub: str) -> str:
    """Replace the given lines around an answer by those that the exercise has now.

    `old_stub` and `new_stub` are the unanswered cell in both releases. If it is not clear where the
    answer ends, only the line with the magic is updated.
    """
    if " --file" in new_stub.partition("\n")[0] and " --file" not in answered.partition("\n")[0]:
        return answered  # its commands must not become the text of that file
    old_frame, new_frame = STUB.split(old_stub), STUB.split(new_stub)
    if len(old_frame) == len(new_frame) == 2 and answered.startswith(old_frame[0]):
        rest = answered.removeprefix(old_frame[0])
        if rest.endswith(old_frame[1]):
            return new_frame[0] + rest.removesuffix(old_frame[1]) + new_frame[1]
    if not _detect_language(answered):
        return answered
    answer_line, old_line, new_line = (
        text.partition("\n")[0] for text in (answered, old_stub, new_stub)
    )
    return _merge_magic_line(answer_line, old_line, new_line) + answered.removeprefix(answer_line)


def _merge_magic_line(answer_line: str, old_line: str, new_line: str) -> str:
    """Return an answer's first line. A student's own version stays, unless it has a variable."""
    if old_line == new_line:
        return answer_line
    if answer_line.split() == old_line.split() or "{" in answer_line:
        return new_line
    watch = WATCH_OPTION.search(new_line)
    if watch and "--watch" not in answer_line:  # the cell that used to wait is gone
        return answer_line.replace(" --exercise", f"{watch[0]} --exercise")
    return answer_line


def _detect_language(source: str) -> str:
    """Return `shell` for a cell with a magic, such as `%%node`, and "" for Python."""
    return "shell" if source.startswith("%%") else ""


def _repair_lost_names(old: NotebookNode, merged: Merged, solutions: dict[str, str]) -> None:
    """Add the old imports that the student's cells need, and report other names that are gone."""
    code = [cell for cell in merged.notebook.cells if cell.cell_type == "code"]
    solved_sources = [
        solutions.get(cell.id, "") if MISSING in cell.source else cell.source for cell in code
    ]
    undefined = find_undefined_names(solved_sources)
    old_sources = [cell.source for cell in old.cells if cell.cell_type == "code"]
    imports = _collect_imports(old_sources)
    for cell in code:
        for name in sorted(undefined & find_undefined_names([cell.source]) & imports.keys()):
            if not _detect_language(cell.source):  # a magic must stay in the first line
                cell.source = f"{imports[name]}\n{cell.source}"
                undefined.remove(name)
    # Names that the old copy lacked, too, are mistakes or open exercises.
    lost = undefined - find_undefined_names(old_sources)
    newly_too_early = _find_names_used_too_early(solved_sources) - _find_names_used_too_early(
        old_sources
    )
    lost &= notebooks.define_nodes(merged.notebook, lost | newly_too_early)
    if lost:
        merged.problems.append(f"the new chapter would lack {_format_names(lost)}")


def _format_names(names: set[str]) -> str:
    return ", ".join(f"`{name}`" for name in sorted(names))


def _collect_used_names(notebook: NotebookNode) -> set[str]:
    """Return the labels after `--watch`, and the dotted names that the code imports or uses."""
    sources = [cell.source for cell in notebook.cells if cell.cell_type == "code"]
    lines = [source.partition("\n")[0] for source in sources if _detect_language(source)]
    labels = [label.strip("\"'") for label in WATCH_OPTION.findall("\n".join(lines))]
    names = {f"--watch {label}" for label in labels}
    for node in _walk_syntax(sources):
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                path = f"{getattr(node, 'module', '')}.{alias.name}".strip(".")
                # `a.b.c` counts as `a`, `a.b` and `a.b.c`.
                names.update(accumulate(path.split("."), "{}.{}".format))
        elif isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            names.add(f"{node.value.id}.{node.attr}")
    return names


def _collect_imports(sources: list[str]) -> dict[str, str]:
    """Map each name that these cells define only by one import to the line of that import."""
    lines: dict[str, set[str]] = {}
    for node in _walk_syntax(sources):
        for name, line in _find_definitions(node):
            lines.setdefault(name, set()).add(line)
    return {
        name: min(definitions)
        for name, definitions in lines.items()
        if len(definitions) == 1 and all(definitions)
    }


def find_undefined_names(sources: Iterable[str]) -> set[str]:
    """Return the names that these cells use, and that none of them defines."""
    used, defined = set[str](), set(dir(builtins))
    for source in filter(_is_short, sources):
        cell_used, cell_defined = _find_names(source)
        used |= cell_used
        defined |= cell_defined
    return used - defined


def _find_names_used_too_early(sources: list[str]) -> set[str]:
    """Return the names that a cell uses before any cell has defined them."""
    names, defined = set[str](), set[str]()
    for source in filter(_is_short, sources):
        names |= find_undefined_names([source]) - defined
        defined |= _find_names(source)[1]
    return names


@lru_cache(maxsize=512)  # a merge asks five times, and all copies share the given cells
def _find_names(source: str) -> tuple[frozenset[str], frozenset[str]]:
    """Return the names that a cell uses, and those that it defines."""
    used, defined = set[str](), set[str]()
    for node in _walk_syntax([source]):
        if isinstance(node, ast.Name):
            used.add(node.id)
        defined.update(name for name, _ in _find_definitions(node))
    return frozenset(used), frozenset(defined)


def _is_short(source: str) -> bool:
    """Tell whether a cell is safe to parse. A pasted log's syntax tree could fill the memory."""
    return len(source) <= 100_000


def _walk_syntax(sources: Iterable[str]) -> Iterator[ast.AST]:
    """Yield the syntax nodes of the Python in these cells, also of what a magic expands."""
    for source in filter(_is_short, sources):
        if _detect_language(source) and not source.startswith(("%%time", "%%capture")):
            source = source.partition("\n")[0]
            if WATCH_OPTION.search(source):
                source += "\nprobe = outages = None"  # as a watch does
        parts = [MAGIC_LINE.sub(r"\1None", source)]
        for line in MAGIC_LINE.finditer(source):
            parts += map("".join, EXPANDED.findall(line[0]))
        for part in parts:
            with suppress(SyntaxError, ValueError, RecursionError, MemoryError):
                yield from ast.walk(ast.parse(part))


def _find_definitions(node: ast.AST) -> Iterator[tuple[str, str]]:
    """Yield (name, import line) for each name that a node defines; the line is "" for no import."""
    if isinstance(node, ast.Import | ast.ImportFrom):
        for alias in node.names:
            single = deepcopy(node)
            single.names = [alias]
            yield (alias.asname or alias.name).partition(".")[0], ast.unparse(single)
    elif isinstance(node, ast.Name) and not isinstance(node.ctx, ast.Load):
        yield node.id, ""
    elif isinstance(node, ast.arg):
        yield node.arg, ""
    elif not isinstance(node, ast.alias) and (name := getattr(node, "name", None)):
        yield name, ""  # def, class, except
