"""Read the chapters' manifests, and import their code. halab knows no chapter by name.

A chapter is `NN-name.ipynb`, its manifest `NN-name.toml`, its checks `test_NN_name.py` and, if it
needs code of its own, `chapter_NN.py`. Ours lie in `notebooks/` and in a folder of `checks/`. A
teacher's lie together in the folder that the setting `course` names.
"""

import json
import re
import sys
from collections.abc import Iterable
from dataclasses import fields
from functools import lru_cache
from glob import glob
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from types import ModuleType
from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator

from halab import our_checks
from halab.core import toml_files
from halab.core.capabilities import Capabilities
from halab.core.errors import UsageError
from halab.core.paths import CHECKS, NOTEBOOKS
from halab.core.settings import Settings, load, require_course
from halab.core.validation import describe_first_problem

#: The name of a chapter. It becomes part of file names and of commands.
NAME = r"[0-9]{2}-[A-Za-z0-9_-]{1,60}"
#: A package, a unit or a resource. Shell commands get these words as they are.
Word = Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9+._-]*$")]
#: The value of a setting.
Value = str | bool | int
NodePath = Annotated[str, Field(pattern=r"^/[A-Za-z0-9+._/-]+$")]


class Form(BaseModel):
    """A form of a crm command, and the pcs command that does the same (`halabctl.editions.pcs`)."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    crm: str
    pcs: str = ""
    note: str = ""


#: A teacher's first chapter starts from this one by default, whichever chapters we add.
_DEFAULT_START_FOR_TEACHERS = "13-membership"


class AfterIncident(BaseModel):
    """What must hold when an incident is solved. docs/incidents.md explains each field."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    checks: tuple[Word, ...] | Literal["all"] = ()
    ignored: tuple[Word, ...] = ()
    resources: tuple[Word, ...] = ()
    units: tuple[Word, ...] = ()
    fencing: bool = False
    two_node: bool = False


class Manifest(BaseModel):
    """What halab needs to know about a chapter. docs/chapters.md explains each field."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    name: str
    folder: Path
    after: str | None = None
    optional: bool = False
    result: str = "the result of its exercises"
    packages: tuple[Word, ...] = ()
    daemons: tuple[Word, ...] = ()
    resources: tuple[Word, ...] = ()
    service: tuple[Word, ...] = ()
    capabilities: tuple[str, ...] = ()
    nodes: int = Field(2, ge=2, le=16)
    breaks: bool = False
    fresh: bool = False
    anytime: bool = False
    rebuilds: bool = False
    settings: dict[Literal["engine", "release", "bridge_type", "nodes", "disks"], Value] = {}
    minutes: int = Field(0, ge=0, le=120)
    hours: float = Field(0, ge=0, le=100)
    evidence: tuple[NodePath, ...] = ()
    shortcuts: tuple[str, ...] = ()
    renamed: dict[str, str] = {}
    retired: dict[str, tuple[str, ...]] = {}
    incident: AfterIncident = AfterIncident()
    pcs: tuple[Form, ...] = ()
    pcs_names: dict[str, tuple[str, ...]] = {}

    @field_validator("capabilities")
    @classmethod
    def _require_known_capabilities(cls, names: tuple[str, ...]) -> tuple[str, ...]:
        capabilities = [field.name for field in fields(Capabilities) if field.type is bool]
        for name in names:
            if name not in capabilities:
                raise ValueError(f"{name} is none of {', '.join(capabilities)}")
        return names

    @field_validator("settings")
    @classmethod
    def _require_setting_types(cls, given: dict[str, Value]) -> dict[str, Value]:
        """Refuse a value of the wrong type: no lab could ever match `nodes = "2"`."""
        for key, value in given.items():
            default = Settings.model_fields[key].default
            if type(value) is not type(default):
                raise ValueError(f"{key} needs a value such as {json.dumps(default)}")
        return given

    @property
    def notebook(self) -> Path:
        """The complete chapter."""
        return self.folder / f"{self.name}.ipynb"

    @property
    def code(self) -> Path:
        """The chapter's own module; it need not exist."""
        folder = self.folder
        if folder == NOTEBOOKS:  # a copy of the course may have a chapter at the top of `checks/`
            ours = our_checks.get_chapter_folder(self.name)
            folder = ours if ours.is_dir() else CHECKS
        return folder / f"chapter_{self.name[:2]}.py"


def list_teacher_folders() -> list[Path]:
    """Return a list with the teacher's folder, if the settings name one. Raises UsageError."""
    folder = load().course
    if not folder:
        return []
    require_course(folder)
    return [folder]


def read_all() -> dict[str, Manifest]:
    """Return the manifests of all chapters by name, in order. Raises UsageError."""
    return read(NOTEBOOKS, *list_teacher_folders())


def find_teacher_numbers(folders: Iterable[Path]) -> set[str]:
    """Return the chapter numbers above 15 that occur in a teacher's folders.

    These numbers were free in halab 0.5, so the teacher's chapter replaces ours of that number.
    """
    numbers = {path.name[:2] for folder in folders for path in folder.glob("[0-9][0-9]-*.ipynb")}
    return {number for number in numbers if number > "15"}


def read(*folders: Path) -> dict[str, Manifest]:
    """Return the manifests in these folders by chapter name, in order. Raises UsageError.

    The chapters of all folders but the first are optional.
    """
    return dict(_read_cached(folders, tuple(map(_read_raw_manifests, folders))))


def _read_raw_manifests(folder: Path) -> tuple[tuple[str, bytes], ...]:
    """Return (the notebook's file name, its manifest's bytes) for each chapter in a folder."""
    chapters = []
    for name in glob("[0-9][0-9]-*.ipynb", root_dir=folder):
        try:
            with open(f"{folder}/{name.removesuffix('.ipynb')}.toml", "rb") as manifest:
                chapters.append((name, manifest.read()))
        except FileNotFoundError:
            chapters.append((name, b""))
    return tuple(chapters)


@lru_cache(maxsize=8)
def _read_cached(folders: tuple[Path, ...], contents: object) -> dict[str, Manifest]:
    """Parse the manifests in these folders. The first folder is ours, and the others a teacher's.

    `contents` only serves as the key of the cache, because grading calls this thousands of times.
    """
    our_folder = folders[0]
    teacher_numbers = find_teacher_numbers(folders[1:])
    notebooks = [
        path
        for folder in folders
        for path in folder.glob("[0-9][0-9]-*.ipynb")
        if path.parent != our_folder or path.name[:2] not in teacher_numbers
    ]
    manifests: dict[str, Manifest] = {}
    previous = None  # the chapter that the next one builds on, unless its manifest names another
    for notebook in sorted(notebooks, key=lambda path: path.name):
        original = notebook.with_stem(re.sub(r"-Copy\d+$", "", notebook.stem))
        if original != notebook and original in notebooks:  # JupyterLab's "Duplicate" made it
            continue
        if previous and previous[:2] == notebook.name[:2]:
            message = f"{notebook} has the same number as {manifests[previous].notebook}"
            raise UsageError(message, fix="give your chapter a free number, such as 50")
        path = notebook.with_suffix(".toml")
        text = path.read_bytes() if path.exists() else b""
        is_teachers = notebook.parent != our_folder
        if is_teachers and previous and manifests[previous].folder == our_folder:
            # A chapter that we add must not come between two of a teacher's.
            teacher_chapters = [name for name in manifests if name[:2] in teacher_numbers]
            if teacher_chapters:
                previous = teacher_chapters[-1]
            else:
                previous = min(previous, _DEFAULT_START_FOR_TEACHERS)
        manifest = _parse(path, text, previous, optional=is_teachers)
        if manifest.after and manifest.after not in manifests:
            message = f"{path}: after: {manifest.after} is no earlier chapter"
            raise UsageError(message, fix=f"name one of {', '.join(manifests)}")
        manifests[manifest.name] = manifest
        previous = manifest.name
    return manifests


@lru_cache(maxsize=200)
def _parse(path: Path, text: bytes, previous: str | None, *, optional: bool) -> Manifest:
    """Parse and validate one manifest. Its field `after` defaults to the `previous` chapter."""
    try:
        values = {
            "after": previous,
            **toml_files.parse(text),
            "name": path.stem,
            "folder": path.parent,
        }
        if optional:
            values["optional"] = True
        return Manifest.model_validate(values)
    except ValueError as error:
        reason = describe_first_problem(error) if isinstance(error, ValidationError) else error
        raise UsageError(
            f"{path}: {reason}", fix="correct the manifest; see docs/chapters.md"
        ) from None


def find_first_with_service() -> Manifest:
    """Return the first chapter that ends with a service which a drill can watch."""
    return next(manifest for manifest in read(NOTEBOOKS).values() if manifest.service)


def import_course_module(path: Path) -> ModuleType:
    """Import a module of the course. A teacher's may import those beside it, and `trouble`."""
    # These folders also serve later imports, for example those in a notebook.
    our_checks.add_import_folders(our_checks.get_import_root(path), CHECKS)
    if our_checks.is_ours(path):
        return import_module(our_checks.get_module_name(path))
    name = path.stem
    imported = sys.modules.get(name)
    if imported and getattr(imported, "__file__", None) == str(path):
        return imported
    spec = spec_from_file_location(name, path)
    assert spec and spec.loader
    module = sys.modules[name] = module_from_spec(spec)
    saved_path = list(sys.path)
    sys.path.insert(0, str(path.parent))
    try:
        spec.loader.exec_module(module)
    except BaseException:
        del sys.modules[name]
        raise
    finally:
        sys.path[:] = saved_path
    return module
