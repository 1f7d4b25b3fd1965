"""A table keeps its cells as the file has them, so that halab can give them back."""

import csv
import io
import random

import pytest

from halab.core.errors import UsageError
from halabctl.classroom.hand_ins import spreadsheet


def read(tmp_path, text):
    (tmp_path / "table.csv").write_bytes(text.encode())
    return spreadsheet.read(
        tmp_path / "table.csv", "the table", lambda title: title in ("id", "note")
    )


def test_raw_cells_are_those_that_a_program_wrote(tmp_path):
    draw = random.Random(1)
    pieces = [" ", "\xa0", "\r\n", "\n", "'007", '="1"', ",", ";", '"', "- no", "\t", "a"]
    for _ in range(300):
        rows = [[f"s{k}", "".join(draw.choices(pieces, k=draw.randrange(5))), ""] for k in range(3)]
        text = io.StringIO()
        csv.writer(text, delimiter=draw.choice(",;\t")).writerows([["id", " note ", "x"], *rows])
        table = read(tmp_path, text.getvalue())
        assert (table.header, table.raw_header) == (["id", "note", "x"], ["id", " note ", "x"])
        assert table.raw == dict(enumerate(rows, 2))
        assert table.rows.keys() == table.raw.keys()


def test_a_typed_blank_before_a_quote_is_no_part_of_the_cell(tmp_path):
    assert read(tmp_path, 'id, note\ns1, "Berg, Anna"\n').rows == {2: ["s1", "Berg, Anna"]}


def test_a_table_that_is_no_roster_may_have_no_spare_cell(tmp_path):
    with pytest.raises(UsageError, match="line 2, has more cells"):
        read(tmp_path, "id,points\ns1,12,5\n")
