"""The real command line accepts each `halab` command in the manual. No command is run."""

import re
import shlex
from itertools import takewhile

import click
import pytest

from halab.core.errors import UsageError
from halab.core.paths import ROOT
from halabctl.classroom.request import Request
from halabctl.cli import refusals
from halabctl.cli.main import main

PAGES = [
    "README.md",
    "CONTRIBUTING.md",
    "tests/README.md",
    *sorted(f"docs/{page.name}" for page in ROOT.glob("docs/*.md")),
]
FENCE = re.compile(r"(?ms)^```(\S*)\n(.*?)^```")
COMMAND = re.compile(
    r"(?:^|&& |; )(?:sudo |\w+=\S+ )*(?:(?:\S*bin/)?halab|install/guest/halab) (?=(.+))"
)
#: Real values for placeholders, and for the teacher's own chapter in docs/chapters.md.
EXAMPLES = {"N": "1", "NUMBER": "1", "50": "05", "01-07,50": "01-07,12"}


def commands(text):
    """Yield the arguments of each command, and whether it stands in a sentence."""
    blocks = [code for kind, code in FENCE.findall(text) if kind in ("", "sh", "bash")]
    prose = FENCE.sub(lambda fence: fence[2] if fence[1].startswith("{") else "", text)
    blocks += re.findall(r"(?m)(?:^ {4}.*\n?)+", prose)
    lines = [line for block in blocks for line in block.replace("\\\n", " ").splitlines()]
    for pieces, inline in ((lines, False), (re.findall(r"`([^`]+)`", prose), True)):
        for piece in pieces:
            for rest in COMMAND.findall(" ".join(piece.split())):
                lexer = shlex.shlex(rest, posix=True, punctuation_chars=True)
                lexer.whitespace_split = True
                words = list(takewhile(lambda word: word not in ("&&", ";", "|", ">"), lexer))
                if "[OPTIONS]" not in words:  # a line of usage, which click wrote
                    yield [EXAMPLES.get(word, word) for word in words], inline


def parse(words, inline):
    """Raise the error with which halab would refuse these arguments."""
    command, context = main, click.Context(main)
    while isinstance(command, click.Group) and words and not words[0].startswith("-"):
        _, command, words = command.resolve_command(context, words)
    # A sentence may just name a command or an option, as in "`halab grade --roster` reports".
    options = {name for one in command.get_params(context) for name in one.opts}
    if inline and set(words) <= options:
        return
    with command.make_context(command.name, list(words), parent=context) as parsed:
        refusals.refuse_wrong_use()  # `run` keeps its error until it has recorded it
    values = parsed.params
    if command.name == "grade":  # it checks the combination of its options after click
        del values["as_json"]
        Request(**values).refuse_wrong_use()


def refused(text):
    found = []
    for words, inline in commands(text):
        try:
            parse(words, inline)
        except (click.UsageError, UsageError) as error:
            found.append(f"halab {shlex.join(words)}: {error}")
    return found


@pytest.fixture(autouse=True)
def teachers_folder(tmp_path, monkeypatch):
    """Work in a private folder with earlier results, as the examples assume."""
    (tmp_path / "results").mkdir()
    (tmp_path / "results" / "class.json").touch()
    (tmp_path / "halab.toml").touch()  # conftest.py names it in HALAB_CONFIG
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(
        "halabctl.root_side.isolation.student_mounts.is_visible", lambda path: False
    )


@pytest.mark.parametrize("page", PAGES)
def test_halab_accepts_each_command_of_a_page(page):
    assert refused((ROOT / page).read_text()) == []


@pytest.mark.parametrize(
    "text",
    [
        "Run `halab grade hand-ins\n--to 09`.",
        "Run `sudo .venv/bin/halab doctor --all`.",
        "```sh\nhalab incident begin  # a comment\n```",
        "```{warning}\nRun `halab start`.\n```",
        "    halab reset",
        "    halab up && HALAB_NAME=other halab down now",
        "    halab run \\\n        --labs many",
        "    install/guest/halab submit",
    ],
)
def test_a_wrong_command_is_found(text):
    assert len(refused(text)) == 1
