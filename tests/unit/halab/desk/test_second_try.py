"""What a second try takes back, on a captured CIB and on real files."""

import os
import re
from copy import deepcopy
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import nbformat
import pytest
from lxml import etree

from halab.cluster import cib_edits, pacemaker
from halab.core.shell import ThisMachine
from halab.course import exercises
from halab.desk import second_try
from halabctl.classroom.hand_ins import copies
from halabctl.editions import cell_matching, merging
from halabctl.migrations import notebooks


@pytest.fixture
def configuration(captured):
    return pacemaker.parse(captured("cib.xml"), "cib").find("configuration")


@pytest.fixture
def cell(configuration, tmp_path, monkeypatch):
    """Run an exercise's cell as a block that edits the configuration. The notes are real files."""

    def write(node, new):
        configuration[:] = deepcopy(new)

    monkeypatch.setattr(second_try, "NOTES_FOLDER", tmp_path / "notes")
    monkeypatch.setattr(cib_edits, "read", lambda node: deepcopy(configuration))
    monkeypatch.setattr(cib_edits, "write", write)
    monkeypatch.setattr(cib_edits, "save_backup", lambda node, kept: "a file")
    monkeypatch.setattr(second_try, "_wait_until_gone", lambda lab, resources: None)
    lab = SimpleNamespace(nodes=[ThisMachine()])
    return lambda name, keep=False: second_try._begin_cib_try(lab, exercises.find(name), list, keep)


def monitor(configuration):
    return configuration.find(".//primitive[@id='WebSite']//op")


def test_a_resource_takes_later_work_along_and_names_its_exercises(cell, configuration, capsys):
    with cell("watch"):
        monitor(configuration).set("interval", "5s")
    with cell("website"):
        assert configuration.xpath("resources/*/@id") == ["ClusterIP"]
        assert not configuration.xpath("constraints/rsc_order | constraints/rsc_colocation")
    told = capsys.readouterr().out
    assert "removed what your last try added: WebSite." in told
    assert re.findall(r'exercise "(\w+)"', told) == ["colocation", "order", "watch"]


def test_an_edit_is_taken_back(cell, configuration, capsys):
    with cell("watch"):
        monitor(configuration).set("on-fail", "ignore")
    with cell("watch"):
        assert monitor(configuration).get("on-fail") is None
    told = "Your last try changed WebSite, so halab has restored its earlier definition.\n"
    assert capsys.readouterr().out == told


def test_a_property_is_named_with_the_value_that_it_has_again(cell, configuration, capsys):
    with cell("watch"):
        configuration.find(".//nvpair[@name='stonith-enabled']").set("value", "maybe")
    with cell("watch"):
        value = configuration.find(".//nvpair[@name='stonith-enabled']").get("value")
    assert value != "maybe"
    assert f"stonith-enabled, so halab has set it back to {value}." in capsys.readouterr().out


def test_roles_that_an_undo_removes_are_named_and_so_is_what_stays(cell, configuration, capsys):
    configuration.append(etree.XML('<acls><acl_role id="look"/><acl_target id="viewer"/></acls>'))
    lab = SimpleNamespace(nodes=[ThisMachine()])
    with patch.object(second_try, "restore_saved_configuration"):
        for _ in range(2):  # the second time, there is nothing to tell
            with second_try.begin_try(
                lab, exercises.find("viewer"), lambda undo: configuration.find("acls").clear()
            ):
                pass
    removed, stays = capsys.readouterr().out.splitlines()
    assert removed.endswith("added: acl_role look, acl_target viewer.")
    assert "stays" in stays and notebooks.TAKEN_BACK.search(stays)


def test_a_resource_with_a_later_edit_stays(cell, configuration):
    with cell("watch"):
        monitor(configuration).set("interval", "5s")
    monitor(configuration).set("timeout", "7s")
    with cell("watch"):
        assert monitor(configuration).get("timeout") == "7s"


def test_what_a_try_has_deleted_comes_back(cell, configuration):
    before = deepcopy(configuration)
    with cell("favourite"):
        cib_edits.remove(configuration, ["ClusterIP"])
    assert len(cib_edits.list_changed(before, configuration)) >= 3
    with cell("favourite"):
        assert not cib_edits.list_changed(before, configuration)


def test_a_damaged_note_takes_nothing_back(cell, configuration, tmp_path):
    with cell("watch"):
        monitor(configuration).set("interval", "5s")
    os.truncate(tmp_path / "notes" / "watch.xml", 200)
    with cell("watch"):
        assert monitor(configuration).get("interval") == "5s"


@pytest.mark.parametrize(
    ("name", "left"), [("both", ["ClusterIP", "WebSite"]), ("WebSite", ["ClusterIP"])]
)
def test_the_other_members_of_a_group_stay_and_return(configuration, name, left):
    resources = configuration.find("resources")
    members = list(resources)
    etree.SubElement(resources, "group", id="both").extend(members)
    before = deepcopy(configuration)
    cib_edits.remove(configuration, [name])
    assert resources.xpath("*/@id") == left
    cib_edits.undo_change(configuration, before, deepcopy(configuration))
    assert resources.xpath("*/@id | */primitive/@id") == ["both", "ClusterIP", "WebSite"]


def test_a_constraint_with_a_set_goes_with_its_resource(configuration):
    order = '<rsc_order id="o"><resource_set><resource_ref id="WebSite"/></resource_set>'
    configuration.find("constraints").append(etree.fromstring(order + "</rsc_order>"))
    cib_edits.remove(configuration, ["WebSite"])
    assert not configuration.xpath("constraints/rsc_order | constraints/rsc_colocation")


@pytest.fixture
def attempt(tmp_path, monkeypatch):
    """Append a line to a file in a try, and return the file."""
    monkeypatch.setattr(second_try, "NOTES_FOLDER", tmp_path / "notes")
    monkeypatch.setattr(second_try._node_cells, "list_running", lambda lab: ())
    lab = SimpleNamespace(each=lambda do, nodes: {"here": do(ThisMachine())})
    path = tmp_path / "hosts"

    def append(line: str) -> Path:
        with second_try._begin_file_try(lab, "hosts", [str(path)]), path.open("a") as file:
            file.write(line)
        return path

    return append


def test_a_file_is_put_back(attempt, tmp_path, capsys):
    (tmp_path / "hosts").write_text("old\n")
    attempt("wrong\n")
    assert not capsys.readouterr().out
    assert attempt("right\n").read_text() == "old\nright\n"
    assert "undone what your last try changed in" in capsys.readouterr().out


def test_a_file_is_put_back_although_the_next_cell_has_copied_it(tmp_path, monkeypatch):
    def node(folder):
        folder.mkdir()
        (folder / "conf").write_text("old\n")

        def run(script, name, path):
            script = script.replace(second_try.NOTES_FOLDER, f"{folder}/notes")
            return ThisMachine().run(script, name, str(folder / path))

        return SimpleNamespace(run=run)

    nodes = {name: node(tmp_path / name) for name in ("first", "second")}
    monkeypatch.setattr(second_try._node_cells, "list_running", lambda lab: ())
    lab = SimpleNamespace(each=lambda do, _: {name: do(one) for name, one in nodes.items()})
    first, second = (tmp_path / name / "conf" for name in nodes)
    with second_try._begin_file_try(lab, "link", ["conf"]):
        first.write_text("old\nwrong\n")
    second.write_text(first.read_text())
    with second_try._begin_file_try(lab, "link", ["conf"]):
        assert (first.read_text(), second.read_text()) == ("old\n", "old\nwrong\n")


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
    assert second_try.find_fail_counts(cib, ["WebSite"]) == [("a", name) for name in names[:2]]


@pytest.mark.parametrize(
    ("old", "output", "flag"),
    [(True, "", " --keep"), (False, "", ""), (True, "Removed from your last try: timeout.", "")],
)
def test_a_split_answer_is_graded_as_it_ran_for_the_student(old, output, flag):
    notebook, line = (
        deepcopy(cell_matching.make_released_copy("05-apache", "pacemaker")),
        "--exercise website",
    )
    for cell in notebook.cells if old else ():
        cell.metadata.get("halab", {}).pop("changes", None)
    place = next(n for n, cell in enumerate(notebook.cells) if line in cell.source)
    notebook.cells[place].source = f"%%node pacemaker01 {line}\ndefaults"
    second = nbformat.v4.new_code_cell(f"%%node pacemaker01 {line}\nprimitive")
    second.outputs = [nbformat.v4.new_output("stream", text=output)]
    notebook.cells.insert(place + 1, second)
    code = copies.make_copy(nbformat.writes(notebook).encode()).code_texts
    assert [text for text in code if line in text] == [
        f"%%node pacemaker01 {line}\ndefaults",
        f"%%node pacemaker01 {line}{flag}\nprimitive",
    ]


@pytest.mark.parametrize("keep", [True, False])
def test_a_cell_that_continues_a_try_keeps_its_settings(cell, configuration, keep):
    with cell("website"):
        etree.SubElement(configuration.find("op_defaults/*"), "nvpair", id="new", value="1")
    with cell("website", keep):
        assert ("new" in cib_edits.index_objects(configuration)) == keep
    with cell("website"):
        assert "new" not in cib_edits.index_objects(configuration)


def test_a_folder_is_put_back_with_its_links(attempt, tmp_path):
    lab = SimpleNamespace(each=lambda do, nodes: {"here": do(ThisMachine())})
    folder = tmp_path / "system"
    folder.mkdir()
    (folder / "old").symlink_to("/nowhere")
    for name in ("wrong", "right"):
        with second_try._begin_file_try(lab, "delay", [str(folder)]):
            (folder / name).symlink_to("/nowhere")
    assert sorted(os.listdir(folder)) == ["old", "right"]


def test_a_restart_is_no_later_edit(cell, configuration):
    with cell("watch"):
        monitor(configuration).set("on-fail", "ignore")
    etree.SubElement(configuration.find(".//primitive[@id='WebSite']"), "meta_attributes", id="m")
    with cell("watch"):
        assert monitor(configuration).get("on-fail") is None


def test_a_set_goes_and_returns_with_its_last_value(configuration):
    before = deepcopy(configuration)
    cib_edits.remove(configuration, configuration.xpath("op_defaults//nvpair/@id"))
    assert not configuration.xpath("op_defaults/*")
    cib_edits.undo_change(configuration, before, deepcopy(configuration))
    assert not cib_edits.list_changed(before, configuration)


def test_an_old_group_takes_no_member_from_a_later_one(configuration):
    resources = configuration.find("resources")
    members = list(resources)
    etree.SubElement(resources, "group", id="old").extend(members)
    old = deepcopy(configuration).find("resources/group")
    resources[0].set("id", "later")
    cib_edits.restore_object(configuration, old)
    assert resources.xpath("*/@id | */primitive/@id") == ["later", "ClusterIP", "WebSite"]


@pytest.mark.parametrize(("name", "flag"), [("head-start", " --keep"), ("pair", "")])
def test_an_update_and_the_grader_keep_what_a_second_cell_meant(name, flag):
    fresh = cell_matching.make_released_copy("14-two-nodes", "pacemaker")
    old, line = merging.add_stamp(fresh), f"%%node pacemaker01 --exercise {name}"
    for cell in old.cells:
        cell.metadata.get("halab", {}).pop("changes", None)
        if "--exercise pair" in cell.source:
            cell.metadata.halab.undo = "pcs cluster destroy --all"
    old.cells.append(nbformat.v4.new_code_cell(f"{line}\nmore"))
    assert merging.merge(old, fresh, {}).notebook.cells[-1].source == f"{line}{flag}\nmore"
    assert f"{line}{flag}\nmore" in copies.make_copy(nbformat.writes(old).encode()).code_texts


def test_a_clone_that_crmsh_has_only_sorted_is_no_later_work():
    def clone(*parts):
        return etree.XML(
            f"<c><resources><clone id='WebClone'>{''.join(parts)}</clone></resources></c>"
        )

    web = "<primitive id='Web'/>"
    meta = (
        "<meta_attributes id='m'><nvpair id='i' name='interleave' value='true'/></meta_attributes>"
    )
    assert cib_edits.list_changed(clone(web, meta), clone(meta, web)) == []
    assert cib_edits.list_changed(clone(web, meta), clone(web)) == ["WebClone"]


def test_an_edit_is_saved_before_its_resource_goes(cell, configuration, capsys, monkeypatch):
    saved = []
    monkeypatch.setattr(cib_edits, "save_backup", lambda _, kept: saved.append(kept) or "a file")
    website = deepcopy(configuration.find(".//primitive[@id='WebSite']"))
    with cell("website"):
        configuration.find("resources").append(website)
    monitor(configuration).set("timeout", "7s")
    with cell("website"):
        assert monitor(configuration) is None
    assert monitor(saved[0]).get("timeout") == "7s"
    assert "WebSite are saved in a file" in capsys.readouterr().out


def test_an_earlier_cell_says_that_it_may_undo_a_later_edit(attempt, tmp_path, capsys):
    lab, path = SimpleNamespace(each=lambda do, _: {"here": do(ThisMachine())}), tmp_path / "hosts"
    advice = second_try._warn_of_later_edits(exercises.find("link"))
    for _ in range(2):
        assert not capsys.readouterr().out
        with second_try._begin_file_try(lab, "link", [str(path)], advice):
            path.write_text("link\n")
        path.write_text("link\nvote\n")
    assert '"newcomer" or "retire" or "third-vote", run your last' in capsys.readouterr().out
    assert not second_try._warn_of_later_edits(exercises.find("third-vote"))
