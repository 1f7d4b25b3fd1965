"""Read a command line of papermill, and choose the lab that its parameters ask for."""

import os
import shlex
from base64 import b64decode
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

lazy import yaml
lazy from papermill.cli import papermill

from halab.core.errors import UsageError
from halab.core.settings import PREFIX, load
from halab.host.lab_host import Host

#: A chapter's parameter -> the setting that it chooses.
SETTINGS = {"lab_name": "name", "engine": "engine", "nodes": "nodes"}


def parsed(command: Sequence[str]) -> dict[str, Any]:
    """papermill's arguments by their names; empty for another program."""
    names = [Path(word).name for word in command[:3]]  # Python and its `-m` may come first
    if "papermill" not in names or not names[0].startswith(("python", "papermill")):
        return {}
    words = list(command[names.index("papermill") + 1 :])
    return papermill.make_context("papermill", words, resilient_parsing=True).params


def _parameters(given: dict[str, Any]) -> dict[str, object]:
    """The notebook's parameters. A later source overrides an earlier one, as in papermill."""
    found: dict[str, object] = {}
    with suppress(OSError, ValueError, TypeError, yaml.YAMLError):  # papermill reports these
        texts = [b64decode(text) for text in given["parameters_base64"] or ()]
        texts += [Path(name).read_bytes() for name in given["parameters_file"] or ()]
        for text in [*texts, *(given["parameters_yaml"] or ())]:
            found.update(yaml.safe_load(text) or {})
    return found | dict(given["parameters"] or ()) | dict(given["parameters_raw"] or ())


def _before_chdir(file: str, cwd: str) -> Path:
    """Find a file that papermill read before it followed `--cwd` to here. Raises UsageError."""
    if os.path.isabs(file):
        return Path(file)
    here = Path.cwd()
    starts = [Path(os.environ.get("PWD", here))]  # only a shell keeps this variable up to date
    if not os.path.isabs(cwd):
        starts += [here, *here.parents]
    for start in starts:
        if (start / cwd).resolve() == here and (start / file).exists():
            return start / file
    raise UsageError(
        f"the kernel cannot find {file} after --cwd, so it does not know which lab you ask for",
        fix="name that file by its full path",
    )


def choose_lab(command: Sequence[str], prefix: str = "", *, running: bool = False) -> None:
    """If this is papermill, set the variables of the lab that its parameters ask for.

    Raises UsageError if that lab has other settings. `prefix` stood before the command.
    `running`: that papermill has started this process.
    """
    if not (given := parsed(command)):
        return
    if running and given["cwd"]:
        files = given["parameters_file"] or ()
        given["parameters_file"] = [
            _before_chdir(one, given["cwd"]) for one in files if "://" not in one
        ]
    asked = {}
    for name, value in _parameters(given).items():
        if name in SETTINGS and str(value) != "None":
            setting = SETTINGS[name]
            asked[setting] = str(value)
            os.environ[PREFIX + setting.upper()] = str(value)
    host = Host(load())
    if not (record := host.readable_record):
        return
    for key in ("engine", "nodes"):
        has, name = str(record.settings[key]), host.settings.name
        if asked.get(key, has) != has:
            again = shlex.join([*command, "-r", "lab_name", f"{key}-{asked[key]}"])
            problem = f"lab {name} has {key}={has}, but you ask for {key}={asked[key]}"
            raise UsageError(problem, fix=f"use a second lab: {prefix}{again}")
        if has != str(
            getattr(host.settings, key)
        ):  # a parameter that is None takes the lab's value
            os.environ.setdefault(PREFIX + key.upper(), has)
