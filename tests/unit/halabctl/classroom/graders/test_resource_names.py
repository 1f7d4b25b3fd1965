"""A resource's wrong name costs only the exercise that gave it."""

import pytest
from nbformat.v4 import new_code_cell, new_notebook

from halabctl.classroom.graders.mending import Mending
from halabctl.classroom.graders.required_exercises import RequiredExercise
from halabctl.classroom.graders.resource_names import find_renames, rename_resources

OURS = "crm configure primitive WebSite ocf:heartbeat:apache"


@pytest.mark.parametrize(
    ("answer", "renames"),
    [
        ("crm configure primitive Website apache", {"Website": "WebSite"}),
        ("crm configure <<EOF\n  primitive 'web' apache\nEOF", {"web": "WebSite"}),
        ("pcs resource create apache ocf:heartbeat:apache", {"apache": "WebSite"}),
        ("pcs resource create WebSite apache", {}),
        ("pcs resource create a apache; pcs resource create b apache", {}),
        ("true", {}),
    ],
)
def test_names_pair_up_only_if_that_is_certain(answer, renames):
    assert find_renames(answer, OURS) == renames


def test_only_the_name_of_the_resource_changes():
    later = "order apache-after-ip IP apache:start apache-clone ocf:x:apache /etc/apache apache"
    assert rename_resources(later, {"apache": "Web"}) == (
        "order apache-after-ip IP Web:start Web-clone ocf:x:apache /etc/apache Web"
    )


def test_a_later_answer_follows_the_name_of_the_solution_that_stood_in():
    texts = {"a": OURS.replace("WebSite", "web"), "given": "echo web", "b": "crm resource move web"}
    notebook = new_notebook(cells=[new_code_cell(text, id=name) for name, text in texts.items()])
    required = [RequiredExercise(name, (name,), (name,), name, texts[name]) for name in "ab"]
    ran = []

    def find_failing(group):
        return [exercise for exercise in group if "WebSite" not in ran[-1]]

    assert Mending(notebook, required, {"a": OURS}, ran.append, find_failing).run() == {"a"}
    assert ran == [texts["a"], OURS, "echo web", "crm resource move WebSite"]
