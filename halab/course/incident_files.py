"""The incidents of the course: one TOML file each, in `incidents/` beside the chapters.

docs/incidents.md explains each field. A hand-in cannot read these files.
"""

import random
from pathlib import Path
from string import Template
from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from halab.core import manifests, toml_files
from halab.core.errors import UsageError, make_unknown_name_error
from halab.core.paths import NOTEBOOKS
from halab.core.settings import Settings
from halab.core.validation import describe_first_problem

#: Shell functions for the scripts of all incidents.
COMMON = NOTEBOOKS / "incidents" / "common.sh"
Variable = Annotated[str, Field(pattern=r"^[A-Z][A-Z_]*$")]


class Incident(BaseModel):
    """An incident. Its texts may use the variables of `values`."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    name: str = Field(pattern=r"^[a-z][a-z0-9-]{0,39}$")
    level: int = Field(ge=1, le=3)
    area: str
    after: str = "07-fencing"
    summary: str = ""
    ticket: str
    hints: tuple[str, str, str]
    values: dict[Variable, Annotated[list[str | int], Field(min_length=1)]] = {}
    causes: tuple[str, ...] = ()
    fault: str = Field(min_length=1)
    trigger: str = ""
    outage: bool = False
    symptom: str = ""
    repair: str = Field(min_length=1)
    logs: list[str] = []
    debriefing: str = Field(min_length=1)

    def drawn(self, seed: int, settings: Settings) -> dict[str, str]:
        """Variable -> value. The seed chooses the roles of three nodes, and each of `values`."""
        draw = random.Random(f"{self.name} {seed}")  # not for secrets
        nodes = draw.sample([node.name for node in settings.identities], min(settings.nodes, 3))
        found = settings.names | {"ACTIVE": nodes[0], "SPARE": nodes[1], "THIRD": nodes[-1]}
        found |= {name: draw.choice(choices) for name, choices in self.values.items()}
        return {name: str(value) for name, value in found.items()}


def filled(text: str, values: dict[str, str]) -> str:
    """Put the values in place of their variables. Those of a shell stay."""
    return Template(text.replace("$$", "$$$$")).safe_substitute(values).strip()


def catalogue() -> dict[str, Incident]:
    """Name -> incident: ours, and those in a teacher's folder. Raises UsageError."""
    paths: dict[str, Path] = {}
    for folder in (NOTEBOOKS, *manifests.list_teacher_folders()):
        for path in sorted(folder.glob("incidents/[!.]*.toml")):
            if paths.setdefault(path.stem, path) != path:
                raise UsageError(f"{path} has the name of {paths[path.stem]}", fix="rename it")
    return {name: _read(path, paths) for name, path in sorted(paths.items())}


def find(name: str) -> Incident:
    """Raises UsageError for an unknown name."""
    known = catalogue()
    if name not in known:
        raise make_unknown_name_error("incident", name, known, see="halab incident list")
    return known[name]


def _read(path: Path, others: dict[str, Path]) -> Incident:
    try:
        given = toml_files.parse(path.read_bytes())
        parts = []
        for name in given.get("causes", ()):
            if name not in others:
                raise ValueError(f"causes: {name} is no incident without causes of its own")
            parts.append(_read(others[name], {}))
        for part in reversed(parts):
            fault = f"{part.fault.strip()}\n{part.trigger}"  # its trigger may undo the next fault
            texts = {"fault": fault, "repair": part.repair, "debriefing": part.debriefing}
            for key, text in texts.items():
                given[key] = f"{text.strip()}\n\n{given.get(key, '')}".strip()
            given["logs"] = [*part.logs, *given.get("logs", ())]
            given["values"] = part.values | given.get("values", {})
        found = Incident.model_validate(given | {"name": path.stem})
        if found.after not in manifests.read_all():
            raise ValueError(f"after: {found.after} is no chapter")
        return found
    except (ValueError, TypeError) as error:
        why = describe_first_problem(error) if isinstance(error, ValidationError) else error
        raise UsageError(f"{path}: {why}", fix="correct it; see docs/incidents.md") from None
