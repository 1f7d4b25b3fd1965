"""Notebooks with pasted logs and endless outputs."""

import json
import tracemalloc

import pytest
from nbformat.v4 import new_code_cell, new_notebook

from halab.core.errors import StudentError
from halab.course.variant import Variant
from halabctl.classroom.hand_ins import copies
from halabctl.editions import cell_matching


def chapter_with(source="", output="") -> bytes:
    notebook = json.loads(
        json.dumps(cell_matching.make_released_copy("01-environment", "pacemaker"))
    )
    outputs = [{"output_type": "stream", "name": "stdout", "text": output}]
    notebook["cells"].append({**new_code_cell(), "source": source, "outputs": outputs})
    return json.dumps(notebook).encode()


def test_the_commonest_name_in_a_long_log_is_that_of_the_nodes():
    log = "mira01 joined\n" + "vega01 corosync: token lost\n" * 170_000
    assert Variant.from_notebook(new_notebook(cells=[new_code_cell(log)])).node_name == "vega"


@pytest.mark.lengthy
def test_millions_of_lines_are_refused():
    with pytest.raises(StudentError, match="2,000,000 lines; clear its outputs"):
        copies.make_copy(chapter_with(output=["y\n"] * 2_000_001))


def test_too_many_lines_are_refused_before_they_take_memory(monkeypatch):
    monkeypatch.setattr(copies, "_MOST_LINES", 20_000)  # to trace millions would take seconds
    data = chapter_with(output=["y\n"] * 20_001)
    tracemalloc.start()
    try:
        with pytest.raises(StudentError, match="lines; clear its outputs"):
            copies.make_copy(data)
        assert tracemalloc.get_traced_memory()[1] < len(data)
    finally:
        tracemalloc.stop()


def test_the_lines_of_a_cell_count_also_in_one_string():
    with pytest.raises(StudentError, match="2,000,000 lines"):
        copies.make_copy(chapter_with(source="y\n" * 2_000_001))


def test_commas_and_quotes_in_a_text_are_no_lines():
    assert copies.make_copy(chapter_with(output='",[{\\' * 700_000)).chapter == "01-environment"
