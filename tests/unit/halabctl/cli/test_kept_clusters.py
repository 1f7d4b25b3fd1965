"""No command loses a student's cluster. The broker and its keeper are real; a disk is a file."""

import json
import os
import threading
from contextlib import nullcontext
from functools import cache
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest
from pydantic import TypeAdapter

from halab.core import manifests, progress_events
from halab.core.command import Result
from halab.core.errors import LabError, UsageError
from halab.core.locks import lock_or_refuse
from halab.core.paths import CHECKS
from halab.course import begin, clusters, incident, incident_files, prerequisites, questions
from halab.desk.magics import LabMagics
from halab.drills import lab_lock
from halab.grading.report import Check
from halab.host import saved_clusters, student_side
from halab.host.broker import Answer, Client, Request
from halab.host.host_record import HostRecord
from halab.host.lab_host import INSIDE_VARIABLE, Host
from halab.host.network import Network
from halab.lab import incident_record as record
from halab.lab.lab import Lab, get_current_lab
from halab.lab.node import Node
from halabctl.cli import course_commands, incident_commands
from halabctl.migrations import labs
from halabctl.root_side.broker import cluster_keeper, verbs
from halabctl.root_side.broker.listener import Broker
from halabctl.run import booting, chain, page, reset, snapshots
from tests.lengthy import lengthy_except
from tests.unit.halabctl.cli.invoke import halab
from tests.unit.halabctl.root_side.broker import test_cluster_keeper
from tests.unit.halabctl.root_side.broker.test_cluster_keeper import build, disks

OUR_INCIDENTS = cache(incident_files.read_catalogue)
WRITE_PAGE = page.write
adapter_of = cache(TypeAdapter)


class Engine(test_cluster_keeper.Engine):
    def addresses(self, node):
        raise LabError("these nodes have no network")

    def remove_others(self):
        pass

    def remove_disk(self, node):
        (self.host.paths.nodes / node.name).unlink(missing_ok=True)

    def detach_disk(self, node):
        pass


def ok(*argv):
    done = halab(*argv)
    assert done.exit_code == 0, done.output
    return done.output


@pytest.fixture
def served_engine(inside, settings, tmp_path, monkeypatch):
    """The nodes of a lab that somebody has entered, with a cluster of the student's."""
    lab = get_current_lab()
    engine = Engine(lab.host)

    def chapter(run, name, kernel, halfway):
        if name.startswith("01"):
            begin.remove_nodes(lab)
            build(engine, "ours")
        if name.startswith("08"):
            for _ in range(4):
                ok("incident", "start", "aarhus")
            ok("incident", "leave")
        engine.during(name)
        report = run.report
        report.chapter(name).checks.append(Check(id="x", title="x", verdict="passed"))
        report.save(run.path)
        return 0

    def ask(lab, action, name="", seed=0):
        assert saved_clusters.practice_mark(settings.paths).exists()
        return {"incident": "aarhus", "is_solved": True} if action == "check" else action

    engine.during = lambda chapter: None
    fence = SimpleNamespace(remove=lambda: None)
    for where, name, value in [
        (verbs, "make_engine", lambda host: engine),
        (verbs, "FenceDaemon", lambda host: fence),
        (cluster_keeper.Keeper, "_restore_network", lambda *_: None),
        (cluster_keeper.Keeper, "_inspect", lambda _: saved_clusters.Cluster(nodes=engine.defined)),
        (Network, "down", lambda _: None),
        (prerequisites, "count_finished_chapters", lambda lab: 0),
        (prerequisites, "find_missing", lambda record, lab: {}),
        (begin.mutual_ssh, "allow", lambda lab: None),
        (booting, "_wait_for_boot", lambda node, line: True),
        (booting, "_shorten_election", nullcontext),
        (booting, "wait_until_settled", lambda lab: None),
        (snapshots, "take", lambda *_: None),
        (snapshots, "count_covered_chapters", lambda lab, before: len(before)),
        (snapshots, "restore", lambda *_: build(engine, "ours")),
        (chain, "RUNS", tmp_path / "runs"),
        (chain, "start_kernel", lambda *_, **__: None),
        (chain.Run, "_run_chapter", chapter),
        (page, "write", lambda folder, *_: (folder / page.INDEX).touch()),
        (HostRecord, "load_settings", lambda _: lab.settings),
        (incident_files, "read_catalogue", OUR_INCIDENTS),
        (incident_commands, "_ask_service", ask),
    ]:
        monkeypatch.setattr(where, name, value)
    for folder in (settings.paths.locks, settings.paths.progress):
        folder.mkdir()
    with Broker(settings.paths.broker, os.getuid(), verbs.build_verb_table(lab.host)) as broker:
        thread = threading.Thread(target=broker.serve_forever, args=(0.02,))
        thread.start()
        engine.broker, engine.lab = broker, lab
        build(engine, "mine")
        yield engine
        broker.shutdown()
        thread.join()


@pytest.fixture
def engine(served_engine, monkeypatch):
    """The same lab without a socket and threads for each request, which take most of the time."""

    def ask(client, verb, kind=None, **arguments):
        request = Request.model_construct(verb=verb, arguments=arguments).model_dump_json()
        answer = Answer(result=served_engine.broker.call(request.encode())).model_dump(mode="json")
        return adapter_of(kind).validate_python(answer["result"])

    def each(lab, do, nodes=None):
        return {node.name: do(node) for node in (lab.nodes if nodes is None else nodes)}

    monkeypatch.setattr(Client, "ask", ask)
    monkeypatch.setattr(Lab, "each", each)
    return served_engine


def kept(engine):
    """What the kept clusters have on their first disk, the oldest first."""
    top = saved_clusters.replaced_folder(engine.host.paths)
    numbers = [one.number for one in saved_clusters.list_kept(engine.host.paths)]
    return [(top / f"{number}/nodes/pacemaker01").read_text() for number in numbers]


def work(engine, text):
    """Work in the cluster as `halab exec` lets a person do."""
    clusters.enter(engine.lab)
    build(engine, text)


@pytest.mark.parametrize("first", lengthy_except(["01", "07", "08"], "08"))
def test_a_run_sets_only_the_cluster_aside_that_it_found(engine, first):
    ok("run", "--from", first, "--to", "13")
    assert kept(engine) == ["mine"]
    ok("restore")
    assert disks(engine) == ["mine"] * 3


@pytest.mark.parametrize("first", lengthy_except(["03", "14"], "03"))
def test_a_run_from_a_later_chapter_makes_its_start_in_a_lab_without_nodes(engine, first):
    get_current_lab().down()
    ok("run", "--from", first, "--to", first)
    assert disks(engine) == ["ours"] * 3


def test_a_run_from_a_later_chapter_goes_on_with_the_labs_cluster(engine):
    ok("run", "--from", "03", "--to", "03")
    assert disks(engine) == ["mine"] * 3


def test_a_students_notebooks_never_get_our_solutions(engine, tmp_path):
    (tmp_path / "03-pacemaker.ipynb").touch()
    get_current_lab().down()
    ok("run", "--from", "03", "--to", "03", "--notebooks", str(tmp_path))
    assert clusters.is_empty(get_current_lab())


@pytest.mark.lengthy
def test_twenty_runs_do_not_push_a_students_cluster_out(engine, monkeypatch):
    for _ in range(19):
        ok("run", "--to", "01")
    monkeypatch.setattr(page, "write", WRITE_PAGE)
    ok("run")
    assert kept(engine) == ["mine", "ours", "ours", "ours"]
    ok("restore")
    assert disks(engine) == ["mine"] * 3


@pytest.mark.lengthy
def test_neither_runs_nor_incidents_push_out_one_of_ten(engine):
    for number in range(10):
        work(engine, f"work {number}")
        reset.reset_to(engine.lab, "06", print)
    for last in ("09", "01", "01", "01", "01"):
        ok("run", "--to", last)
    work(engine, "latest")
    for _ in range(5):
        ok("incident", "start", "aarhus")
        work(engine, "repaired")
        ok("incident", "check")
    ok("incident", "leave")
    assert disks(engine) == ["latest"] * 3
    assert kept(engine) == [*(f"work {number}" for number in range(10)), *["repaired"] * 3]


@pytest.fixture
def solved(engine, monkeypatch):
    """The lab just after the verdict of an incident."""
    monkeypatch.setenv(INSIDE_VARIABLE, engine.lab.settings.name)
    monkeypatch.setattr(student_side, "is_here", lambda: True)
    ok("incident", "start", "aarhus")
    assert "is solved" in ok("incident", "check")
    assert (disks(engine), kept(engine)) == (["ours"] * 3, ["mine"])
    return engine


@pytest.mark.parametrize("command", ["exec true", "up --empty", "incident leave"])
def test_the_command_after_an_incident_gets_the_students_cluster(solved, command):
    assert "your own cluster is back" in ok(*command.split())
    assert disks(solved) == ["mine"] * 3
    assert "own cluster" not in ok("exec", "true")


def test_a_reset_after_an_incident_keeps_the_students_cluster(solved):
    ok("reset", "06")
    ok("restore")
    assert disks(solved) == ["mine"] * 3


@pytest.mark.parametrize("command", ["incident start aarhus", "incident check --stay"])
def test_the_students_cluster_stays_kept_for_one_more_incident(solved, command):
    assert "own cluster is back" not in ok(*command.split()) + ok("exec", "true")
    assert (disks(solved), kept(solved)[0]) == (["ours"] * 3, "mine")


@pytest.mark.parametrize("step", ["resume", "wait_until_settled"])
def test_the_next_command_finishes_an_interrupted_return(solved, monkeypatch, step):
    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(booting, step, interrupt)
        assert halab("exec", "true").exit_code == 130
    monkeypatch.setattr(Node, "wait_for_ssh", lambda node: None)
    assert "your own cluster is back" in ok("exec", "true")
    assert disks(solved) == ["mine"] * 3
    assert not saved_clusters.stopped_mark(solved.host.paths).exists()


@pytest.mark.parametrize("renames", range(12))
def test_a_lab_that_dies_at_any_move_of_the_return_gets_the_whole_cluster(
    solved, monkeypatch, renames
):
    paths, rename, done = solved.host.paths, Path.rename, count()

    def rename_or_die(path, target):
        if next(done) == renames:
            raise KeyboardInterrupt
        return rename(path, target)

    own_number = saved_clusters.find_cluster_before_practice(paths)
    saved_clusters.bookmark_file(paths, own_number).write_text("my place")
    with monkeypatch.context() as patch:
        patch.setattr(Path, "rename", rename_or_die)
        assert halab("exec", "true").exit_code == 130
    saved_clusters.stopped_mark(paths).touch()  # as each start of a lab host does
    cluster_keeper.Keeper(solved, None)
    assert "your own cluster is back" in ok("exec", "true")
    assert disks(solved) == ["mine"] * 3
    assert saved_clusters.bookmark_file(paths).read_text() == "my place"
    assert own_number not in [cluster.number for cluster in saved_clusters.list_kept(paths)]


def test_a_move_that_an_error_has_ended_never_overwrites_a_later_cluster(solved, monkeypatch):
    def refuse(*_):
        raise LabError("the disk is full")

    with monkeypatch.context() as patch:
        patch.setattr(cluster_keeper.Keeper, "_move_in", refuse)
        assert halab("exec", "true").exit_code == LabError.exit_code
    build(solved, "later")
    cluster_keeper.Keeper(solved, None)
    assert (disks(solved), kept(solved)[0]) == (["later"] * 3, "mine")


def test_a_return_that_fails_blocks_no_later_command(solved, monkeypatch):
    def refuse(*_):
        raise LabError("the disk is full")

    monkeypatch.setattr(cluster_keeper.Keeper, "bring_back", refuse)
    assert "the disk is full" in halab("exec", "true").output
    ok("exec", "true")
    assert kept(solved) == ["mine"]


def test_a_batch_run_gets_its_cluster_back_at_once(engine):
    with clusters.act_as_command():
        ok("incident", "start", "aarhus")
        ok("incident", "check")
    assert disks(engine) == ["mine"] * 3


def test_the_cluster_of_a_run_is_a_students_once_they_enter(served_engine):
    engine = served_engine
    ok("run", "--to", "01")
    ok("exec", "true")
    build(engine, "changed")
    ok("run", "--to", "01")
    ok("restore")
    assert (disks(engine), kept(engine)) == (["changed"] * 3, ["mine", "ours"])


def test_a_cluster_is_kept_even_if_nobody_was_seen_in_it(engine):
    """A terminal in JupyterLab may have been open since before the run."""
    ok("run", "--to", "01")
    build(engine, "changed")
    ok("run", "--to", "01")
    assert kept(engine) == ["mine", "changed"]


@pytest.mark.lengthy
def test_resets_beside_jupyterlab_push_nothing_out(engine, monkeypatch):
    monkeypatch.setattr(course_commands, "is_jupyterlab_open", lambda lab: True)
    for _ in range(11):
        ok("reset", "02")
    ok("restore")
    assert disks(engine) == ["mine"] * 3


def test_a_cell_of_an_older_kernel_takes_the_cluster_over(engine, monkeypatch):
    ok("reset", "06")
    monkeypatch.setattr(Host, "run", lambda *_, **__: Result("host", "true", 0, "", ""))
    LabMagics().host("", "true")
    build(engine, "changed")
    ok("reset", "06")
    ok("restore")
    assert disks(engine) == ["changed"] * 3


def test_a_run_that_is_busy_in_other_labs_still_holds_this_one(engine):
    ok("reset", "06")
    with lock_or_refuse(saved_clusters.branches_lock(engine.host.paths), "a run"):
        assert halab("reset", "02").exit_code == halab("run").exit_code == 2
        ok("exec", "true")
        build(engine, "visited")
    ok("restore")
    assert (disks(engine), kept(engine)) == (["mine"] * 3, ["visited"])


@pytest.mark.lengthy
def test_whoever_looks_into_a_run_gets_a_copy_but_takes_nothing_over(engine, monkeypatch):
    def during(chapter):
        if chapter.startswith("10"):
            with monkeypatch.context() as another_terminal:
                another_terminal.delenv("HALAB_COMMAND")
                ok("exec", "true")
                build(engine, "visited")

    engine.during = during
    ok("run", "--to", "13")
    assert kept(engine) == ["mine", "visited"]
    ok("restore")
    assert disks(engine) == ["mine"] * 3


@pytest.mark.parametrize(
    "then", [("start", "aarhus"), pytest.param(("leave",), marks=pytest.mark.lengthy)]
)
def test_a_chapter_that_was_done_on_an_incidents_cluster_stays(engine, capsys, then):
    ok("incident", "start", "aarhus")
    begin.begin("06")
    assert "cluster of an incident" in capsys.readouterr().out
    build(engine, "chapter 06")
    assert "the incident's cluster is kept; `halab restore 2`" in ok("incident", *then)
    for _ in range(5):
        ok("incident", "start", "aarhus")
    ok("incident", "leave")
    assert disks(engine) == ["mine"] * 3
    ok("restore")
    assert disks(engine) == ["chapter 06"] * 3


def test_chapter_08_keeps_the_incident_that_it_ends(engine, monkeypatch):
    ok("incident", "start", "aarhus")
    with record.edit_attempts(engine.host.paths) as found:
        found.append(record.Attempt(name="aarhus", seed=1, started=0))
    build(engine, "half repaired")
    monkeypatch.setattr(incident, "_run", lambda *words: ok("incident", *words))
    manifests.import_course_module(CHECKS / "ch08_incidents/chapter_08.py").begin(
        get_current_lab(), "nantes", 3
    )
    assert kept(engine) == ["mine", "half repaired"]
    ok("incident", "leave")
    assert disks(engine) == ["mine"] * 3


@pytest.mark.lengthy
def test_the_cluster_before_many_incidents_comes_back_though_halab_made_it(engine):
    ok("reset", "06")
    build(engine, "before")
    for _ in range(6):
        ok("incident", "start", "aarhus")
    ok("incident", "leave")
    assert disks(engine) == ["before"] * 3


def test_an_empty_lab_gets_no_cluster_of_an_earlier_incident_back(engine):
    ok("incident", "start", "aarhus")
    ok("reset", "01")
    ok("incident", "start", "aarhus")
    assert "no nodes, as before" in ok("incident", "leave")
    assert (disks(engine), kept(engine)[0]) == ([], "mine")


def test_the_first_incident_runs_the_chapters_and_stays_an_incident(engine, monkeypatch):
    monkeypatch.setattr(snapshots, "count_covered_chapters", lambda lab, before: 0)
    ok("incident", "start", "aarhus")
    assert (disks(engine), kept(engine)) == (["ours"] * 3, ["mine"])


def test_an_incident_of_halab_0_2_ends_with_both_clusters(engine):
    """Its mark has no number, and nothing says who has worked in its cluster."""
    ok("incident", "start", "aarhus")
    saved_clusters.practice_mark(engine.host.paths).write_text("")
    (engine.host.paths.records / "maker").unlink()
    labs.migrate(engine.host)
    build(engine, "chapter 10")
    for _ in range(5):
        ok("incident", "start", "aarhus")
    ok("incident", "leave")
    assert (disks(engine), kept(engine)[0]) == (["mine"] * 3, "chapter 10")


def test_status_names_an_incident_and_whose_clusters_are_kept(engine, monkeypatch):
    monkeypatch.setattr(Node, "answers", False)
    for _ in range(2):
        ok("incident", "start", "aarhus")
    said = ok("status")
    assert "halab incident leave" in said
    assert "1`: your cluster" in said and "2`: halab's cluster" in said
    assert said.count("made for an incident") == 1
    assert json.loads(ok("status", "--json"))["incident"]


def test_a_program_that_resets_keeps_the_cluster_too(engine):
    reset.reset_to(get_current_lab(), "06", print)
    assert kept(engine) == ["mine"]


@pytest.mark.parametrize(("options", "left"), [([], ["mine"]), (["--yes"], [])])
def test_down_in_the_lab_host_keeps_the_cluster_unless_told(engine, options, left):
    ok("down", *options)
    assert (disks(engine), kept(engine)) == ([], left)


def test_the_path_of_a_report_does_not_let_an_incident_into_a_run(engine, monkeypatch):
    monkeypatch.setenv("HALAB_REPORT", "report.json")
    (engine.host.paths.locks / "holder").write_text("a run")
    with lock_or_refuse(engine.host.paths.run_lock, "a run"):
        assert halab("incident", "start", "aarhus").exit_code == 2
    assert disks(engine) == ["mine"] * 3


def test_no_cluster_is_exchanged_during_a_drill(engine, monkeypatch):
    ok("reset", "01")
    with lab_lock.lock_lab(SimpleNamespace(settings=engine.host.settings), "`halab drill`"):
        del os.environ[lab_lock.HOLDS_LAB]  # the commands below are no part of the drill
        for command in ("restore", "reset 01", "run", "tour", "up", "check 02", "incident leave"):
            done = halab(*command.split())
            assert done.exit_code == 2 and "`halab drill` is already in progress" in done.output
    assert kept(engine) == ["mine"]


def test_halabs_clusters_give_way_when_the_copies_get_too_large(engine, monkeypatch):
    ok("run", "--to", "01")
    ok("run", "--to", "01")
    monkeypatch.setattr(saved_clusters, "measure_size", lambda top: len(kept(engine)) * 6 * 10**9)
    work(engine, "more")
    ok("run", "--to", "01")
    assert kept(engine) == ["mine", "more"]
    work(engine, "too much")
    ok("run", "--to", "01")
    assert kept(engine) == ["mine", "more", "too much"]


@pytest.mark.parametrize(("failures", "restored"), [(0, True), (1, True), (2, False)])
def test_kept_disks_boot_a_second_time_before_the_chapters_run(monkeypatch, failures, restored):
    boots, ended, heard = [], [], []

    def boot(*_):
        boots.append(len(ended))
        if len(boots) <= failures:
            raise LabError("a node is late")

    monkeypatch.setattr(snapshots, "restore", boot)
    lab = SimpleNamespace(down=lambda: ended.append(True))
    with progress_events.listening(heard.append):
        assert reset._restore(lab, "07-fencing", lambda text: None) == restored
    assert boots == [0, 1][: failures + 1]
    assert ["a node is late" in step.text for step in heard] == [True] * failures


@pytest.mark.lengthy
def test_the_students_cluster_outlasts_any_number_of_tours(engine):
    mine = disks(engine)
    for _ in range(12):
        ok("tour")
        work(engine, "played")
    assert kept(engine) == ["mine"]
    for _ in range(2):
        ok("tour", "--end")
        assert (disks(engine), kept(engine)) == (mine, [])


@pytest.mark.parametrize("between", [("reset", "04"), ("incident", "start", "aarhus")])
def test_what_follows_a_tour_is_not_removed_as_the_tours(engine, between):
    ok("tour")
    ok(*between)
    work(engine, "later")
    later = disks(engine)
    ok("tour", "--end")
    assert (disks(engine), kept(engine)) == (later, ["mine"])


def test_no_exercise_runs_on_the_tours_cluster(engine):
    ok("tour")
    with pytest.raises(UsageError, match="the tour's cluster"):
        LabMagics().node("pacemaker01 --exercise hosts", "true")


@pytest.fixture
def ten(engine):
    """The lab keeps ten clusters of the student's, who works in an eleventh."""
    for number in range(10):
        build(engine, f"work {number}")
        clusters.set_aside(engine.lab, "halab reset 06-drills", print)
    build(engine, "latest")
    return kept(engine)


def test_without_a_terminal_no_command_pushes_a_students_cluster_out(engine, ten):
    for command in ("reset 02", "run --to 01", "restore 5 --copy", "down"):
        done = halab(*command.split())
        assert done.exit_code == 2 and "would remove cluster 1 of" in done.output, command
        assert (disks(engine), kept(engine)) == (["latest"] * 3, ten), command


@pytest.mark.parametrize("command", lengthy_except(["incident start aarhus", "tour"], "tour"))
def test_nor_does_one_that_follows_work_on_an_incidents_cluster(engine, ten, command):
    ok("incident", "start", "aarhus")
    begin.begin("06")
    assert halab(*command.split()).exit_code == 2
    assert kept(engine) == [*ten, "latest"]


@pytest.mark.parametrize("command", lengthy_except(["reset 02", "run --to 01", "down"], "reset 02"))
def test_a_person_is_asked_once_about_the_cluster_that_goes(engine, ten, monkeypatch, command):
    monkeypatch.setattr(questions, "is_interactive", lambda: True)
    done = halab(*command.split(), input="\n")
    assert done.exit_code == 2 and "(number 1)" in done.output and kept(engine) == ten
    done = halab(*command.split(), input="yes\n")
    assert done.exit_code == 0 and done.output.count("Go ahead?") == 1
    assert kept(engine) == [*ten[1:], "latest"]


def test_a_cell_asks_before_it_starts_a_reset(engine, ten, monkeypatch):
    monkeypatch.setattr(questions, "is_interactive", lambda: True)
    monkeypatch.setattr("builtins.input", lambda question: "no")
    with pytest.raises(UsageError, match="nothing was changed"):
        begin.reset("02")


@pytest.mark.parametrize("command", ["reset 06", "tour", "incident start aarhus"])
def test_an_interrupt_discards_half_a_cluster(engine, monkeypatch, command):
    def interrupted(*_):
        build(engine, "half", count=1)
        raise KeyboardInterrupt

    monkeypatch.setattr(snapshots, "restore", interrupted)
    assert halab(*command.split()).exit_code == 130
    assert (disks(engine), kept(engine)) == ([], ["mine"])


@pytest.mark.parametrize("restarts", [False, True])
def test_the_copies_of_a_killed_reset_never_become_a_students_cluster(engine, restarts):
    paths, name = engine.host.paths, "05-apache-0123456789ab"
    ok("down")
    engine.kept_disks = lambda: [name]
    engine.restore_disks = lambda name: (paths.nodes / "pacemaker01").write_text("half")
    clusters.make_broker_client(get_current_lab()).ask("restore_disks", name=name)
    if restarts:
        saved_clusters.stopped_mark(paths).touch()
        clusters.make_broker_client(get_current_lab()).ask("resume_cluster", dict)
        assert not disks(engine)
    ok("restore")
    assert (disks(engine), kept(engine)) == (["mine"] * 3, [])


@pytest.mark.parametrize("notebooks", [False, True])
def test_the_results_of_a_run_replace_no_students_notebook(engine, tmp_path, notebooks):
    (tmp_path / "03-pacemaker.ipynb").write_text('{"cells": []}')
    (tmp_path / "03-pacemaker.html").write_text("the student's export")
    more = ["--notebooks", str(tmp_path)] if notebooks else []
    done = halab("run", "--from", "03", "--to", "03", "--results", str(tmp_path), *more)
    assert done.exit_code == 2 and "would overwrite" in done.output
    assert (tmp_path / "03-pacemaker.html").exists() and not (tmp_path / "index.html").exists()
