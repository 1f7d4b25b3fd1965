"""Incidents without a lab: their files, the draws, the record, and the commands' refusals."""

import json
import random
import re
import subprocess
from collections import Counter
from contextlib import nullcontext
from types import SimpleNamespace

import click
import nbformat
import pytest

from halab.core import manifests
from halab.core.errors import LabError, StudentError, UsageError
from halab.core.locks import is_held
from halab.core.paths import CHECKS, NOTEBOOKS, LabPaths
from halab.core.settings import Settings
from halab.course import exercises, incident, text_layout
from halab.course import incident_files as files
from halab.course.variant import Variant
from halab.host import saved_clusters
from halab.lab import incident_record as record
from halab.lab.incident_results import CheckResult, Criterion
from halabctl.cli import incident_commands as command
from halabctl.editions import student_edition
from halabctl.migrations import debriefings
from halabctl.run import incident_service as service
from tests import listing
from tests.sweep import Sweep

ALL = files.read_catalogue()
EXAMPLE = re.search(r"```toml\n(.*?)```", (CHECKS.parent / "docs/incidents.md").read_text(), re.S)[
    1
]
CLASS = [Settings(**Variant.for_student(f"student{k}").model_dump()) for k in range(60)]


def chapter(number):
    return manifests.import_course_module(next(CHECKS.rglob(f"chapter_{number}.py")))


def test_there_are_enough_on_three_levels_in_all_areas():
    assert len(ALL) >= 24 and min(Counter(one.level for one in ALL.values()).values()) >= 4
    areas = "network corosync quorum constraints agents apache boot fencing fenced".split()
    assert set(areas) <= {one.area for one in ALL.values()}
    assert all((len(one.causes) == 2) == (one.level == 3) for one in ALL.values())


@pytest.mark.parametrize("one", ALL.values(), ids=ALL)
def test_an_incident_is_complete_and_was_proved(one):
    values = one.draw_values(1, Settings())
    for text in (one.ticket, *one.hints, one.debriefing):
        assert not re.search(r"\$[A-Z{]", files.fill_in(text, values))
    for text in (one.fault, one.trigger, one.symptom, files.fill_in(one.repair, values)):
        subprocess.run(["bash", "-n"], input=service.make_script(text, values), check=True)
    assert one.logs and (one.outage or one.symptom)
    assert not Sweep("incident").left([one.name]), "run `make incidents`"


@pytest.mark.parametrize("one", ALL.values(), ids=ALL)
def test_a_ticket_names_no_document_that_a_student_would_search_in_vain(one):
    documents = r"\b(notes|script|change log|dashboard|backup|ticket of|(nightly|night's) report)\b"
    assert not re.search(documents, " ".join([one.summary, *one.ticket.split(), *one.hints]))


def test_a_seed_repeats_its_draw_and_others_vary_it():
    one = ALL["odesa"]
    draws = [one.draw_values(seed, Settings()) for seed in range(40)]
    assert draws[7] == one.draw_values(7, Settings())
    assert all(len({draw[role] for role in ("ACTIVE", "SPARE", "THIRD")}) == 3 for draw in draws)
    assert len({(draw["SPARE"], draw["LINE"]) for draw in draws}) == 9


def test_a_lab_of_two_has_every_role():
    draw = ALL["trieste"].draw_values(1, Settings(nodes=2))
    assert draw["ACTIVE"] != draw["SPARE"] == draw["THIRD"]


def test_only_known_variables_are_filled_in():
    text = "kill $$; echo $NODE ${NODE}x $node $(date) ${SUBNET#*/}"
    assert files.fill_in(text, {"NODE": "a"}) == "kill $$; echo a ax $node $(date) ${SUBNET#*/}"


@pytest.fixture
def own(tmp_path, monkeypatch):
    (tmp_path / "incidents").mkdir()
    monkeypatch.setattr(manifests, "list_teacher_folders", lambda: [tmp_path])
    return tmp_path / "incidents"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_teacher_adds_the_example_of_the_docs(own, encoding):
    (own / "mine.toml").write_text(EXAMPLE, encoding=encoding, newline="\r\n")
    (own / "._mine.toml").write_bytes(b"\0\5")
    assert files.find("mine").values == {"MODE": ["600", "640"]}


@pytest.mark.parametrize(
    ("name", "text", "said"),
    [
        ("odesa", EXAMPLE, "has the name of"),
        ("My Own", EXAMPLE, "name"),
        ("mine", EXAMPLE.replace("level = 1", "level = 4"), "level"),
        ("mine", EXAMPLE.replace('"Fetch the page yourself.", ', ""), "hints"),
        ("mine", EXAMPLE.replace("repair", "repiar"), "rep"),
        ("mine", EXAMPLE + 'causes = ["mine"]', "causes: mine"),
        ("mine", EXAMPLE + 'causes = ["bristol"]', "causes"),
        ("mine", EXAMPLE + 'after = "99-none"', "99-none is no chapter"),
    ],
)
def test_a_wrong_file_is_named_with_its_mistake(own, name, text, said):
    (own / f"{name}.toml").write_text(text)
    with pytest.raises(UsageError, match=rf"\.toml.*{said}"):
        files.read_catalogue()


def test_a_damaged_file_gives_an_incident_or_a_message(own):
    draw, outcomes = random.Random(1), set()
    for _ in range(60):
        start = draw.randrange(len(EXAMPLE))
        damaged = EXAMPLE[:start] + draw.choice(["", "[", "\ncauses = 1\n"]) + EXAMPLE[start + 3 :]
        (own / "mine.toml").write_text(damaged)
        try:
            outcomes.add(type(files._read_incident(own / "mine.toml", {})))
        except UsageError as error:
            assert "mine.toml" in str(error)
            outcomes.add(UsageError)
    assert outcomes == {files.Incident, UsageError}


def test_an_unknown_name_gets_the_closest():
    with pytest.raises(UsageError, match='did you mean "odesa"'):
        files.find("odessa")


def test_no_student_meets_a_cause_twice_in_chapter_08():
    causes = []
    for level, pool in enumerate(chapter("08").POOLS.values(), 1):
        assert {ALL[name].level for name in pool} == {level}
        causes.append({cause for name in pool for cause in ALL[name].causes or [name]})
    assert sum(map(len, causes)) + 1 == len({"nantes"}.union(*causes))


def test_the_pools_of_chapter_08_never_change():
    """One more name in a pool would give many editions another incident."""
    assert {name: " ".join(pool) for name, pool in chapter("08").POOLS.items()} == {
        "first": "aarhus dakar esbjerg halifax izmir riga walvis",
        "second": "jakarta malaga santos ulsan xiamen zadar",
        "third": "bristol callao durban emden funchal",
    }


def test_the_incidents_with_a_fenced_node_are_practice_and_credit_a_report():
    fenced = [one for one in ALL.values() if one.area == "fenced"]
    drawn = [name for pool in chapter("08").POOLS.values() for name in pool]
    drawn += [cause for name in drawn for cause in ALL[name].causes]
    lesson = (NOTEBOOKS / "08-incidents.ipynb").read_text()
    manual = (CHECKS.parent / "docs/incidents.md").read_text()
    reports = set()
    for one in fenced:
        assert one.name not in drawn and one.after == "07-fencing"
        assert f"`{one.name}`" in lesson and f"| `{one.name}` | {one.level} |" in manual
        reports.update(re.findall(r"https://\S+", one.debriefing))
    assert len(reports) == len(fenced) == 4


def test_the_draws_of_an_edition_never_change():
    settings = Settings(**Variant.for_student("ada").model_dump())
    assert [chapter("08").draw_incident(settings, name) for name in chapter("08").POOLS] == [
        ("esbjerg", 8656),
        ("malaga", 3333),
        ("durban", 2879),
    ]
    spec = chapter("09").draw_specification(settings)
    assert (spec.url, spec.web_resource, spec.preferred, spec.outage) == (
        "http://192.168.238.244:8580/",
        "museum-site",
        "hadar02",
        10,
    )


def test_a_class_gets_different_exams():
    specs = [chapter("09").draw_specification(settings) for settings in CLASS]
    assert len(set(specs)) == len(CLASS)
    assert len({(one.failback, one.moves_after_crash, one.outage) for one in specs}) == 12
    assert all(one.address in lab.subnet for one, lab in zip(specs, CLASS, strict=True))


@pytest.mark.parametrize("name", ["08-incidents", "09-exam"])
def test_the_committed_solutions_are_those_of_the_default_edition(name):
    notebook = nbformat.read(NOTEBOOKS / f"{name}.ipynb", as_version=4)
    found = {one.name: one.solution for one in exercises.parse_exercises(notebook, name)}
    wanted = student_edition.draw_solutions(name, Settings())
    assert {key: text.partition("\n")[2] for key, text in found.items()} == wanted


def test_the_timeline_adds_up_the_time_without_a_page():
    served = [(102, None), (160, "a01"), (170, None), (175, "a02"), (300, None)]
    attempt = record.Attempt(name="x", seed=0, started=100, served=served, checks=[150, 225])
    assert str(service.make_timeline(attempt, 225, solved=True)).splitlines() == [
        "  0:00  the fault",
        "  0:02  no page",
        "  0:50  a check that failed",
        "  1:00  a01 serves the page",
        "  1:10  no page",
        "  1:15  a02 serves the page",
        "  2:05  the check that passed",
        "time to repair 2:05; without the page 1:03; hints 0",
    ]


def test_other_disks_end_only_the_open_attempt(tmp_path):
    paths = LabPaths(tmp_path)
    paths.records.mkdir()
    record.abandon(paths)
    with record.edit_attempts(paths) as found:
        found.append(record.Attempt(name="a", seed=0, started=0, state="solved"))
        found.append(record.Attempt(name="b", seed=0, started=0))
    record.abandon(paths)
    assert [one.state for one in record.read_attempts(paths)] == ["solved", "abandoned"]


@pytest.fixture
def opened(settings, monkeypatch):
    """A lab in which `odesa` is open. Returns the first line of its repair."""
    settings.paths.records.mkdir(parents=True)
    with record.edit_attempts(settings.paths) as found:
        found.append(record.Attempt(name="odesa", seed=1, started=0, logged=["a line"]))
    monkeypatch.setattr(service, "get_current_lab", lambda: SimpleNamespace(settings=settings))
    return files.fill_in(ALL["odesa"].repair, ALL["odesa"].draw_values(1, settings)).splitlines()[0]


def test_a_student_who_gives_up_sees_the_repair(opened, settings):
    assert opened in service.answer("give-up", "", "0")
    (attempt,) = record.read_attempts(settings.paths)
    assert attempt.state == "given up" and opened in attempt.debriefing


def test_a_hand_in_that_gives_up_finds_the_repair_nowhere(opened, settings):
    saved_clusters.grading_lab_mark(settings.paths).touch()
    assert service.answer("give-up", "", "0") == "odesa is not solved."
    (attempt,) = record.read_attempts(settings.paths)
    assert (attempt.state, attempt.debriefing) == ("abandoned", "")


FAILED = [Criterion(title="the verdicts", problem="it is down")]
PASSED = [Criterion(title="all is well", problem="")]


class Course:
    """Stands for checks/incidents/outcome.py, and notes what it was asked for."""

    def __init__(self):
        self.verdict, self.now, self.asked = (False, FAILED, "the cause"), "broken", []

    def digest_setup(self, lab):
        return self.now

    def describe_state(self, lab, after):
        return self.now

    def judge(self, lab, after, untouched):
        self.asked.append("untouched" if untouched else "judge")
        if isinstance(self.verdict, Exception):
            raise self.verdict
        return self.verdict

    def explain(self, after):
        self.asked.append("explain")
        return "a late cause"


@pytest.fixture
def course(opened, monkeypatch):
    made = Course()
    monkeypatch.setattr(service, "load_outcome", lambda: made)
    return made


def run_check(action):
    command._show_result(CheckResult.model_validate(service.answer(action, "", "0")))


def refusal(action):
    with pytest.raises(StudentError) as refused:
        run_check(action)
    return str(refused.value)


def test_a_terminal_gets_each_verdict_on_a_line(course):
    assert refusal("explain").splitlines()[:-1] == [
        "the incident odesa is not solved yet",
        "failed    the verdicts",
        "          seen: it is down",
        "",
        "What the checks of the chapters say:",
        "  the cause",
    ]


def test_a_debriefing_looks_the_same_from_its_fields_and_from_an_old_record(opened, settings):
    with record.edit_attempts(settings.paths) as attempts:
        attempts[-1].served = [(2, None), (5, "pacemaker02")]
    stored_text = service.answer("give-up", "", "0")
    text = command._load_debriefing(service.get_current_lab())
    assert text == debriefings.lay_out(stored_text) == text_layout.Text.from_json(text.as_json())


@pytest.mark.parametrize(("solved", "state"), [(True, "solved"), (False, "open")])
def test_only_a_good_verdict_closes_an_incident(course, settings, solved, state):
    course.verdict = solved, FAILED, ""
    with nullcontext() if solved else pytest.raises(StudentError, match="the verdicts"):
        run_check("check")
    (attempt,) = record.read_attempts(settings.paths)
    assert (attempt.state, attempt.checking, len(attempt.checks)) == (state, False, 1)


def test_explain_shows_the_kept_details_and_checks_nothing(course, settings):
    plain, explained = refusal("check"), refusal("explain")
    assert "the cause" not in plain and "--explain" in plain
    assert explained.count("the cause") == 1 and "--explain" not in explained
    assert course.asked == ["judge"] and len(record.find_open_attempt(settings.paths).checks) == 1


@pytest.mark.parametrize(("details", "end"), [("a cause", "0; explanations 2"), ("", "hints 0")])
def test_the_debriefing_counts_each_explanation_that_told_something(course, details, end):
    course.verdict = False, FAILED, details
    for action in ("check", "explain", "explain"):
        refusal(action)
    debriefing = service.answer("give-up", "", "0")
    assert debriefing.endswith(end) and debriefing.count("you saw the details") == 2 * bool(details)


def test_a_cell_gets_a_failed_verdict_formatted_and_with_functions(course, monkeypatch, capsys):
    problems = {"one": "", "<two>": "it", "3": None}
    course.verdict = (
        False,
        [Criterion(title=title, problem=problem) for title, problem in problems.items()],
        "`ls`",
    )
    monkeypatch.setenv(text_layout.FOR_CELL, "1")
    monkeypatch.setattr(command, "_lock_lab", lambda lab: nullcontext())
    monkeypatch.setattr(
        command, "_ask_service", lambda lab, action: service.answer(action, "", "0")
    )
    with pytest.raises(click.exceptions.Exit) as ended:
        command.check.callback.__wrapped__(service.get_current_lab(), explain=True, stay=True)
    assert ended.value.exit_code == StudentError.exit_code
    text = text_layout.Text.from_json(capsys.readouterr().out.removeprefix(text_layout.MARK))
    assert "✔ passed: one\n✘ failed: <two>\n  seen: it\n– not tried: 3\n" in repr(text)
    page = text._repr_html_()
    assert "<code>ls</code>" in page and "<code>halab.incident.hint()</code>" in page
    assert "`" not in page and "<two>" not in page


def test_a_second_check_of_a_solved_incident_succeeds(course, settings, monkeypatch, capsys):
    course.verdict = True, PASSED, ""
    service.answer("check", "", "0")
    monkeypatch.setattr(command, "_lock_lab", lambda lab: nullcontext())
    monkeypatch.setattr(command.clusters, "is_practice_cluster", lambda lab: True)
    command.check.callback.__wrapped__(service.get_current_lab(), explain=False, stay=True)
    assert "odesa is solved already" in capsys.readouterr().out and course.asked == ["judge"]


def test_the_next_command_can_see_that_a_check_is_at_work(course, settings):
    work = record.work_lock(settings.paths)
    course.judge = lambda *_, **__: (
        False,
        [Criterion(title="a", problem=f"held: {is_held(work)}")],
        "",
    )
    assert "held: True" in refusal("check") and not is_held(work)


def test_a_quick_verdict_gets_its_details_once(course):
    course.verdict = False, FAILED, None
    refusal("check")
    assert course.asked == ["judge"]
    assert "a late cause" in refusal("explain") and "a late cause" in refusal("explain")
    assert course.asked == ["judge", "explain"]


def test_explain_without_an_earlier_check_gives_verdicts_and_details(course):
    assert re.search("the verdicts.*the cause", refusal("explain"), re.S)


@pytest.mark.parametrize("why", ["changed", "hand-in"])
def test_explain_tests_a_repair_that_came_after_the_last_check(course, settings, why):
    refusal("check")
    course.verdict = True, PASSED, ""
    if why == "changed":
        course.now = "repaired"
    else:
        saved_clusters.grading_lab_mark(settings.paths).touch()
    assert service.answer("explain", "", "0")["is_solved"]


def test_the_course_learns_whether_the_setup_is_as_the_fault_left_it(course, settings):
    with record.edit_attempts(settings.paths) as found:
        found[-1].broken = course.now
    refusal("check")
    course.now = "changed"
    refusal("check")
    assert course.asked == ["untouched", "judge"]


def test_a_check_without_a_verdict_is_neither_a_failure_nor_a_pass(course, settings):
    refusal("check")
    course.verdict = LabError("overloaded")
    with pytest.raises(LabError):
        service.answer("check", "", "0")
    attempt = record.find_open_attempt(settings.paths)
    assert (len(attempt.checks), attempt.checking, attempt.result) == (1, False, None)


@pytest.mark.parametrize("asked_again", [False, True])
def test_only_a_verdict_costs_points_in_chapter_08(course, settings, monkeypatch, asked_again):
    checks = listing.modules()["08-incidents"]
    monkeypatch.setattr(checks.chapter_08, "draw_incident", lambda *_: ("odesa", 1))
    verdict, course.verdict = course.verdict, LabError("overloaded")
    with pytest.raises(LabError):
        service.answer("check", "", "0")
    if asked_again:
        course.verdict = verdict
        refusal("check")
    record.abandon(settings.paths)  # the next incident begins
    with pytest.raises(StudentError if asked_again else LabError):
        checks.test_first(SimpleNamespace(settings=settings))


def test_an_attempt_of_797b6cf_goes_on(course, settings):
    old = {"name": "odesa", "seed": 1, "state": "open", "started": 5.0, "hints": 2}
    old |= {"checks": [9.0], "served": [[6.0, None]], "checking": False, "watched": True}
    old |= {"logged": ["a line"], "debriefing": ""}
    (settings.paths.records / "incidents.json").write_text(json.dumps([old]))
    assert "the cause" in refusal("explain") and course.asked == ["judge"]
    attempt = record.find_open_attempt(settings.paths)
    assert (attempt.hints, attempt.checks[0], attempt.served) == (2, 9, [(6, None)])


@pytest.mark.parametrize(
    ("person", "hand_in", "statuses", "error"),
    [
        (True, False, [1], StudentError),
        (True, False, [3], LabError),
        (False, False, [1], None),
        (False, False, [3, 0], None),
        (False, False, [3, 3], LabError),
        (False, True, [3, 3], None),
    ],
)
def test_a_batch_run_asks_again_for_a_missing_verdict(
    opened, settings, monkeypatch, person, hand_in, statuses, error
):
    left = list(statuses)
    monkeypatch.setattr(incident, "run_halab", lambda *words: left.pop(0))
    monkeypatch.setattr(incident.questions, "is_interactive", lambda: person)
    if hand_in:
        saved_clusters.grading_lab_mark(settings.paths).touch()
    with pytest.raises(error) if error else nullcontext():
        incident.check()
    assert not left


@pytest.fixture(autouse=True)
def no_note(monkeypatch):
    """A drill's note describes the nodes, and these tests have none."""
    monkeypatch.setattr("halabctl.run.incident_service.record_drill", lambda lab, by: nullcontext())
