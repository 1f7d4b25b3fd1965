"""Each command that the course shows for real servers, or with pcs, has a test that runs it."""

import ast
import re
from pathlib import Path

import nbformat
import pytest

from halab.course import chapters
from halabctl.editions import pcs
from tests.live import pcs_commands, test_further
from tests.real_servers import SHELL, Section, names_in

NUMBERS = [name[:2] for name in chapters.names() if name != "09-exam"]
#: Helpers that only watch, draw, or break the cluster for a drill. A reader needs no commands for
#: them. A wait is here only if the commands for another helper of its cell cover it.
ONLY_IN_THE_LAB = """
    halab.until.idle tools.left_out tools.until_balanced tools.require_empty_nodes
    tools.start_fence_device tools.connected tools.ready_pair
""".split()
ON_PCS = ("14-two-nodes", "15-storage")


@pytest.fixture(params=NUMBERS)
def section(request):
    return Section(request.param)


def test_each_block_is_typed_or_marked_as_not_tried(section):
    typed = [step.commands for step in section.steps()]
    typed += [step.commands for step in section.written() if step.where == SHELL]
    assert typed
    for cell in section.cells:
        for kind, block in re.findall(r"(?s)```(\w+)\n(.*?)```", cell.source):
            assert block in typed if kind == "bash" else "not tried" in cell.source, cell.id


def test_what_a_helper_does_is_shown_as_commands(section):
    replaced = {name for step in section.written() for name in step.anchors}
    called = {name for cell in section.followed() for name in names_in(cell) if "." in name}
    assert called - replaced - set(ONLY_IN_THE_LAB) == set()


def test_each_later_chapter_sends_its_reader_through_its_cells(section):
    assert bool(section.followed()) == (section.name >= "10" and "16" not in section.name)


def arguments(function):
    """The texts that tests/live/test_pcs.py gives to one of its functions."""
    found = []
    for call in ast.walk(
        ast.parse(Path(pcs_commands.__file__).with_name("test_pcs.py").read_text())
    ):
        if isinstance(call, ast.Call) and ast.unparse(call.func) == function:
            texts = [one for one in call.args if isinstance(one, ast.Constant | ast.JoinedStr)]
            found.append(re.sub(r"\{.*?\}", "word", ast.unparse(texts[0]).lstrip("f")[1:-1]))
    return found


def test_each_pcs_form_of_the_table_and_of_the_text_is_run():
    commands = pcs_commands.COMMANDS + arguments("tool")
    for name in test_further.NAMES:
        for cell in test_further.hand_in(name, "crm").cells:
            commands += pcs.find_commands(cell.source) if cell.source.startswith("%%node") else []
    run = {pcs.find(command).pcs for command in commands} | set(arguments("shown"))
    assert {pair.pcs for pair in pcs.read_pairs() if pair.pcs} - run == set()

    texts = [pair.note for pair in pcs.read_pairs()]
    for name in set(chapters.names()) - set(ON_PCS):
        texts += [cell.source for cell in nbformat.read(chapters.path(name), as_version=4).cells]
    named = set(re.findall(r"`(pcs [^`]+)`", "\n".join(texts)))
    assert named and [one for one in named if not any(form.startswith(one) for form in run)] == []


def test_the_chapters_with_pcs_run_each_command_that_their_text_names():
    cells = [cell for name in ON_PCS for cell in nbformat.read(chapters.path(name), 4).cells]
    code = "\n".join(cell.source for cell in cells if cell.cell_type == "code")
    code = code.replace("$new ", "pcs ")
    text = "\n".join(cell.source for cell in cells if cell.cell_type == "markdown")
    named = set(re.findall(r"`(pcs [a-z -]*?)(?: --help| [A-Z][^`]*)?`", text))
    assert len(named) > 10 and [one for one in named if one not in code] == []
