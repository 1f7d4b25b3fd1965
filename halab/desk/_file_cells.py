"""A cell with `--file`, which holds the text of a file on a node."""

import re
from collections.abc import Mapping

from halab.core.command import Result
from halab.core.errors import CommandFailed, UsageError
from halab.core.shell import Shell

VARIABLE = re.compile(r"(\\?)(\$(?:\{(\w+)\}|(\w+)))")


def filled(text: str, names: Mapping[str, object]) -> str:
    """Put in the course's variables, unless a backslash precedes one. All other text stays."""

    def value(found: re.Match[str]) -> str:
        name = found[3] or found[4]
        if name not in names:
            return found[0]
        return found[2] if found[1] else str(names[name])

    return VARIABLE.sub(value, text)


def advice(result: Result, cell: str) -> str:
    """What to do if the shell knows no command like the cell's very first word; else empty."""
    first = re.search(r"(?m)^[ \t]*([^#\s]\S*)", cell)
    if not first or f"{first[1]}: command not found" not in result.stdout:
        return ""
    return (
        f"check the spelling of `{first[1]}`; or, if this is the text of a file on a node, add "
        "`--file PATH` to the cell's first line"
    )


def write(node: Shell, path: str, text: str) -> str:
    """Write the file, and say so. An existing file keeps its owner and its mode."""
    path = path.strip("'\"")  # IPython leaves the quotes around an argument
    if not path.startswith("/"):
        raise UsageError(f"--file {path} is no absolute path", fix="begin it with a slash")
    done = node.run("cat > %s", path, input=text.encode(errors="replace"))
    if not done.ok:
        why = (done.stderr or done.stdout).strip().rpartition(": ")[2]
        raise CommandFailed(f"{node.name} cannot write {path}: {why}")
    return f"wrote {path} on {node.name}"
