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

    def draw_values(self, seed: int, settings: Settings) -> dict[str, str]:
        """Return variable -> value. The seed picks the nodes' roles, and one of each `values`."""
        generator = random.Random(f"{self.name} {seed}")  # not for secrets
        nodes = generator.sample(
            [node.name for node in settings.identities], min(settings.nodes, 3)
        )
        variables = settings.names | {"ACTIVE": nodes[0], "SPARE": nodes[1], "THIRD": nodes[-1]}
        variables |= {name: generator.choice(choices) for name, choices in self.values.items()}
        return {name: str(value) for name, value in variables.items()}


def fill_in(text: str, values: dict[str, str]) -> str:
    """Replace the variables of `values` in a text. Others, and `$$`, stay for the shell."""
    return Template(text.replace("$$", "$$$$")).safe_substitute(values).strip()


def read_catalogue() -> dict[str, Incident]:
    """Return name -> incident, for ours and for those in a teacher's folder. Raises UsageError."""
    paths: dict[str, Path] = {}
    for folder in (NOTEBOOKS, *manifests.list_teacher_folders()):
        for path in sorted(folder.glob("incidents/[!.]*.toml")):
            if paths.setdefault(path.stem, path) != path:
                raise UsageError(f"{path} has the name of {paths[path.stem]}", fix="rename it")
    return {name: _read_incident(path, paths) for name, path in sorted(paths.items())}


def find(name: str) -> Incident:
    """Return the incident with this name. Raises UsageError if there is none."""
    known = read_catalogue()
    if name not in known:
        raise make_unknown_name_error("incident", name, known, see="halab incident list")
    return known[name]


def _read_incident(path: Path, cause_paths: dict[str, Path]) -> Incident:
    """Read an incident's file. Raises UsageError.

    An incident with `causes` is made of those other incidents, whose texts come before its own.
    `cause_paths` maps the name of each possible cause to its file.
    """
    try:
        fields = toml_files.parse(path.read_bytes())
        causes = []
        for name in fields.get("causes", ()):
            if name not in cause_paths:
                raise ValueError(f"causes: {name} is no incident without causes of its own")
            causes.append(_read_incident(cause_paths[name], {}))
        for cause in reversed(causes):
            # A cause's trigger runs right after its fault. Later, it might undo the next fault.
            fault = f"{cause.fault.strip()}\n{cause.trigger}"
            texts = {"fault": fault, "repair": cause.repair, "debriefing": cause.debriefing}
            for key, text in texts.items():
                fields[key] = f"{text.strip()}\n\n{fields.get(key, '')}".strip()
            fields["logs"] = [*cause.logs, *fields.get("logs", ())]
            fields["values"] = cause.values | fields.get("values", {})
        incident = Incident.model_validate(fields | {"name": path.stem})
        if incident.after not in manifests.read_all():
            raise ValueError(f"after: {incident.after} is no chapter")
        return incident
    except (ValueError, TypeError) as error:
        reason = describe_first_problem(error) if isinstance(error, ValidationError) else error
        raise UsageError(f"{path}: {reason}", fix="correct it; see docs/incidents.md") from None
