"""Which chapters have checks, and whether these break the cluster."""

from pathlib import Path

from halab import our_checks
from halab.core import manifests
from halab.core.paths import CHECKS, NOTEBOOKS


def breaks_cluster(name: str) -> bool:
    """True if the checks of this chapter, or of the chapter of this check, break the cluster."""
    return any(one.breaks for one in manifests.read_all().values() if one.name[:2] == name[:2])


def chapters(folder: Path | None = None) -> list[str]:
    """The names of the chapters that have checks, in order: `01-environment`, …"""
    folders = [folder] if folder else [CHECKS, *manifests.own_folders()]
    modules = [path for one in folders for path in one.glob("test_*.py")]
    if CHECKS in folders:
        taken = manifests.numbers_of_teachers(folders[1:])
        ours = filter(_is_of_its_folder, CHECKS.glob("*/test_*.py"))
        modules += [path for path in ours if path.stem.split("_")[1] not in taken]
    names = sorted({path.stem.removeprefix("test_") for path in modules})
    # Only its notebook says whether a chapter has "-" or "_" in its name.
    notebooks = [path.stem for one in (NOTEBOOKS, *folders) for path in one.glob("??-*.ipynb")]
    spelt = {name.replace("-", "_"): name for name in notebooks}
    return [spelt.get(name, name.replace("_", "-")) for name in names]


def _is_of_its_folder(module: Path) -> bool:
    """Whether this is the one module of checks that a chapter's folder has."""
    return module.parent == our_checks.folder_of(module.stem.removeprefix("test_"))
