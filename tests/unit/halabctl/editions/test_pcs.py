import re

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_notebook

from halab.course import chapters, exercises
from halabctl.editions import pcs, student_edition

CELLS = [
    cell
    for name in chapters.names()
    if name != "09-exam"  # it has a whole solution with pcs
    for cell in nbformat.read(chapters.path(name), as_version=4).cells
]
COMMANDS = [c for cell in CELLS if cell.cell_type == "code" for c in pcs.find_commands(cell.source)]
#: What the text of the chapters names: `crm ra info`, `crm configure order NAME KIND: FIRST THEN`.
NAMED = re.findall(
    r"`(?:halab ssh \w+ )?(crm [^ `]+ [^`]+)`",
    "\n".join(cell.source for cell in CELLS if cell.cell_type == "markdown"),
)
#: The pairs for commands that no cell runs.
ONLY_NAMED = (
    "crm ra list ocf PROVIDER",
    "crm help resource",
    "crm help node",
    "crm help cluster",
    "crm configure help COMMAND",
    "crm cluster init",
    "crm cluster init qdevice --qnetd-hostname SERVER",
    "crm cluster join",
    "crm cluster remove NODE",
    "crm cluster crash_test",
)


def test_every_command_of_the_chapters_has_its_pair() -> None:
    assert len(COMMANDS) > 50
    for command in COMMANDS:
        assert pcs.find(command)


def test_no_crm_command_of_a_cell_is_overlooked() -> None:
    """Each `crm` before a space is part of a command, except inside a loop."""
    code = [cell.source for cell in CELLS if cell.cell_type == "code"]
    text = "\n".join(source for source in code if " --shadow " not in source)
    assert len(re.findall(r"(?<!    )(?<!crm: )\bcrm ", text)) == len(COMMANDS)


@pytest.mark.parametrize("named", sorted(set(NAMED)))
def test_every_command_that_the_text_names_has_its_pair(named: str) -> None:
    start = " ".join(named.split()[:3])
    assert [pair for pair in pcs.read_pairs() if pair.crm.startswith(start)]


def test_no_pair_is_unused() -> None:
    used = {pcs.find(command).crm for command in COMMANDS}
    assert {pair.crm for pair in pcs.read_pairs()} - used == set(ONLY_NAMED)
    starts = {" ".join(named.split()[:3]) for named in NAMED}
    assert {" ".join(crm.split()[:3]) for crm in ONLY_NAMED} <= starts


def test_a_pair_without_a_pcs_command_says_why() -> None:
    assert all(pair.pcs or pair.note for pair in pcs.read_pairs())


@pytest.mark.parametrize(
    ("crm", "expected"),
    [
        ("crm configure property a=b c=d", "pcs property set a=b c=d"),
        ("crm --force configure delete likes", "pcs constraint delete likes"),
        ("crm --force configure delete Typo", "pcs stonith delete Typo"),
        ("crm configure delete WebSite", "pcs resource delete WebSite"),
        ("crm node standby %s", "pcs node standby NODE"),
        ("crm resource param Liar set a b:5", "pcs stonith update Liar a=b:5"),
        ("crm resource param Liar set a %s:5", "pcs stonith update Liar a=VALUE"),
        (
            'crm configure primitive Typo stonith:fence_x params a="$b"   op monitor interval=1',
            'pcs stonith create Typo fence_x a="$b" op monitor interval=1',
        ),
    ],
)
def test_the_pcs_command_has_the_words_of_the_crm_command(crm: str, expected: str) -> None:
    assert pcs.find(crm).translate(crm) == expected


def test_an_unknown_command_is_an_error() -> None:
    with pytest.raises(LookupError, match="crm script"):
        pcs.find("crm script run health")


def test_commands_are_found_behind_line_ends_pipes_and_in_python() -> None:
    shell = "%%node x\ncrm a \\\n    b | grep c\n  echo crm d\ncrm e > /dev/null 2>&1\ncrm f 2> g"
    assert pcs.find_commands(shell) == ["crm a b", "crm e", "crm f"]
    assert pcs.find_commands('node.check_output("crm node online %s", x)') == ["crm node online %s"]


SOLVED = f"""\
%%node pacemaker01
{exercises.BEGIN}
crm configure property a=b
{exercises.END}
crm configure show type:property"""


@pytest.mark.parametrize(("solved", "first"), [(False, "NAME=VALUE…"), (True, "a=b")])
def test_a_fold_below_an_exercise_does_not_give_it_away(solved: bool, first: str) -> None:
    notebook = new_notebook(cells=[new_code_cell("1 + 1"), new_code_cell(SOLVED, id="x")])
    made = pcs.add_folds(notebook, solved)
    assert [cell.cell_type for cell in made.cells] == ["code", "code", "markdown"]
    assert f"```shell\npcs property set {first}\npcs property config\n```" in made.cells[2].source
    assert len(notebook.cells) == 2


@pytest.mark.parametrize("solved", [False, True])
def test_the_pcs_commands_set_each_variable_that_is_not_the_labs(solved):
    own = []
    for cell in pcs.add_folds(new_notebook(cells=CELLS), solved).cells:
        for code in re.findall(r"(?s)With pcs</summary>\s+```shell\n(.*?)```", cell.source):
            for name in re.findall(r"\$\{?([a-z]\w*)", code):
                own.append(name)
                assert re.search(rf"(?m)^{name}=|for {name} in ", code), cell.id
    assert "node" in own and ("map" in own) == solved


@pytest.mark.parametrize("solved", [False, True])
def test_a_fold_does_not_give_away_a_variable_of_the_solution(solved):
    source = f"%%node x\n{exercises.BEGIN}\nn=secret\n{exercises.END}\ncrm node online $n"
    fold = pcs.add_folds(new_notebook(cells=[new_code_cell(source)]), solved).cells[1]
    assert ("n=secret" in fold.source) == solved


def test_a_cell_with_a_command_that_has_no_pair_gets_no_fold() -> None:
    cell = new_code_cell("%%node pacemaker01\ncrm node online x\ncrm script run health")
    assert pcs.add_folds(new_notebook(cells=[cell])).cells == [cell]


@pytest.mark.parametrize("name", chapters.names())
def test_a_students_chapter_has_a_fold_below_each_cell_with_crm(name: str) -> None:
    complete = student_edition.read(name)
    cells = student_edition.make_student_chapter(complete, name).cells
    folds = [cell.id for cell in cells if "<summary>With pcs</summary>" in cell.source]
    code = [cell for cell in complete.cells if cell.cell_type == "code"]
    secret = ("diagnose", "incident", "exam")
    code = [cell for cell in code if cell.metadata.get("halab", {}).get("kind") not in secret]
    assert folds == [f"pcs-{cell.id}" for cell in code if pcs.find_commands(cell.source)]
