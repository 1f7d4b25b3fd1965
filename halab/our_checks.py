"""The code in `checks/` as a package: `checks/common/facts.py` is `halab.our_checks.common.facts`.

That code imports only from this package, so no file of a teacher or a student can replace a part of
it. Bare names are left to teachers: `import facts` gives their own `facts.py`, and `import trouble`
the file at the top of `checks/`.

Only NAME.py counts as a module. Python itself would prefer a folder NAME or a compiled NAME, and
would run an `__init__.py`.
"""

import re
import sys
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path

from halab.core.paths import CHECKS

#: This makes the module a package. It is empty, so only `PackageFinder` finds its modules.
__path__: list[str] = []
#: The names of our folders in `checks/`.
FOLDER = re.compile(r"ch[0-9]{2}_\w+|common|incidents")


# -- files and names -------------------------------------------------------------------------------


def get_chapter_folder(chapter: str) -> Path:
    """Return the folder in `checks/` for one of our chapters, such as `05-apache`."""
    return CHECKS / f"ch{chapter.replace('-', '_')}"


def is_ours(file: Path) -> bool:
    """Tell whether a file lies in one of our folders in `checks/`."""
    return file.parent.parent == CHECKS and FOLDER.fullmatch(file.parent.name) is not None


def get_import_root(file: Path) -> Path:
    """Return `checks/` for a file in one of our folders, otherwise the file's own folder."""
    return CHECKS if is_ours(file) else file.parent


def get_module_name(file: Path) -> str:
    """Return the dotted module name of one of our files."""
    return f"{__name__}.{file.parent.name}.{file.stem}"


def get_module_file(name: str) -> Path:
    """Return the file for a dotted module name in this package. The file need not exist."""
    return CHECKS.joinpath(*name.split(".")[2:]).with_suffix(".py")


class PackageFinder:
    """An import hook that finds this package's modules (importlib.abc.MetaPathFinder)."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        """Return the spec of one of our folders or modules, or None for any other name."""
        if not name.startswith(f"{__name__}."):
            return None
        file = get_module_file(name)
        is_folder_name = name.count(".") == 2 and FOLDER.fullmatch(file.stem)
        if is_folder_name:
            if not file.with_suffix("").is_dir():
                return None
            return ModuleSpec(name, None, is_package=True)
        return spec_from_file_location(name, file) if file.is_file() else None


# -- bare names ------------------------------------------------------------------------------------


class BareNameFinder:
    """An import hook for `import facts` and the like. Python's own search comes first."""

    def __init__(self) -> None:
        self.folders: list[Path] = []

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        """Return the spec of NAME.py in the first folder that has it, or None."""
        if path is not None:  # Python is looking for a submodule of some package
            return None
        for folder in self.folders:
            file = folder / f"{name}.py"
            if file.is_file():
                return spec_from_file_location(name, file)
        return None


def add_import_folders(*folders: Path) -> None:
    """Let `import NAME` also search these folders from now on, with `checks/` last."""
    all_folders = dict.fromkeys([*_bare_name_finder.folders, *folders])
    _bare_name_finder.folders = sorted(all_folders, key=lambda folder: folder == CHECKS)


_bare_name_finder = BareNameFinder()
sys.meta_path += [PackageFinder(), _bare_name_finder]
