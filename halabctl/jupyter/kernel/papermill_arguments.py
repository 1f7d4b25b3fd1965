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


def parse(command: Sequence[str]) -> dict[str, Any]:
    """Return papermill's arguments by their names; empty if the command is another program."""
    names = [Path(word).name for word in command[:3]]  # Python and its `-m` may come first
    if "papermill" not in names or not names[0].startswith(("python", "papermill")):
        return {}
    words = list(command[names.index("papermill") + 1 :])
    return papermill.make_context("papermill", words, resilient_parsing=True).params


def _read_parameters(arguments: dict[str, Any]) -> dict[str, object]:
    """Return the notebook's parameters. As in papermill, later sources override earlier ones."""
    parameters: dict[str, object] = {}
    with suppress(OSError, ValueError, TypeError, yaml.YAMLError):  # papermill reports these
        texts = [b64decode(text) for text in arguments["parameters_base64"] or ()]
        texts += [Path(name).read_bytes() for name in arguments["parameters_file"] or ()]
        for text in [*texts, *(arguments["parameters_yaml"] or ())]:
            parameters.update(yaml.safe_load(text) or {})
    return (
        parameters | dict(arguments["parameters"] or ()) | dict(arguments["parameters_raw"] or ())
    )


def _find_file_before_chdir(file: str, cwd: str) -> Path:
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
    """If the command is papermill, set the variables of the lab that its parameters ask for.

    Raises UsageError if that lab has other settings. Its advice repeats the command after `prefix`.
    `running` means that this papermill has started our process, and may have changed its folder.
    """
    if not (arguments := parse(command)):
        return
    if running and arguments["cwd"]:
        files = arguments["parameters_file"] or ()
        arguments["parameters_file"] = [
            _find_file_before_chdir(file, arguments["cwd"]) for file in files if "://" not in file
        ]
    wanted = {}
    for name, value in _read_parameters(arguments).items():
        if name in SETTINGS and str(value) != "None":
            setting = SETTINGS[name]
            wanted[setting] = str(value)
            os.environ[PREFIX + setting.upper()] = str(value)
    host = Host(load())
    if not (record := host.readable_record):
        return
    for key in ("engine", "nodes"):
        actual, name = str(record.settings[key]), host.settings.name
        if wanted.get(key, actual) != actual:
            second_command = shlex.join([*command, "-r", "lab_name", f"{key}-{wanted[key]}"])
            problem = f"lab {name} has {key}={actual}, but you ask for {key}={wanted[key]}"
            raise UsageError(problem, fix=f"use a second lab: {prefix}{second_command}")
        if actual != str(
            getattr(host.settings, key)
        ):  # a parameter that is None takes the lab's value
            os.environ.setdefault(PREFIX + key.upper(), actual)
