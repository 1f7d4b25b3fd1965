"""The names and addresses of a student's own cluster, which differ from student to student."""

import json
import random
import re
from collections import Counter
from copy import deepcopy
from functools import lru_cache

from pydantic import BaseModel
lazy from nbformat import NotebookNode

from halab.core.settings import PREFIX, Settings

#: With these words the names of a student's nodes begin: stars, in the spelling of the IAU.
STARS = (
    "acrux adhara albireo alcor aldebaran algol alhena alioth alkaid almach alnair alnilam "
    "alphard altair ankaa antares arcturus atria bellatrix betelgeuse canopus capella castor "
    "deneb denebola dubhe electra elnath fomalhaut gacrux hadar hamal izar kochab maia markab "
    "megrez menkar merak mimosa mintaka mira mizar nunki polaris pollux procyon regulus rigel "
    "sadr saiph scheat shaula sirius spica tarazed thuban unukalhai vega wezen"
).split()


class Variant(BaseModel):
    """Settings of one student's lab (`halab.core.settings`); by default, the handbook's."""

    node_name: str = Settings.model_fields["node_name"].default
    subnet: str = str(Settings.model_fields["subnet"].default)
    virtual_ip: str = str(Settings.model_fields["virtual_ip"].default)
    token_timeout: int = Settings.model_fields["token_timeout"].default

    @classmethod
    def of(cls, student: str) -> Variant:
        """The variant of a student, always the same for the same id."""
        draw = random.Random(student)  # not for secrets
        network = f"192.168.{draw.randint(1, 254)}"
        return cls(
            node_name=draw.choice(STARS),
            subnet=f"{network}.0/24",
            virtual_ip=f"{network}.{draw.randint(100, 199)}",
            # Chapter 06 doubles the token, and its checks limit the time of a failover.
            token_timeout=draw.randrange(1000, 1101, 10),
        )

    @classmethod
    def of_lab(cls, settings: Settings) -> Variant:
        """The variant that a lab has. Chapters draw their tasks from it."""
        return cls(**settings.model_dump(mode="json", include=set(cls.model_fields)))

    @classmethod
    def in_notebook(cls, notebook: NotebookNode) -> Variant:
        """The variant for which a notebook was made; the default for values that no lab takes."""
        about = notebook.metadata.get("halab")
        about = about if isinstance(about, dict) else {}
        found = {key: about[key] for key in cls.model_fields if key in about}
        if not found:  # some editors remove the metadata, so we count names such as "vega01"
            words = re.findall(r"\b([a-z]+)01\b", " ".join(cell.source for cell in notebook.cells))
            names = Counter(word for word in words if word in STARS or word == "pacemaker")
            found = {"node_name": names.most_common(1)[0][0]} if names else {}
        try:
            _validate(json.dumps(found))
            return cls(**found)
        except ValueError:
            return cls()

    @property
    def environment(self) -> dict[str, str]:
        """The variables that give a lab these settings."""
        return {f"{PREFIX}{key.upper()}": str(value) for key, value in self.model_dump().items()}

    @property
    def toml(self) -> str:
        """The same settings as `halab.toml`."""
        return "".join(f"{key} = {json.dumps(value)}\n" for key, value in self.model_dump().items())


@lru_cache(maxsize=256)
def _validate(settings: str) -> None:
    """Raise ValueError unless a lab takes this JSON. Settings are slow to make, hence the cache."""
    Settings(**json.loads(settings))


def renamed(text: str, node_name: str) -> str:
    """Replace the names of the nodes and of the cluster in a text of the course."""
    if node_name == Variant().node_name:
        return text
    text = text.replace("cluster_name: halab", f"cluster_name: {node_name}")
    return re.sub(r"pacemaker(?=0\d)", node_name, text)


def undo_renamed(text: str, node_name: str) -> str:
    """Undo `renamed`."""
    text = text.replace(f"cluster_name: {node_name}", "cluster_name: halab")
    return re.sub(rf"{re.escape(node_name)}(?=0\d)", "pacemaker", text)


def adapted(notebook: NotebookNode, node_name: str) -> NotebookNode:
    """Return a chapter of the course with other names of the nodes."""
    made = deepcopy(notebook)
    for cell in made.cells:
        cell.source = renamed(cell.source, node_name)
    return made
