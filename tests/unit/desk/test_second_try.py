"""What a second try takes back, on a captured CIB and on real files."""

from copy import deepcopy
from pathlib import Path
from types import SimpleNamespace

import nbformat
import pytest
from lxml import etree

from halab.classes import copies
from halab.cluster import pacemaker
from halab.core.shell import ThisMachine
from halab.course import exercises
from halab.desk import _second_try


@pytest.fixture
def configuration(captured):
    return pacemaker.parse(captured("cib.xml"), "cib").find("configuration")


def remove(configuration, name):
    own = [one for one in _second_try.objects(configuration) if one.get("id") == name]
    return _second_try.remove(configuration, own), own


def test_a_resource_takes_its_constraints_along_and_names_their_exercises(configuration):
    told = _second_try.told(exercises.find("website"), *remove(configuration, "WebSite"))
    assert configuration.xpath("resources/*/@id") == ["ClusterIP"]
    assert not configuration.xpath("constraints/rsc_order | constraints/rsc_colocation")
    assert "last try: WebSite." in told
    assert 'exercise "colocation"' in told and 'exercise "order"' in told


@pytest.mark.parametrize(
    ("name", "left"), [("both", ["ClusterIP", "WebSite"]), ("WebSite", ["ClusterIP"])]
)
def test_the_other_members_of_a_group_stay(configuration, name, left):
    resources = configuration.find("resources")
    members = list(resources)
    etree.SubElement(resources, "group", id="both").extend(members)
    remove(configuration, name)
    assert resources.xpath("*/@id") == left


def test_a_constraint_with_a_set_goes_with_its_resource(configuration):
    order = '<rsc_order id="o"><resource_set><resource_ref id="WebSite"/></resource_set>'
    configuration.find("constraints").append(etree.fromstring(order + "</rsc_order>"))
    remove(configuration, "WebSite")
    assert not configuration.xpath("constraints/rsc_order | constraints/rsc_colocation")


@pytest.fixture
def attempt(tmp_path, monkeypatch):
    """Append a line to a file in a try, and return the file."""
    monkeypatch.setattr(_second_try, "NOTES", tmp_path / "notes")
    monkeypatch.setattr(_second_try._node_cells, "running", lambda lab: ())
    lab = SimpleNamespace(each=lambda do, nodes: {"here": do(ThisMachine())})
    path = tmp_path / "hosts"

    def append(line: str) -> Path:
        with _second_try._fresh_files(lab, "hosts", [str(path)]), path.open("a") as file:
            file.write(line)
        return path

    return append


def test_a_file_is_put_back(attempt, tmp_path, capsys):
    (tmp_path / "hosts").write_text("old\n")
    attempt("wrong\n")
    assert not capsys.readouterr().out
    assert attempt("right\n").read_text() == "old\nright\n"
    assert "Put back" in capsys.readouterr().out


def test_a_file_that_the_try_made_is_removed(attempt):
    attempt("wrong\n")
    assert attempt("right\n").read_text() == "right\n"


def test_a_file_with_later_work_stays(attempt):
    attempt("first\n").write_text("later\n")
    assert attempt("second\n").read_text() == "later\nsecond\n"


def test_the_fail_counts_of_one_resource_are_found():
    names = ["fail-count-WebSite#start_0", "last-failure-WebSite#start_0", "fail-count-Web#stop_0"]
    pairs = "".join(f'<nvpair name="{name}"/>' for name in names)
    state = f"<transient_attributes>{pairs}</transient_attributes>"
    cib = etree.fromstring(
        f'<cib><status><node_state uname="a">{state}</node_state></status></cib>'
    )
    assert _second_try.fail_counts(cib, ["WebSite"]) == [("a", name) for name in names[:2]]


@pytest.mark.parametrize(
    ("old", "output", "flag"),
    [(True, "", " --keep"), (False, "", ""), (True, "Removed from your last try: timeout.", "")],
)
def test_a_split_answer_is_graded_as_it_ran_for_the_student(old, output, flag):
    notebook, line = deepcopy(copies._release("05-apache", "pacemaker")), "--exercise website"
    for cell in notebook.cells if old else ():
        cell.metadata.get("halab", {}).pop("changes", None)
    place = next(n for n, cell in enumerate(notebook.cells) if line in cell.source)
    notebook.cells[place].source = f"%%node pacemaker01 {line}\ndefaults"
    second = nbformat.v4.new_code_cell(f"%%node pacemaker01 {line}\nprimitive")
    second.outputs = [nbformat.v4.new_output("stream", text=output)]
    notebook.cells.insert(place + 1, second)
    code = copies.copy_of(nbformat.writes(notebook).encode())._code
    assert [text for text in code if line in text] == [
        f"%%node pacemaker01 {line}\ndefaults",
        f"%%node pacemaker01 {line}{flag}\nprimitive",
    ]


@pytest.mark.parametrize("keep", [True, False])
def test_a_cell_that_continues_a_try_keeps_its_settings(configuration, monkeypatch, keep):
    pair = configuration.find("op_defaults/*/nvpair")
    note = SimpleNamespace(stdout=_second_try._mark(pair))
    node = SimpleNamespace(run=lambda *_, **__: note, check_output=lambda *_, **__: "")
    monkeypatch.setattr(_second_try, "_configuration", lambda node: configuration)
    monkeypatch.setattr(_second_try, "_await_end", lambda lab, resources: None)
    with _second_try.fresh(SimpleNamespace(nodes=[node]), "website", keep):
        assert configuration.xpath("resources/*/@id") == ["ClusterIP"]
        assert (pair.getparent() is not None) == keep
