"""List the chapters that have checks, and tell whether their checks break the cluster."""

from pathlib import Path

from halab import our_checks
from halab.core import manifests
from halab.core.paths import CHECKS, NOTEBOOKS


def breaks_cluster(name: str) -> bool:
    """Tell whether the checks of a chapter break the cluster. `name` may also be a check's id."""
    return any(
        manifest.breaks
        for manifest in manifests.read_all().values()
        if manifest.name[:2] == name[:2]
    )


def list_chapters(folder: Path | None = None) -> list[str]:
    """Return the names of the chapters that have checks, in order: `01-environment`, …

    Without `folder`, these are ours and the teacher's. A teacher's chapter replaces ours of the
    same number.
    """
    folders = [folder] if folder else [CHECKS, *manifests.list_teacher_folders()]
    modules = [path for place in folders for path in place.glob("test_*.py")]
    if CHECKS in folders:
        teachers_numbers = manifests.find_teacher_numbers(folders[1:])
        for path in CHECKS.glob("*/test_*.py"):
            number = path.stem.split("_")[1]
            if _is_in_its_chapters_folder(path) and number not in teachers_numbers:
                modules.append(path)
    module_names = sorted({path.stem.removeprefix("test_") for path in modules})
    # A module's name has only "_". The notebook's name says which of them stand for "-".
    spellings: dict[str, str] = {}
    for place in (NOTEBOOKS, *folders):
        spellings |= {path.stem.replace("-", "_"): path.stem for path in place.glob("??-*.ipynb")}
    return [spellings.get(name, name.replace("_", "-")) for name in module_names]


def _is_in_its_chapters_folder(module: Path) -> bool:
    """Tell whether a module of checks lies in the folder of its own chapter."""
    return module.parent == our_checks.get_chapter_folder(module.stem.removeprefix("test_"))
