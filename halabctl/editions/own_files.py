"""What a student needs to run a teacher's chapter: its manifest, checks and code, but no solution.

A teacher's folder may hold anything, so we take only the files that the chapter's code names.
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
RENAME = 'for file in own-chapters/*.ipynb.txt; do mv "$file" "${file%.txt}"; done\n'
#: otter's mark of a solution in Markdown.
TEXT_MARK = re.compile(r"^\W*\*\*SOLUTION:?\*\*")


def of(manifest: Manifest, released: NotebookNode) -> dict[str, bytes]:
    """Path in the teacher's folder -> content. Raises UsageError if a file has a solution."""
    cells = "\n".join(cell.source for cell in released.cells if cell.cell_type == "code")
    waiting = [
        manifest.notebook.with_suffix(".toml"),
        runner.find_module(manifest.name),
        manifest.code,
    ]
    own = set(waiting)  # these have the chapter's name, whatever that is
    for module in re.findall(r"(?m)^\s*(?:from|import) (\w+)", cells):
        waiting.append(manifest.folder / f"{module}.py")
    found: dict[str, bytes] = {}
    while waiting:
        path = waiting.pop()
        name = os.path.relpath(path, manifest.folder)
        if name in found or name.startswith(".") or not os.path.isfile(path):
            continue
        if path not in own and solution_markers.names_solution(name):
            raise UsageError(
                f"students would get {path}, because your chapter names it",
                fix="keep solutions in the notebook, or rename this file if they may see it",
            )
        content = path.read_bytes()
        if path.suffix == ".py":
            try:
                if path.name.startswith("chapter_"):
                    content = without_solutions(content, asked_of(path, cells))
                waiting += named_files(ast.parse(content), manifest.folder)
            except (SyntaxError, ValueError) as error:
                raise UsageError(
                    f"{path} cannot go into an edition: {error}", fix="correct it"
                ) from None
        refuse_markers(path, content)
        found[name] = content
    return found


def marked_lines(content: bytes) -> dict[int, str]:
    """Number -> text of the lines that mark a solution, or stand between two markers."""
    text = decode_unicode(content, errors="replace")
    forms = (solution_markers.INLINE_MARKER, solution_markers.LINE_MARK, TEXT_MARK)
    found, inside = {}, False
    for number, line in enumerate(re.split(r"\r\n?|\n", text), 1):
        edge = solution_markers.parse_marker(line)
        if inside or edge or any(form.search(line) for form in forms):
            found[number] = line
        if edge:
            inside = edge[0] == "BEGIN"
    return found


def refuse_markers(path: Path, content: bytes) -> None:
    """Raise UsageError if what students get of a file has a marked solution."""
    original = path.read_bytes()
    lines = marked_lines(original)
    if content != original:  # it has lost `solutions`, and with that its comments
        kept = {ast.dump(one) for one in ast.parse(content).body}
        shown: set[int] = set()
        for one in ast.parse(original).body:
            if ast.dump(one) in kept:
                shown.update(range(one.lineno, (one.end_lineno or 0) + 1))
        lines = {number: line for number, line in lines.items() if number in shown}
    if lines:
        number, line = next(iter(lines.items()))
        raise UsageError(
            f"students need {path}, but line {number} is marked as a solution: {line.strip()[:60]}",
            fix="keep solutions in the notebook, or in the function `solutions`",
        )


def named_files(code: ast.AST, folder: Path) -> list[Path]:
    """The files that a module may import or open; most of them do not exist."""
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


def asked_of(module: Path, cells: str) -> set[str]:
    """The names that these cells, and the modules that import this one, may take from it."""
    found = set(re.findall(r"\.(\w+)", cells))
    for path in module.parent.glob("[!.]*.py"):
        text = path.read_text(errors="replace")
        if path != module and module.stem in text:
            for node in ast.walk(ast.parse(path.read_bytes(), path)):
                match node:
                    case ast.Attribute(attr=name) | ast.alias(name=name):
                        found.add(name)
    return found


def without_solutions(content: bytes, asked: set[str]) -> bytes:
    """A chapter's module without `solutions`, and without the names that only that one uses.

    `asked` are the names that the notebook and other modules may use.
    """
    module = ast.parse(decode_source(content))
    # `secret` has the names that `solutions` uses. A statement that defines any other is public.
    secret = used_by({"solutions"}, module.body)
    public = [one for one in module.body if not defined(one) or defined(one) - secret]
    imported = set()
    for one in module.body:
        if isinstance(one, ast.Import | ast.ImportFrom):
            imported |= defined(one)
        elif isinstance(one, ast.Expr | ast.If | ast.For) and defined(one) & imported:
            public.append(one)  # it has an effect elsewhere, as `sys.path.append` does
    for one in module.body:
        if not defined(one) and any(map(sets_solutions, ast.walk(one))):
            raise ValueError(f"line {one.lineno} mixes `solutions` with other code")
    if not any("solutions" in defined(one) for one in module.body):
        return content
    # Keep the public statements, and all that they, the notebook or other modules need.
    needed = {name for one in public for name in mentioned(one)}
    others = [one for one in module.body if "solutions" not in defined(one)]
    needed = used_by(needed | asked, others)
    lost = {name for one in module.body if one not in others for name in defined(one)}
    if lost & needed:
        raise ValueError("other code uses `solutions`, which students do not get")
    module.body = [one for one in others if one in public or defined(one) & needed]
    return f"{ast.unparse(module)}\n".encode()


def used_by(names: set[str], statements: list[ast.stmt]) -> set[str]:
    """These names, and all that their definitions use, directly or not."""
    more = {name for one in statements if defined(one) & names for name in mentioned(one)}
    return names if more <= names else used_by(names | more, statements)


def defined(statement: ast.stmt) -> set[str]:
    """The names that a statement at the top of a module sets or fills."""
    match statement:
        case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
            return {name}
        case ast.Import(names=names) | ast.ImportFrom(names=names):
            return {one.asname or one.name.partition(".")[0] for one in names}
        case ast.Assign(targets=[target, *_]) | ast.AnnAssign(target=target):
            return mentioned(target)
        case ast.AugAssign(target=target) | ast.Expr(ast.Call(ast.Attribute(value=target))):
            return mentioned(target)
        case ast.Try() | ast.With():
            inside = [defined(one) for one in statement.body]
            if any(map(sets_solutions, ast.walk(statement))):  # perhaps only after `except`
                inside.append({"solutions"})
            return set().union(*inside) if all(inside) else set()
        case ast.If() | ast.For():
            parts = [defined(one) for one in statement.body + statement.orelse]
            return set().union(*parts) if all(parts) else set()
    return set()


def sets_solutions(node: ast.AST) -> bool:
    """Whether this one statement, and no block below it, makes `solutions`."""
    simple = (ast.FunctionDef, ast.Assign, ast.AnnAssign, ast.ImportFrom)
    return isinstance(node, simple) and "solutions" in defined(node)


def mentioned(code: ast.AST) -> set[str]:
    """The names in a piece of code."""
    return {node.id for node in ast.walk(code) if isinstance(node, ast.Name)}
