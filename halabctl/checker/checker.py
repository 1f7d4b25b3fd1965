"""Run pytest on checks, in the process that `halabctl.checker.runner` starts with this file's path.

    python -I -B halabctl/checker/checker.py FOLDER … -- ARGUMENT …

A FOLDER has modules that checks import by bare names (`halab.our_checks`); the ARGUMENTs are
pytest's. Python searches the standard library and the virtual environment first and the FOLDERs
last, so that a `json.py` among the checks replaces nothing. `halab` is the package that lies beside
this one. The working directory, its parents and the folder above this package are not searched.
"""

import gc
import os
import sys
from importlib import import_module
from importlib.machinery import PathFinder
from importlib.util import module_from_spec
from pathlib import Path

lazy import pytest

# Lazy, because `main` first decides which copy of our packages is imported.
lazy from halab import our_checks
lazy from halabctl.checker import collection, evidence, judging, listing, plugin

#: Modules that pytest and the checks need later. We import them while Python may still read their
#: .pyc files, which `main` then forbids.
PRELOADED = (
    *("halab.access.ssh", "halab.cluster.effective"),
    *("unittest", "_pytest.unittest", "_ast_unparse"),
)


def main() -> int:
    """Run pytest; return its exit status."""
    end = sys.argv.index("--")
    folders, arguments = sys.argv[1:end], sys.argv[end + 1 :]
    gc.disable()  # imports make no garbage, and looking for it takes a fifth of their time
    for package in ("halab", "halabctl"):
        _import_ours(package)
    # These lazy imports must load now, while Python still reads compiled modules.
    run_pytest = pytest.main
    plugins: list[object] = [collection, listing, plugin, evidence, judging]
    for name in PRELOADED:
        import_module(name)
    gc.freeze()
    gc.enable()
    our_checks.add_import_folders(*(Path(os.path.abspath(folder)) for folder in folders))
    # From here on Python compiles each module itself: a .pyc file may not match its source.
    sys.pycache_prefix = os.devnull
    return run_pytest(arguments, plugins=plugins)


def _import_ours(package: str) -> None:
    """Import one of our packages without a search: an installed one could be another version."""
    # pytest drops each ".." from the paths of the checks, and ours must match those.
    spec = PathFinder.find_spec(package, [str(Path(os.path.abspath(__file__)).parents[2])])
    assert spec and spec.loader
    sys.modules[package] = module_from_spec(spec)
    spec.loader.exec_module(sys.modules[package])


if __name__ == "__main__":
    sys.exit(main())
