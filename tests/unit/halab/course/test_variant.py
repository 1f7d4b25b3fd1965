"""Every student gets a cluster with names and addresses of its own, always the same ones."""

import tomllib
from pathlib import Path

import nbformat
import pytest
from hypothesis import given
from hypothesis import strategies as st
from nbformat.v4 import new_code_cell, new_notebook

from halab.core.settings import Settings
from halab.course.variant import Variant, rename_nodes_in_notebook
from halabctl.editions.student_edition import write_student
from tests import listing
from tests.damage import JSON, PROPERTY


def test_the_solution_of_chapter_06_is_within_the_limits_for_every_token() -> None:
    checks = listing.modules()["06-drills"]
    for number in range(200):
        token = 2 * Variant.for_student(str(number)).token_timeout / 1000
        consensus = 1.2 * token
        assert checks.SHORTEST <= token + consensus <= checks.LONGEST


@pytest.mark.parametrize("student", ["a1", "Wei Zhang_12", "zoë@example.org", ""])
def test_the_variant_of_a_student_is_always_the_same_and_valid(student: str) -> None:
    variant = Variant.for_student(student)
    assert variant == Variant.for_student(student)
    settings = Settings(**variant.model_dump())
    assert settings.identities[0].name == f"{variant.node_name}01"
    assert variant.environment["HALAB_TOKEN_TIMEOUT"] == str(settings.token_timeout)


def test_a_class_has_many_variants() -> None:
    assert len({Variant.for_student(f"student-{number}").toml for number in range(500)}) > 490


def test_names_of_nodes_change_and_the_program_keeps_its_name() -> None:
    cell = new_code_cell("pacemaker01.run('systemctl start pacemaker')  # not on pacemaker02")
    made = rename_nodes_in_notebook(new_notebook(cells=[cell]), "vega").cells[0].source
    assert made == "vega01.run('systemctl start pacemaker')  # not on vega02"


def test_an_edition_says_for_which_cluster_it_is(tmp_path: Path) -> None:
    variant = Variant.for_student("a1")
    write_student(tmp_path, variant)
    assert tomllib.loads((tmp_path / "halab.toml").read_text()) == variant.model_dump()
    notebook = nbformat.read(tmp_path / "01-environment.ipynb", as_version=4)
    assert Variant.from_notebook(notebook) == variant
    assert f"{variant.node_name}01" in nbformat.writes(notebook)
    assert "pacemaker01" not in nbformat.writes(notebook)


@pytest.mark.parametrize(
    "about",
    [None, {}, {"node_name": 7}, ["node_name"], {"node_name": "-rf"}, {"subnet": "10.0.0.0/8"}],
)
def test_strange_metadata_means_the_handbooks_cluster(about: object) -> None:
    assert Variant.from_notebook(new_notebook(metadata={"halab": about})) == Variant()


def test_without_metadata_the_names_of_the_nodes_tell() -> None:
    notebook = new_notebook(cells=[new_code_cell('vega01 = lab.node("vega01")')])
    assert Variant.from_notebook(notebook) == Variant(node_name="vega")


@PROPERTY
@given(st.sampled_from([*Variant.model_fields, "version"]), JSON)
def test_any_metadata_is_a_variant_that_a_lab_takes(name: str, value: object) -> None:
    for about in (value, {name: value}):
        notebook = new_notebook(metadata={"halab": about})
        Settings(**Variant.from_notebook(notebook).model_dump())
