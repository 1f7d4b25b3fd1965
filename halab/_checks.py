"""The code in `checks/` as a package: `checks/common/facts.py` is `halab._checks.common.facts`.

That code imports only from this package, so no file of a teacher or a student can replace a part of
it. Bare names are left to teachers: `import facts` gives their own `facts.py`, and otherwise the
module that a release had under that name.

Only NAME.py counts as a module. Python itself would prefer a folder NAME or a compiled NAME, and
would run an `__init__.py`.
"""

import re
import sys
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path
from types import ModuleType

from halab._compat.bare_names import homes, released
from halab.core.paths import CHECKS

#: This makes the module a package. It is empty, so that only `Package` finds what is in it.
__path__: list[str] = []
#: The names of our folders in `checks/`.
FOLDER = re.compile(r"ch[0-9]{2}_\w+|common|incidents")


# -- files and names -------------------------------------------------------------------------------


def folder_of(chapter: str) -> Path:
    """The folder of one of our chapters, such as `05-apache`."""
    return CHECKS / f"ch{chapter.replace('-', '_')}"


def is_ours(file: Path) -> bool:
    """Whether a file lies in one of our folders in `checks/`."""
    return file.parent.parent == CHECKS and FOLDER.fullmatch(file.parent.name) is not None


def is_top(folder: str) -> bool:
    """Whether a folder on sys.path is `checks/`, under any spelling."""
    return Path(folder).resolve() == CHECKS.resolve()


def top_of(file: Path) -> Path:
    """`checks/` for a file in one of our folders; for any other file, its own folder."""
    return CHECKS if is_ours(file) else file.parent


def name_of(file: Path) -> str:
    """The module name of one of our files."""
    return f"{__name__}.{file.parent.name}.{file.stem}"


def file_of(name: str) -> Path:
    """The file of a module of this package; it need not exist."""
    return CHECKS.joinpath(*name.split(".")[2:]).with_suffix(".py")


class Package:
    """Finds the folders and modules of this package (importlib.abc.MetaPathFinder)."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        """The module of this name, or None."""
        if not name.startswith(f"{__name__}."):
            return None
        file = file_of(name)
        if name.count(".") > 2:
            return spec_from_file_location(name, file) if file.is_file() else None
        if FOLDER.fullmatch(file.stem) and file.with_suffix("").is_dir():
            return ModuleSpec(name, None, is_package=True)
        return None


# -- bare names ------------------------------------------------------------------------------------


class ReleasedNames:
    """What bare names find in `checks/` (importlib.abc.PathEntryFinder and Loader)."""

    def find_spec(self, name: str, target: object = None) -> ModuleSpec | None:
        """A released module, or a file that somebody has added at the top of `checks/`."""
        if homes(name):
            return ModuleSpec(name, self)  # type: ignore[arg-type]
        return _file_in(CHECKS, name)

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python make an empty module."""

    def exec_module(self, module: ModuleType) -> None:
        """Put the real module in its place, so that no file runs twice."""
        sys.modules[module.__name__] = released(module.__name__)


class BareNames:
    """Finds a bare name in some folders, after Python's own search (MetaPathFinder)."""

    def __init__(self, folders: list[str]) -> None:
        self.folders = [Path(folder) for folder in folders]

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        """The module of this name, or None; `path` is that of a package, which has none."""
        for folder in self.folders if path is None else ():
            spec = ReleasedNames().find_spec(name) if folder == CHECKS else _file_in(folder, name)
            if spec:
                return spec
        return None


def offer_bare_names(*folders: Path) -> None:
    """From now on, search these folders too for a name that Python does not find, ours last."""
    known = dict.fromkeys([*_bare_names.folders, *folders])
    _bare_names.folders = sorted(known, key=lambda folder: folder == CHECKS)


def yield_to(folder: Path) -> None:
    """Forget the imports of released names for which a teacher's folder has its own files."""
    for file in folder.glob("*.py"):
        if homes(file.stem) and getattr(sys.modules.get(file.stem), "__file__", "") != str(file):
            sys.modules.pop(file.stem, None)


def _file_in(folder: Path, name: str) -> ModuleSpec | None:
    file = folder / f"{name}.py"
    return spec_from_file_location(name, file) if file.is_file() else None


_bare_names = BareNames([])
sys.meta_path += [Package(), _bare_names]
# A program that puts `checks/` on sys.path finds the released names there, as it always has.
sys.path_importer_cache[str(CHECKS)] = ReleasedNames()
