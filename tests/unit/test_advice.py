"""The commands, options, targets and functions that our messages, chapters and pages name exist."""

import ast
import re

import nbformat
import pytest

import halab
from halab.core.paths import ROOT
from halabctl.cli.main import main
from tests.source import MAKEFILE

TARGETS = re.findall(r"(?m)^([a-z][\w -]*):(?!=)", MAKEFILE)
#: A command begins after a quote, in an indented line, or after a word that introduces it.
BEFORE = r'(?:[`"]|^    |bin/|\b(?:fix:|do:|Example:|then|or|&&) |; )'
COMMAND = re.compile(rf'(?m){BEFORE}halab ([a-z]+)([^`"\n;,&|)#]*)')
TARGET = re.compile(r"(?m)(?:`|^    |fix: )make ([a-z-]+)(?=`|$|,|  | [A-Z]+=)")
CALL = re.compile(r"(?<![\w./])halab((?:\.\w+)+)\(")


def wrong(text):
    """What this text names, though it does not exist."""
    found = [name for name in TARGET.findall(text) if name not in " ".join(TARGETS).split()]
    for name, rest in COMMAND.findall(text):
        if name not in main.commands:
            if name != "has" and not re.match(r" [a-z]+\b", rest):  # else a sentence about halab
                found.append(name)
            continue
        options = ["--help"]
        command = main.commands[name]
        if hasattr(command, "commands") and (words := rest.split()):
            if words[0] not in command.commands:
                found.append(words[0])
            command = command.commands.get(words[0], command)
        for parameter in command.params:
            options += parameter.opts + parameter.secondary_opts
        own = "" if name == "ssh" else re.split(" -- | halab ", rest)[0]
        found += [one for one in re.findall(r"--[a-z-]+", own) if one not in options]
    for path in CALL.findall(text):
        name, *inner = path[1:].split(".")  # other names need an import of their own
        if name not in halab.__all__ or not all(hasattr(getattr(halab, name), x) for x in inner):
            found.append(path)
    return found


def texts(path):
    if path.suffix == ".ipynb":
        return [cell.source for cell in nbformat.read(path, as_version=4).cells]
    if path.suffix != ".py":
        return [path.read_text()]
    found = []
    nodes = list(ast.walk(ast.parse(path.read_text())))
    fixes = [node.value for node in nodes if isinstance(node, ast.keyword) and node.arg == "fix"]
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            # Elsewhere, `make` is a verb, and code imports what it calls.
            if node in fixes or node.value.startswith("halab "):
                found.append(f"fix: {node.value}")
            elif not node.value.startswith("import "):
                found.append(node.value)
    return found


@pytest.mark.parametrize(
    "pattern",
    [
        "halab*/**/*.py",
        "halab*/templates/*.j2",
        "checks/*/*.py",
        "notebooks/*.*",
        "docs/*.md",
        "CONTRIBUTING.md",
        "README.md",
    ],
)
def test_what_we_advise_exists(pattern):
    paths = [path for path in ROOT.glob(pattern) if path.is_file()]
    assert paths
    assert [(path.name, one) for path in paths for text in texts(path) for one in wrong(text)] == []


@pytest.mark.parametrize(
    "text",
    [
        "do chapter 07, or call halab.lab.fencing_setup.enable(lab)",
        "fix: halab down, then halab start",
        "run `halab up --full`",
        "run `make everything`",
    ],
)
def test_wrong_advice_is_found(text):
    assert len(wrong(text)) == 1
