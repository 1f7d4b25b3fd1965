"""Hints for a cell whose text is no command, and for a reset to another chapter."""

from halab.core.command import Result
from halab.desk import _file_cells


def test_only_an_unknown_first_word_suggests_a_file():
    failed = Result("node", "", 127, "bash: line 2: auto: command not found", "")
    assert "--file PATH" in _file_cells.advise_on_unknown_command(failed, "# the loopback\nauto lo")
    assert not _file_cells.advise_on_unknown_command(failed, "cd /etc\nauto lo")
