"""Run pytest on checks, in the process that `halab.grading.runner` starts with this file's path.

    python -I -B halab/grading/checker.py FOLDER … -- ARGUMENT …

A FOLDER has helper modules of the checks; the ARGUMENTs are pytest's. Python searches the
standard library and the virtual environment first and the FOLDERs last, so that a `json.py` among
the checks replaces nothing. In a FOLDER only NAME.py counts: Python itself would prefer a folder
NAME or a compiled NAME. `halab` is the package that this file belongs to. The working
directory, its parents and the folder above this package are not searched.
"""

import gc
import os
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path

#: What pytest and the checks import later. Imported early, these modules need not be compiled.
PRELOADED = ("halab.access.ssh", "halab.cluster.effective", "unittest")


class Helpers:
    """Finds `NAME.py` in the folders, and nothing else (importlib.abc.MetaPathFinder)."""

    def __init__(self, folders: list[str]) -> None:
        self.folders = folders

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        """The helper module of this name, or None; `path` is that of a package, which has none."""
        if path is not None:
            return None
        for folder in self.folders:
            file = Path(folder, f"{name}.py")
            if file.is_file():
                return spec_from_file_location(name, file)
        return None


def main() -> int:
    """Run pytest; return its exit status."""
    end = sys.argv.index("--")
    folders, arguments = sys.argv[1:end], sys.argv[end + 1 :]
    gc.disable()  # imports make no garbage, and looking for it takes a fifth of their time
    _import_halab()
    import pytest

    from halab.grading import evidence, plugin

    for name in PRELOADED:
        import_module(name)
    gc.freeze()
    gc.enable()
    sys.meta_path.append(Helpers(folders))
    # From here on Python compiles each module itself: a .pyc file may not match its source.
    sys.pycache_prefix = os.devnull
    return pytest.main(arguments, plugins=[plugin, evidence])


def _import_halab() -> None:
    """Import this package without a search: an installed package could be another version."""
    spec = PathFinder.find_spec("halab", [str(Path(__file__).parent.parent.parent)])
    assert spec and spec.loader
    sys.modules["halab"] = module_from_spec(spec)
    spec.loader.exec_module(sys.modules["halab"])


if __name__ == "__main__":
    sys.exit(main())
