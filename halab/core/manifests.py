"""The manifest of each chapter, and the course's own code. halab knows no chapter by name.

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
from halab.core.validation import first_problem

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
_BEFORE_A_TEACHERS = "13-membership"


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
    def _known(cls, names: tuple[str, ...]) -> tuple[str, ...]:
        known = [field.name for field in fields(Capabilities) if field.type is bool]
        for name in names:
            if name not in known:
                raise ValueError(f"{name} is none of {', '.join(known)}")
        return names

    @field_validator("settings")
    @classmethod
    def _typed(cls, given: dict[str, Value]) -> dict[str, Value]:
        """No lab has nodes = "2", so none could run the chapter."""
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
            ours = our_checks.folder_of(self.name)
            folder = ours if ours.is_dir() else CHECKS
        return folder / f"chapter_{self.name[:2]}.py"


def own_folders() -> list[Path]:
    """The folder of a teacher's chapters, if the settings name one. Raises UsageError."""
    folder = load().course
    if not folder:
        return []
    require_course(folder)
    return [folder]


def read_all() -> dict[str, Manifest]:
    """Name -> manifest of all chapters, in order. Raises UsageError."""
    return read(NOTEBOOKS, *own_folders())


def numbers_of_teachers(folders: Iterable[Path]) -> set[str]:
    """The numbers that were free in halab 0.5 and that a teacher uses. Our chapter gives way."""
    numbers = {path.name[:2] for folder in folders for path in folder.glob("[0-9][0-9]-*.ipynb")}
    return {number for number in numbers if number > "15"}


def read(*folders: Path) -> dict[str, Manifest]:
    """Name -> manifest of the chapters in these folders, in order. Raises UsageError.

    The chapters of all folders but the first are optional.
    """
    return dict(_read(folders, tuple(map(_contents, folders))))


def _contents(folder: Path) -> tuple[tuple[str, bytes], ...]:
    """The names of a folder's chapters, each with the text of its manifest."""
    found = []
    for name in glob("[0-9][0-9]-*.ipynb", root_dir=folder):
        try:
            with open(f"{folder}/{name.removesuffix('.ipynb')}.toml", "rb") as manifest:
                found.append((name, manifest.read()))
        except FileNotFoundError:
            found.append((name, b""))
    return tuple(found)


@lru_cache(maxsize=8)
def _read(folders: tuple[Path, ...], contents: object) -> dict[str, Manifest]:
    """Parse the manifests in these folders. The first folder is ours, and the others a teacher's.

    `contents` only serves as the key of the cache, because grading calls this thousands of times.
    """
    our_folder = folders[0]
    teacher_numbers = numbers_of_teachers(folders[1:])
    notebooks = [
        path
        for folder in folders
        for path in folder.glob("[0-9][0-9]-*.ipynb")
        if path.parent != our_folder or path.name[:2] not in teacher_numbers
    ]
    manifests: dict[str, Manifest] = {}
    previous = None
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
                previous = min(previous, _BEFORE_A_TEACHERS)
        manifest = _parse(path, text, previous, optional=is_teachers)
        if manifest.after and manifest.after not in manifests:
            message = f"{path}: after: {manifest.after} is no earlier chapter"
            raise UsageError(message, fix=f"name one of {', '.join(manifests)}")
        manifests[manifest.name] = manifest
        previous = manifest.name
    return manifests


@lru_cache(maxsize=200)
def _parse(path: Path, text: bytes, previous: str | None, *, optional: bool) -> Manifest:
    """A chapter starts from the one before it, unless its manifest names another."""
    try:
        given = {
            "after": previous,
            **toml_files.parse(text),
            "name": path.stem,
            "folder": path.parent,
        }
        return Manifest.model_validate(given | {"optional": True} if optional else given)
    except ValueError as error:
        why = first_problem(error) if isinstance(error, ValidationError) else error
        raise UsageError(
            f"{path}: {why}", fix="correct the manifest; see docs/chapters.md"
        ) from None


def with_service() -> Manifest:
    """The first chapter that ends with a service which a drill can watch."""
    return next(manifest for manifest in read(NOTEBOOKS).values() if manifest.service)


def code(path: Path) -> ModuleType:
    """Import a module of the course. A teacher's may import those beside it, and `trouble`."""
    our_checks.offer_bare_names(
        our_checks.top_of(path), CHECKS
    )  # to later imports, as in a notebook
    if our_checks.is_ours(path):
        return import_module(our_checks.name_of(path))
    name = path.stem
    known = sys.modules.get(name)
    if known and getattr(known, "__file__", None) == str(path):
        return known
    spec = spec_from_file_location(name, path)
    assert spec and spec.loader
    module = sys.modules[name] = module_from_spec(spec)
    before = list(sys.path)
    sys.path.insert(0, str(path.parent))
    try:
        spec.loader.exec_module(module)
    except BaseException:
        del sys.modules[name]
        raise
    finally:
        sys.path[:] = before
    return module
