"""Put the diagrams into the chapters.

python -m tools.diagrams                   draw all diagrams in the chapters again
python -m tools.diagrams 02 token 02-16a   put `token` into chapter 02, below the cell 02-16a
"""

import sys

import nbformat

from halab.core.errors import HalabError, UsageError
from halab.course import chapters

from . import cells


def main(arguments: list[str]) -> None:
    """Do what the command line asks for. Raises UsageError."""
    if len(arguments) == 3:
        chapter, name, after = arguments
        path = chapters.path(chapters.resolve_name(chapter))
        notebook = nbformat.read(path, as_version=4)
        cells.place(notebook, path.name[:2], name, after)
        nbformat.write(notebook, path)
        print(f"{path.name}: {name} follows {after}")
    elif arguments:
        raise UsageError("wrong number of arguments", fix="give none, or CHAPTER DIAGRAM CELL")
    else:
        for path in map(chapters.path, chapters.names()):
            notebook = nbformat.read(path, as_version=4)
            if changed := cells.refresh(notebook):
                nbformat.write(notebook, path)
                print(f"{path.name}: drew {', '.join(changed)}")


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except HalabError as error:
        print(error, file=sys.stderr)
        sys.exit(error.exit_code)
