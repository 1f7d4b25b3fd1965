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
    def for_student(cls, student: str) -> Variant:
        """Return a student's variant, which is always the same for the same id."""
        generator = random.Random(student)  # not for secrets
        network = f"192.168.{generator.randint(1, 254)}"
        return cls(
            node_name=generator.choice(STARS),
            subnet=f"{network}.0/24",
            virtual_ip=f"{network}.{generator.randint(100, 199)}",
            # Chapter 06 doubles the token, and its checks limit the time of a failover.
            token_timeout=generator.randrange(1000, 1101, 10),
        )

    @classmethod
    def from_settings(cls, settings: Settings) -> Variant:
        """Return the variant of a lab with these settings. Chapters draw their tasks from it."""
        return cls(**settings.model_dump(mode="json", include=set(cls.model_fields)))

    @classmethod
    def from_notebook(cls, notebook: NotebookNode) -> Variant:
        """Return the variant for which a notebook was made; the default if that is invalid."""
        metadata = notebook.metadata.get("halab")
        metadata = metadata if isinstance(metadata, dict) else {}
        values = {key: metadata[key] for key in cls.model_fields if key in metadata}
        if not values:  # some editors remove the metadata, so we count names such as "vega01"
            words = re.findall(r"\b([a-z]+)01\b", " ".join(cell.source for cell in notebook.cells))
            name_counts = Counter(word for word in words if word in STARS or word == "pacemaker")
            values = {"node_name": name_counts.most_common(1)[0][0]} if name_counts else {}
        try:
            _validate(json.dumps(values))
            return cls(**values)
        except ValueError:
            return cls()

    @property
    def environment(self) -> dict[str, str]:
        """The variables that give a lab these settings."""
        return {f"{PREFIX}{key.upper()}": str(value) for key, value in self.model_dump().items()}

    @property
    def toml(self) -> str:
        """These settings as the text of `halab.toml`."""
        return "".join(f"{key} = {json.dumps(value)}\n" for key, value in self.model_dump().items())


@lru_cache(maxsize=256)
def _validate(settings_json: str) -> None:
    """Raise ValueError unless this JSON holds valid settings. Cached, because that is slow."""
    Settings(**json.loads(settings_json))


def rename_nodes(text: str, node_name: str) -> str:
    """Replace the names of the nodes and of the cluster in a text of the course."""
    if node_name == Variant().node_name:
        return text
    text = text.replace("cluster_name: halab", f"cluster_name: {node_name}")
    return re.sub(r"pacemaker(?=0\d)", node_name, text)


def restore_default_names(text: str, node_name: str) -> str:
    """Give the nodes and the cluster in a student's text the names that the course uses."""
    text = text.replace(f"cluster_name: {node_name}", "cluster_name: halab")
    return re.sub(rf"{re.escape(node_name)}(?=0\d)", "pacemaker", text)


def rename_nodes_in_notebook(notebook: NotebookNode, node_name: str) -> NotebookNode:
    """Return a copy of a chapter with other names for the nodes."""
    copy = deepcopy(notebook)
    for cell in copy.cells:
        cell.source = rename_nodes(cell.source, node_name)
    return copy
