"""What a notebook shows for an interrupt, a name that an earlier cell makes, pasted characters."""

import pytest
from IPython.core.interactiveshell import InteractiveShell

from halab.core.errors import UsageError
from halab.desk import cell_errors


@pytest.fixture
def shell() -> InteractiveShell:
    shell = InteractiveShell()
    cell_errors.install(shell)
    return shell


def test_an_interrupt_is_shown_in_one_line(
    shell: InteractiveShell, capsys: pytest.CaptureFixture[str]
) -> None:
    result = shell.run_cell("def deep():\n    raise KeyboardInterrupt\ndeep()")
    assert isinstance(result.error_in_exec, KeyboardInterrupt)
    assert capsys.readouterr().out.strip() == cell_errors.INTERRUPTED


@pytest.mark.parametrize("name", ["lab", "first", "tools", "halab"])
def test_a_name_of_an_earlier_cell_is_explained(
    shell: InteractiveShell, capsys: pytest.CaptureFixture[str], name: str
) -> None:
    assert isinstance(shell.run_cell(f"print({name}.x)").error_in_exec, NameError)
    said = cell_errors.NOT_DEFINED_YET if name == "first" else cell_errors._NOT_CONNECTED
    assert capsys.readouterr().out.strip() == said.format(name=name)


@pytest.mark.parametrize(
    ("cell", "kind", "said"),
    [
        ("halab.predict(helps=false)", NameError, "Python writes False, not false."),
        ("halab.predict(helps=Yes)", NameError, "Python writes True, not Yes."),
        ("hlab.lab()", NameError, "the name hlab (did you mean halab?)."),
        ("halab.predict(holder=pacemaker02)", NameError, "A text needs quotes."),
        ("halab.chek('05')", AttributeError, "There is no chek (did you mean check?)"),
        ("halab.incident.hnt()", AttributeError, "(did you mean hint?)"),
        ("halab.incident.start(levl=1)", TypeError, "unexpected keyword argument 'levl'"),
        ("halab.faults.power_cut()", TypeError, "missing 1 required positional argument"),
        ("halab.predict(seconds=10 s)", SyntaxError, "Python cannot read line 1"),
        ("'a' + 1", TypeError, "Can only concatenate"),
        ("halab.incident.start(level=4)", UsageError, "There is no level 4.\nWhat to do: "),
        ("halab.incident.start(seed=-1)", UsageError, "-1 is no seed."),
        ("halab.reset(99)", UsageError, 'Unknown chapter "99"'),
    ],
)
def test_a_slip_is_a_sentence_and_keeps_its_type(shell, capsys, cell, kind, said):
    shell.run_cell("import halab")
    result = shell.run_cell(cell)
    assert type(result.error_in_exec or result.error_before_exec) is kind
    shown = capsys.readouterr().out
    assert said in shown and "Error" not in shown and "Traceback" not in shown


def test_wrong_use_of_a_magic_is_a_sentence(shell, capsys):
    shell.run_cell("%%nod pacemaker01\ntrue")
    assert capsys.readouterr().out == "Cell magic `%%nod` not found.\n"
    shell.run_cell("# why\n%%node pacemaker01\ntrue")
    assert "%%node must be the cell's first line" in capsys.readouterr().out


def test_an_error_inside_a_library_has_its_traceback(shell, capsys):
    shell.run_cell("import json\njson.dumps(object())")
    assert "Traceback" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("cell", "said"),
    [
        ("x = 1\nprint(\u201ctwo words\u201d)", 'the typographic quote \u201c; type " instead'),
        ("print('two words\u2019)", "the typographic quote \u2019; type ' instead"),
        ("x =\u00a01", "a no-break space; type an ordinary space instead"),
    ],
)
def test_a_pasted_character_is_named(
    shell: InteractiveShell, capsys: pytest.CaptureFixture[str], cell: str, said: str
) -> None:
    assert isinstance(shell.run_cell(cell).error_before_exec, SyntaxError)
    assert said in capsys.readouterr().out.splitlines()[-1]


@pytest.mark.parametrize("cell", ["print('\u201ctwo words\u201d'", "x = = 1"])
def test_another_syntax_error_gets_no_such_advice(
    shell: InteractiveShell, capsys: pytest.CaptureFixture[str], cell: str
) -> None:
    assert isinstance(shell.run_cell(cell).error_before_exec, SyntaxError)
    assert "instead" not in capsys.readouterr().out


@pytest.mark.parametrize(("cell", "told"), [("crm node online x", True), ("ip = = 1", False)])
def test_a_shell_command_in_a_python_cell_is_explained(shell, capsys, cell, told):
    assert not shell.run_cell(cell).success
    assert ("%%node NAME" in capsys.readouterr().out) is told
