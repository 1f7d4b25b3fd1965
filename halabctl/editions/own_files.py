"""Collect what a student needs to run a teacher's chapter: its manifest, checks and code.

A teacher's folder may hold anything, so we take only the files that the chapter's code names, and
refuse those with a solution.
"""

import ast
import os
import re
from importlib.util import decode_source
from pathlib import Path

from nbformat import NotebookNode

from halab.core.errors import UsageError
from halab.core.manifests import Manifest
from halab.core.unicode_files import decode_unicode
from halab.course import solution_markers
from halabctl.checker import runner

#: Their folder in an edition. It is hidden, so nobody opens or hands in the notebooks there.
FOLDER = ".course"
README = f"""
## Your teacher's own chapters

halab needs the checks and the code of {{names}}, which are in the hidden folder `{FOLDER}`.
Before you first open this workbook, run these commands in the course's repository, with the path of
this folder in place of FOLDER. If a lab is running, run `.venv/bin/halab stop` first.

```sh
cp -rT FOLDER/{FOLDER} own-chapters
{{steps}}
sed -i -e "1i course = '$PWD/own-chapters'" -e '/^course *=/d' halab.toml
chmod -R go-w own-chapters halab.toml
```

Only your teacher has the solutions of these chapters. So `halab.solution` shows none, and
`halab reset` cannot do one of them for you. If one starts an incident of your teacher's, ask for
its file, and put it into `own-chapters/incidents`.
"""
#: nbgrader leaves notebooks in a subfolder out of a release, so they travel under another name.
RENAME_COMMAND = 'for file in own-chapters/*.ipynb.txt; do mv "$file" "${file%.txt}"; done\n'
#: otter's mark of a solution in Markdown.
TEXT_MARK = re.compile(r"^\W*\*\*SOLUTION:?\*\*")


def collect(manifest: Manifest, released: NotebookNode) -> dict[str, bytes]:
    """Return path in the teacher's folder -> content. Raises UsageError for a solution in one."""
    cell_code = "\n".join(cell.source for cell in released.cells if cell.cell_type == "code")
    paths_to_read = [
        manifest.notebook.with_suffix(".toml"),
        runner.find_module(manifest.name),
        manifest.code,
    ]
    chapter_files = set(paths_to_read)  # these have the chapter's name, whatever that is
    for module in re.findall(r"(?m)^\s*(?:from|import) (\w+)", cell_code):
        paths_to_read.append(manifest.folder / f"{module}.py")
    contents: dict[str, bytes] = {}
    while paths_to_read:
        path = paths_to_read.pop()
        name = os.path.relpath(path, manifest.folder)
        if name in contents or name.startswith(".") or not os.path.isfile(path):
            continue
        if path not in chapter_files and solution_markers.names_solution(name):
            raise UsageError(
                f"students would get {path}, because your chapter names it",
                fix="keep solutions in the notebook, or rename this file if they may see it",
            )
        content = path.read_bytes()
        if path.suffix == ".py":
            try:
                if path.name.startswith("chapter_"):
                    content = strip_solutions(content, find_names_used_from(path, cell_code))
                paths_to_read += list_named_files(ast.parse(content), manifest.folder)
            except (SyntaxError, ValueError) as error:
                raise UsageError(
                    f"{path} cannot go into an edition: {error}", fix="correct it"
                ) from None
        refuse_markers(path, content)
        contents[name] = content
    return contents


def find_marked_lines(content: bytes) -> dict[int, str]:
    """Return number -> text of the lines that mark a solution, or stand between two markers."""
    text = decode_unicode(content, errors="replace")
    forms = (solution_markers.INLINE_MARKER, solution_markers.LINE_MARK, TEXT_MARK)
    lines, is_in_solution = {}, False
    for number, line in enumerate(re.split(r"\r\n?|\n", text), 1):
        marker = solution_markers.parse_marker(line)
        if is_in_solution or marker or any(form.search(line) for form in forms):
            lines[number] = line
        if marker:
            is_in_solution = marker[0] == "BEGIN"
    return lines


def refuse_markers(path: Path, content: bytes) -> None:
    """Raise UsageError if what students get of a file has a marked solution."""
    original = path.read_bytes()
    lines = find_marked_lines(original)
    if content != original:  # it has lost `solutions`, and with that its comments
        kept = {ast.dump(statement) for statement in ast.parse(content).body}
        kept_line_numbers: set[int] = set()
        for statement in ast.parse(original).body:
            if ast.dump(statement) in kept:
                kept_line_numbers.update(range(statement.lineno, (statement.end_lineno or 0) + 1))
        lines = {number: line for number, line in lines.items() if number in kept_line_numbers}
    if lines:
        number, line = next(iter(lines.items()))
        raise UsageError(
            f"students need {path}, but line {number} is marked as a solution: {line.strip()[:60]}",
            fix="keep solutions in the notebook, or in the function `solutions`",
        )


def list_named_files(code: ast.AST, folder: Path) -> list[Path]:
    """Return the files that a module may import or open; most of them do not exist."""
    modules, texts = [], []
    for node in ast.walk(code):
        match node:
            case ast.alias(name=name) | ast.ImportFrom(module=str(name)):
                modules.append(folder / f"{name}.py")
            case ast.Constant(value=str(text)) if re.fullmatch(r"\w[\w ./-]*", text):
                texts.append(text)
    places = [folder, *(folder / text for text in texts if os.path.isdir(folder / text))]
    data = [place / text for place in places for text in texts if not text.endswith(".ipynb")]
    return modules + data


def find_names_used_from(module: Path, cell_code: str) -> set[str]:
    """Return the names that the cells' code, and the other modules, may take from this module."""
    names = set(re.findall(r"\.(\w+)", cell_code))
    for path in module.parent.glob("[!.]*.py"):
        text = path.read_text(errors="replace")
        if path != module and module.stem in text:
            for node in ast.walk(ast.parse(path.read_bytes(), path)):
                match node:
                    case ast.Attribute(attr=name) | ast.alias(name=name):
                        names.add(name)
    return names


def strip_solutions(content: bytes, used_outside: set[str]) -> bytes:
    """Return a chapter's module without `solutions`, and without what only that function uses.

    `used_outside` has the names that the notebook and other modules may use. Raises ValueError if
    other code depends on `solutions`.
    """
    module = ast.parse(decode_source(content))
    # `secret` has the names that `solutions` uses. A statement that defines any other is public.
    secret = _add_dependencies({"solutions"}, module.body)
    public = [
        statement
        for statement in module.body
        if not _find_defined_names(statement) or _find_defined_names(statement) - secret
    ]
    imported = set()
    for statement in module.body:
        if isinstance(statement, ast.Import | ast.ImportFrom):
            imported |= _find_defined_names(statement)
        elif (
            isinstance(statement, ast.Expr | ast.If | ast.For)
            and _find_defined_names(statement) & imported
        ):
            public.append(statement)  # it has an effect elsewhere, as `sys.path.append` does
    for statement in module.body:
        if not _find_defined_names(statement) and any(map(_defines_solutions, ast.walk(statement))):
            raise ValueError(f"line {statement.lineno} mixes `solutions` with other code")
    if not any("solutions" in _find_defined_names(statement) for statement in module.body):
        return content
    # Keep the public statements, and all that they, the notebook or other modules need.
    needed = {name for statement in public for name in _find_mentioned_names(statement)}
    without_solutions = [
        statement for statement in module.body if "solutions" not in _find_defined_names(statement)
    ]
    needed = _add_dependencies(needed | used_outside, without_solutions)
    removed_names = {
        name
        for statement in module.body
        if statement not in without_solutions
        for name in _find_defined_names(statement)
    }
    if removed_names & needed:
        raise ValueError("other code uses `solutions`, which students do not get")
    module.body = [
        statement
        for statement in without_solutions
        if statement in public or _find_defined_names(statement) & needed
    ]
    return f"{ast.unparse(module)}\n".encode()


def _add_dependencies(names: set[str], statements: list[ast.stmt]) -> set[str]:
    """Return these names, and all that their definitions use, directly or not."""
    dependencies = {
        name
        for statement in statements
        if _find_defined_names(statement) & names
        for name in _find_mentioned_names(statement)
    }
    return names if dependencies <= names else _add_dependencies(names | dependencies, statements)


def _find_defined_names(statement: ast.stmt) -> set[str]:
    """Return the names that a statement at the top of a module sets or fills."""
    match statement:
        case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
            return {name}
        case ast.Import(names=names) | ast.ImportFrom(names=names):
            return {alias.asname or alias.name.partition(".")[0] for alias in names}
        case ast.Assign(targets=[target, *_]) | ast.AnnAssign(target=target):
            return _find_mentioned_names(target)
        case ast.AugAssign(target=target) | ast.Expr(ast.Call(ast.Attribute(value=target))):
            return _find_mentioned_names(target)
        case ast.Try() | ast.With():
            inside = [_find_defined_names(inner) for inner in statement.body]
            if any(map(_defines_solutions, ast.walk(statement))):  # perhaps only after `except`
                inside.append({"solutions"})
            return set().union(*inside) if all(inside) else set()
        case ast.If() | ast.For():
            parts = [_find_defined_names(inner) for inner in statement.body + statement.orelse]
            return set().union(*parts) if all(parts) else set()
    return set()


def _defines_solutions(node: ast.AST) -> bool:
    """Tell whether this statement itself, and not a block inside it, defines `solutions`."""
    simple = (ast.FunctionDef, ast.Assign, ast.AnnAssign, ast.ImportFrom)
    return isinstance(node, simple) and "solutions" in _find_defined_names(node)


def _find_mentioned_names(code: ast.AST) -> set[str]:
    """Return the names that occur in a piece of code."""
    return {node.id for node in ast.walk(code) if isinstance(node, ast.Name)}
