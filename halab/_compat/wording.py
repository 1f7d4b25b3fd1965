"""Sentences of a chapter that differ between containers and virtual machines.

Students' copies of chapter 01 from halab 0.1 and 0.2 show them. `templates/words.toml` has their
Markdown: subject -> engine -> text.
"""

from __future__ import annotations

import tomllib
from typing import TYPE_CHECKING

from halab.core.errors import unknown
from halab.core.paths import TEMPLATES

if TYPE_CHECKING:
    from IPython.display import Markdown

    from halab.lab.lab import Lab


def texts() -> dict[str, dict[str, str]]:
    """Return subject -> engine -> text."""
    return tomllib.loads((TEMPLATES / "words.toml").read_text())


def of(lab: Lab, subject: str) -> Markdown:
    """Return the text about a subject for the engine of this lab.

    Raises UsageError for an unknown subject.
    """
    from IPython.display import Markdown

    known = texts()
    if subject not in known:
        raise unknown("subject", subject, known)
    return Markdown(known[subject][lab.settings.engine].strip())
