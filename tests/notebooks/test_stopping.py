"""The chapters have what a student needs to stop anywhere, and to go back."""

import re
from copy import deepcopy

import pytest

from halab.course import chapters, exercises, outlines
from halabctl.editions import merging, student_edition

every_chapter = pytest.mark.parametrize("name", chapters.names())
#: Only a net for a forgotten tag. halab itself reads no shell.
HARMFUL = re.compile(
    r"virsh (destroy|start)|pkill|sed -i|nft (add|delete|-f)|systemctl (start|stop|restart)"
    r"|crm configure (primitive|delete|location|property)|trouble\.|end_experiments"
)


@every_chapter
def test_the_outline_has_the_cells_of_a_students_copy(name):
    copy = student_edition.make_student_chapter(student_edition.read(name), name)
    steps = outlines.read_steps(name)
    assert [one.cell for one in steps] == [c.id for c in copy.cells if c.cell_type == "code"]
    assert {one.anchor for one in steps} <= {cell.id for cell in copy.cells}
    assert outlines.read(name).first_cells


@every_chapter
def test_cells_that_change_something_have_the_tag_and_real_follow_ups(name):
    for step in outlines.read_steps(name):
        assert step.changes or " --shadow " in step.source or not HARMFUL.search(step.source), (
            step.cell
        )
        assert step.starts_over == ("start_over(" in step.source)
        found = outlines.list_follow_ups(step)
        names = {one.cell for one in found} | {one.exercise.name for one in found if one.exercise}
        assert names.issuperset(step.then), step.cell


@every_chapter
def test_a_section_needs_only_the_variables_of_the_first_cells(name):
    first = ["outages = {}", *(step.source for step in outlines.read(name).first_cells)]
    sections = [[]]
    for cell in student_edition.read(name).cells:
        if cell.cell_type == "code":
            sections[-1].append(cell.source)
        elif re.search(r"(?m)^## ", cell.source):
            sections.append([])
    for sources in sections:
        assert not merging.find_undefined_names([*first, *sources])


@every_chapter
def test_a_solved_copy_without_the_tags_merges(name):
    fresh = student_edition.make_student_chapter(student_edition.read(name), name)
    solutions = {one.cell: one.solution for one in exercises.list_in_chapter(name)}
    old = merging.add_stamp(fresh)
    for cell in old.cells:
        cell.source = solutions.get(cell.id, cell.source)
        cell.metadata.pop("tags", None)
        cell.metadata.get("halab", {}).pop("then", None)
    complete = {c.id: c.source for c in student_edition.read(name).cells if "###" in c.source}
    merged = merging.merge(deepcopy(old), fresh, complete)
    assert not merged.problems
    assert [c.source for c in merged.notebook.cells] == [c.source for c in old.cells]
    assert [c.metadata for c in merged.notebook.cells] == [c.metadata for c in fresh.cells]


def test_an_answer_in_commands_does_not_become_the_text_of_a_file():
    name = "11-load-balancing"
    fresh = student_edition.make_student_chapter(student_edition.read(name), name)
    earlier = deepcopy(fresh)
    place = [cell.id for cell in fresh.cells].index(exercises.find("haproxy").cell)
    earlier.cells[place].source = f"%%nodes --exercise haproxy\n{student_edition.STUB}"
    old = merging.add_stamp(earlier)
    old.cells[place].source = "%%nodes --exercise haproxy\necho 'listen web' >> haproxy.cfg"
    merged = merging.merge(deepcopy(old), fresh, {old.cells[place].id: ""})
    assert merged.notebook.cells[place].source == old.cells[place].source
