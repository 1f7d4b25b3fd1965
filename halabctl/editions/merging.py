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
WATCH = re.compile(r""" --watch[ =]("[^"]*"|'[^']*'|\S+)""")
#: A line with a magic or a shell command, and what IPython expands in it.
MAGIC = re.compile(r"(?m)^([ \t]*(?:\w+ *= *)?)(?:%%?[a-z]|!(?!=)).*")
EXPANDED = re.compile(r"\{([^{}]+)\}|\$([\w.]+)")
#: Follows an answer in Python, which has no `--watch` to wait for its effect.
WAIT = """
# halab has added this wait, because the next cells need the whole cluster.
halab.until.all_ready(lab)
idle = halab.until.idle(lab.nodes[0])"""


class Stamp(BaseModel):
    """What halab wrote: id -> digest of each cell, and id -> text of each cell with a stub."""

    cells: dict[str, str]
    stubs: dict[str, str]

    @classmethod
    def of(cls, fresh: NotebookNode) -> Stamp:
        """The stamp of a chapter in which nobody has written."""
        cells = {cell.id: text_digest(cell.source) for cell in fresh.cells}
        stubs = {cell.id: cell.source for cell in fresh.cells if STUB.search(cell.source)}
        return cls(cells=cells, stubs=stubs)

    @classmethod
    def on(cls, copy: NotebookNode) -> Stamp | None:
        """The stamp that a copy carries, if any."""
        try:
            return cls.model_validate(copy.metadata.get("halab", {}).get("stamp"))
        except ValidationError, AttributeError:  # a hand-in's metadata can be anything
            return None


def stamped(fresh: NotebookNode) -> NotebookNode:
    """Return a new copy of a chapter with its stamp."""
    made = deepcopy(fresh)
    made.metadata.setdefault("halab", {})["stamp"] = Stamp.of(fresh).model_dump()
    return made


@dataclass
class Merged:
    """The new chapter with the student's work.

    `problems` say why it cannot stand for the old copy. `left` has the ids of the answers that give
    no points and have no place.
    """

    notebook: NotebookNode
    carried: int = 0
    problems: list[str] = field(default_factory=list)
    left: list[str] = field(default_factory=list)


def merge(
    old: NotebookNode, fresh: NotebookNode, solutions: dict[str, str], chapter: str = ""
) -> Merged:
    """Put the work in `old` into `fresh`. `solutions`: id -> text of each exercise, solved."""
    stamp = Stamp.on(old) or Stamp(cells=notebooks.reconstruct_stamp(old, fresh, chapter), stubs={})
    merged = Merged(stamped(fresh))
    _carry_metadata(old, merged.notebook)
    places = {cell.id: cell for cell in merged.notebook.cells}
    added: dict[str | None, list[NotebookNode]] = {}
    anchor = None  # the id of the new cell below which the student's own cells go
    seen = set()
    for number, cell in enumerate(deepcopy(old.cells)):
        name = cell.id
        if name in stamp.cells and name not in seen:
            seen.add(name)
            anchor = name if name in places else anchor
            if _carry(cell, places.get(name), stamp, solutions, merged):
                continue
            cell.metadata = _own_metadata(cell)
        if name in places or name in seen:
            cell["id"] = f"own-{text_digest(f'{number} {cell.source}')}"
        added.setdefault(anchor, []).append(cell)
        merged.carried += 1
    if not seen:
        return Merged(stamped(fresh), problems=["its cells have lost their ids"])
    merged.notebook.cells = added.get(None, [])
    for name, cell in places.items():
        # A cell that the student has deleted comes back only if we have changed it.
        if name in seen or not as_stamped(cell, stamp):
            merged.notebook.cells.append(cell)
        merged.notebook.cells += added.get(name, [])
    notebooks.keep_split_answers(old, merged.notebook)
    _find_lost_names(old, merged, solutions)
    if gone := _used(merged.notebook) & notebooks.list_gone_names(chapter):
        merged.problems.append(f"it uses {_listed(gone)}, which halab no longer has")
    return merged


def _carry_metadata(old: NotebookNode, new: NotebookNode) -> None:
    """Keep what the student or an editor has noted about the whole notebook, such as its author."""
    for key, value in deepcopy(old.metadata).items():
        new.metadata.setdefault(key, value)


def _gives_no_points(cell: NotebookNode) -> bool:
    """True for a prediction, and for an optional exercise."""
    about = cell.metadata.get("halab")
    is_optional = isinstance(about, dict) and bool(about.get("optional"))
    return is_optional or "halab.predict(" in cell.source


def _carry(
    cell: NotebookNode,
    place: NotebookNode | None,
    stamp: Stamp,
    solutions: dict[str, str],
    merged: Merged,
) -> bool:
    """Carry the work in one of our cells to its place. False: add the cell as the student's own."""
    was_exercise = cell.id in stamp.stubs or cell.metadata.get("nbgrader", {}).get("solution")
    exercise = was_exercise or cell.id in solutions
    if place is not None:
        _add_own_metadata(place, cell)
    if place is not None and text_digest(place.source) == text_digest(cell.source):
        pictures = place.get("attachments", {})  # a teacher may have corrected one
        _take(place, cell, place.source)
        if pictures and place.cell_type != "code":
            place.attachments = place.get("attachments", {}) | pictures
    elif as_stamped(cell, stamp):
        pass  # the student has not changed the cell, so our new text stands
    elif place is not None and as_stamped(place, stamp):
        _take(place, cell, cell.source)  # we have not changed this cell
        merged.carried += 1
    elif cell.cell_type != "code" or (
        not exercise and (place is None or place.cell_type != "code")
    ):
        return False  # an edited text, or edited code that has no place any more
    elif not exercise and place is not None:
        _take(place, cell, cell.source)  # a given cell that the student has edited
        merged.carried += 1
    elif place is None and _gives_no_points(cell):
        merged.left.append(cell.id)
    elif place is None or cell.id not in solutions:
        merged.problems.append(f"the exercise in cell {cell.id} is gone")
    elif place.source.startswith("%%host") and not _language(cell.source):
        # Python runs on the lab host, too, so this answer still does its work.
        lacks_wait = WATCH.search(place.source) and WAIT not in cell.source
        _take(place, cell, cell.source + (WAIT if lacks_wait else ""))
        place.metadata.pop("magics_language", None)
        merged.carried += 1
    elif _language(cell.source) != _language(place.source):
        merged.problems.append(f"the exercise in cell {cell.id} needs another kind of answer now")
    else:
        _take(place, cell, _reframed(cell.source, stamp.stubs.get(cell.id, ""), place.source))
        merged.carried += 1
    return True


def as_stamped(cell: NotebookNode, stamp: Stamp) -> bool:
    """True if the cell has the text that halab wrote into the old copy."""
    return stamp.cells.get(cell.id) == text_digest(cell.source)


def _own_metadata(cell: NotebookNode) -> NotebookNode:
    """What the student has set on one of our cells: own tags, folded output, and the like."""
    own = NotebookNode(
        {key: value for key, value in cell.metadata.items() if key not in OUR_METADATA}
    )
    if tags := [tag for tag in own.pop("tags", []) if not OUR_TAGS.match(tag)]:
        own.tags = tags
    return own


def _add_own_metadata(place: NotebookNode, cell: NotebookNode) -> None:
    ours = place.metadata.get("tags", [])
    place.metadata.update(_own_metadata(cell))
    if ours:
        place.metadata.tags = list(dict.fromkeys([*ours, *place.metadata.tags]))
    if "hide-input" in ours:
        place.metadata.setdefault("jupyter", {})["source_hidden"] = True


def _take(place: NotebookNode, cell: NotebookNode, source: str) -> None:
    """Give a new cell this text, and the type, the outputs and the pictures of the old one."""
    place.source, place.cell_type = source, cell.cell_type
    for key in ("outputs", "execution_count", "attachments"):
        place.pop(key, None)
        if key in cell:
            place[key] = cell[key]


def _reframed(answered: str, before: str, now: str) -> str:
    """Put an answer between the lines that surround its stub now, if it is clear where it ends."""
    if " --file" in now.partition("\n")[0] and " --file" not in answered.partition("\n")[0]:
        return answered  # its commands must not become the text of that file
    old, new = STUB.split(before), STUB.split(now)
    if len(old) == len(new) == 2 and answered.startswith(old[0]):
        rest = answered.removeprefix(old[0])
        if rest.endswith(old[1]):
            return new[0] + rest.removesuffix(old[1]) + new[1]
    if not _language(answered):
        return answered
    own, was, wanted = (text.partition("\n")[0] for text in (answered, before, now))
    return _first_line(own, was, wanted) + answered.removeprefix(own)


def _first_line(own: str, was: str, wanted: str) -> str:
    """The line with an answer's magic. A student's own choice stays, unless it needs a variable."""
    if was == wanted:
        return own
    if own.split() == was.split() or "{" in own:
        return wanted
    watch = WATCH.search(wanted)
    if watch and "--watch" not in own:  # the cell that used to wait is gone
        return own.replace(" --exercise", f"{watch[0]} --exercise")
    return own


def _language(source: str) -> str:
    """`shell` for a cell with a magic, such as `%%node`; empty for Python."""
    return "shell" if source.startswith("%%") else ""


def _find_lost_names(old: NotebookNode, merged: Merged, solutions: dict[str, str]) -> None:
    """Keep the old imports that the student's cells need. Report other names that are gone."""
    code = [cell for cell in merged.notebook.cells if cell.cell_type == "code"]
    solved = [
        solutions.get(cell.id, "") if MISSING in cell.source else cell.source for cell in code
    ]
    undefined = _undefined(solved)
    before = [cell.source for cell in old.cells if cell.cell_type == "code"]
    imports = _imports(before)
    for cell in code:
        for name in sorted(undefined & _undefined([cell.source]) & imports.keys()):
            if not _language(cell.source):  # a magic must stay in the first line
                cell.source = f"{imports[name]}\n{cell.source}"
                undefined.remove(name)
    # Names that the old copy lacked, too, are mistakes or open exercises.
    lost = undefined - _undefined(before)
    newly_too_early = _too_early(solved) - _too_early(before)
    lost &= notebooks.define_nodes(merged.notebook, lost | newly_too_early)
    if lost:
        merged.problems.append(f"the new chapter would lack {_listed(lost)}")


def _listed(names: set[str]) -> str:
    return ", ".join(f"`{name}`" for name in sorted(names))


def _used(notebook: NotebookNode) -> set[str]:
    """The labels after `--watch`, and the dotted names that the code imports or uses."""
    sources = [cell.source for cell in notebook.cells if cell.cell_type == "code"]
    lines = [source.partition("\n")[0] for source in sources if _language(source)]
    labels = [label.strip("\"'") for label in WATCH.findall("\n".join(lines))]
    found = {f"--watch {label}" for label in labels}
    for node in _nodes(sources):
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                path = f"{getattr(node, 'module', '')}.{alias.name}".strip(".")
                # `a.b.c` counts as `a`, `a.b` and `a.b.c`.
                found.update(accumulate(path.split("."), "{}.{}".format))
        elif isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            found.add(f"{node.value.id}.{node.attr}")
    return found


def _imports(sources: list[str]) -> dict[str, str]:
    """Name -> the line that imports it, for the names that these cells define in no other way."""
    lines: dict[str, set[str]] = {}
    for node in _nodes(sources):
        for name, line in _defined(node):
            lines.setdefault(name, set()).add(line)
    return {name: min(found) for name, found in lines.items() if len(found) == 1 and all(found)}


def _undefined(sources: Iterable[str]) -> set[str]:
    """The names that these cells use, and that none of them defines."""
    used, defined = set[str](), set(dir(builtins))
    for source in filter(_is_short, sources):
        own_used, own_defined = _find_names(source)
        used |= own_used
        defined |= own_defined
    return used - defined


def _too_early(sources: list[str]) -> set[str]:
    """The names that a cell uses before any cell has defined them."""
    found, defined = set[str](), set[str]()
    for source in filter(_is_short, sources):
        found |= _undefined([source]) - defined
        defined |= _find_names(source)[1]
    return found


@lru_cache(maxsize=512)  # a merge asks five times, and all copies share the given cells
def _find_names(source: str) -> tuple[frozenset[str], frozenset[str]]:
    """The names that a cell uses, and those that it defines."""
    used, defined = set[str](), set[str]()
    for node in _nodes([source]):
        if isinstance(node, ast.Name):
            used.add(node.id)
        defined.update(name for name, _ in _defined(node))
    return frozenset(used), frozenset(defined)


def _is_short(source: str) -> bool:
    """False for a pasted log, whose syntax tree could fill the memory."""
    return len(source) <= 100_000


def _nodes(sources: Iterable[str]) -> Iterator[ast.AST]:
    """The syntax nodes of the cells that are Python, and of what IPython expands in a magic."""
    for source in filter(_is_short, sources):
        if _language(source) and not source.startswith(("%%time", "%%capture")):
            source = source.partition("\n")[0]
            if WATCH.search(source):
                source += "\nprobe = outages = None"  # as a watch does
        parts = [MAGIC.sub(r"\1None", source)]
        for line in MAGIC.finditer(source):
            parts += map("".join, EXPANDED.findall(line[0]))
        for part in parts:
            with suppress(SyntaxError, ValueError, RecursionError, MemoryError):
                yield from ast.walk(ast.parse(part))


def _defined(node: ast.AST) -> Iterator[tuple[str, str]]:
    """Each name that a node defines, with the line that imports it; empty if it is no import."""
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
