"""The timelines that the drills of checks offer."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest
from pydantic import TypeAdapter

from halab.access.addresses import Sight
from halab.cluster.journal import Event
from halab.core import manifests, progress_events
from halab.core.errors import LabError
from halab.core.paths import CHECKS
from halab.core.timeouts import eventually
from halab.desk.drill_timeline import describe
from halab.drills.history import History, Sample
from halab.lab.observations import Observation

story = manifests.import_course_module(CHECKS / "common/drill_progress.py")
Writer = manifests.import_course_module(CHECKS / "ch12_database/writer.py").Writer


class LabWithoutNodes(list):
    virtual_ip = "127.0.0.1"
    settings = SimpleNamespace(host_address="127.0.0.2")


LAB = LabWithoutNodes()


@pytest.fixture
def offered() -> Iterator[list[History]]:
    found = []

    def keep(step: progress_events.Step) -> None:
        if step.kind == "timeline":
            found.append(TypeAdapter(History).validate_json(step.text))

    with progress_events.listening(keep):
        yield found


def test_history_arrives_whole(offered: list[History]) -> None:
    history = History(
        [Sample(0, 0.1, "pacemaker01"), Sample(1, 1.5, None)],
        marks=[(0.5, "power cut")],
        observations=[Observation(0.2, {"pacemaker01": Sight.HELD})],
        events=[Event(1.2, "pacemaker02", "token lost")],
    )
    story.offer_timeline(history)
    assert offered == [history]
    assert offered[0].observations[0].holders == ("pacemaker01",)


@pytest.mark.parametrize("broken", ["", "start", "stop"])
def test_onlooker_marks_actions_and_never_fails_a_drill(broken, offered, monkeypatch) -> None:
    def act(name: str) -> None:
        if name == broken:
            raise LabError("the observer ended early")

    asked = []
    observer = SimpleNamespace(observations=[], start=lambda _: act("start"))
    observer.stop = lambda: act("stop")
    monkeypatch.setattr(story, "Observer", lambda lab, every: observer)
    monkeypatch.setattr(story, "POLL", 0.01)
    monkeypatch.setattr(
        story.http, "fetch_once", lambda *_: asked.append(1) or ("pacemaker01", True)
    )
    with story.record_timeline(LAB):
        progress_events.report_step("crashing pacemaker01")
        story.report_result("pacemaker01 is fenced", 4)
        before = len(asked)
        eventually(lambda: broken == "start" or len(asked) > before + 1, within=10)
    marks = [text for history in offered for _, text in history.marks]
    assert marks == ([] if broken == "start" else ["crashing pacemaker01"])


def test_database_has_a_timeline_of_writes(offered, monkeypatch: pytest.MonkeyPatch) -> None:
    def write(self: Writer) -> None:
        for server in ("pacemaker01", "", "pacemaker02"):
            self._note(story.time.monotonic(), "acknowledged" if server else "failed", server)

    monkeypatch.setattr(Writer, "_write", write)
    with story.offer_timelines(), Writer("127.0.0.1"):
        pass
    (history,) = offered
    assert history.servers == ["pacemaker01", "pacemaker02"]
    assert "without the write" in describe(history)
