"""What a notebook shows for an interrupt, a name that an earlier cell makes, pasted characters."""

import pytest
from IPython.core.interactiveshell import InteractiveShell

from halab.desk import cell_errors


@pytest.fixture
def shell() -> InteractiveShell:
    shell = InteractiveShell()
    cell_errors.explain(shell)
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
    assert capsys.readouterr().out.strip() == cell_errors.FORGOTTEN.format(name=name)


def test_any_other_name_has_its_traceback(
    shell: InteractiveShell, capsys: pytest.CaptureFixture[str]
) -> None:
    shell.run_cell("lba.up()")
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
def test_another_syntax_error_is_shown_as_usual(
    shell: InteractiveShell, capsys: pytest.CaptureFixture[str], cell: str
) -> None:
    assert isinstance(shell.run_cell(cell).error_before_exec, SyntaxError)
    assert "instead" not in capsys.readouterr().out


@pytest.mark.parametrize(("cell", "told"), [("crm node online x", True), ("ip = = 1", False)])
def test_a_shell_command_in_a_python_cell_is_explained(shell, capsys, cell, told):
    assert not shell.run_cell(cell).success
    assert ("%%node NAME" in capsys.readouterr().out) is told
