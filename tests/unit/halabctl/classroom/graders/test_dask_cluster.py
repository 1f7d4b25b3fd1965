"""Students graded on the workers of a Dask cluster, which are threads of this process here."""

from collections.abc import Iterator

import distributed
import pytest

from halab.core.errors import DiskFull, LabError, UsageError
from halab.core.timeouts import eventually
from halabctl.classroom.graders import dask_cluster, pool
from halabctl.classroom.graders.pool import Began, Graded
from halabctl.classroom.job import Job, Outcome

JOB = Job(student="alice", notebooks={})


@pytest.fixture
def client(monkeypatch: pytest.MonkeyPatch) -> Iterator[distributed.Client]:
    """A client of a cluster with two workers."""
    monkeypatch.setattr("distributed.comm.inproc.get_ip", lambda: "127.0.0.1")
    with (
        distributed.LocalCluster(
            n_workers=2, threads_per_worker=1, processes=False, dashboard_address=None
        ) as cluster,
        dask_cluster.connect(cluster.scheduler_address) as client,
    ):
        yield client


def test_the_second_attempt_is_on_another_worker(
    client: distributed.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = []

    def grade(job: Job, began: Began) -> Graded:
        began(job.student, "01-environment")
        seen.append(distributed.get_worker().address)
        if len(seen) == 1:
            eventually(lambda: events, within="fact")
            raise LabError("no memory", fix="")
        return Graded(Outcome(student=job.student, digest=job.digest), b"")

    events: list[tuple[str, str]] = []
    monkeypatch.setattr(pool, "grade", grade)
    submit = dask_cluster.make_submitter(client, lambda *event: events.append(event))
    (graded,) = pool.grade_all([JOB], submit)
    assert graded.outcome.error == "" and len(set(seen)) == 2
    eventually(lambda: len(events) == 2, within="fact")
    assert events == [("alice", "01-environment")] * 2


def test_a_worker_with_a_full_disk_leaves_its_student_to_another(
    client: distributed.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked = []

    def require_space() -> None:
        asked.append(distributed.get_worker().address)
        if asked[-1] == asked[0]:
            raise DiskFull("no space")

    graded = Graded(Outcome(student=JOB.student, digest=JOB.digest), b"")
    monkeypatch.setattr(pool, "require_space", require_space)
    monkeypatch.setattr(pool, "grade", lambda job, began: graded)
    assert dask_cluster.make_submitter(client, print)(JOB, 1).result(60) == graded
    assert len(set(asked)) == 2


def test_a_scheduler_without_encryption_is_refused() -> None:
    with (
        pytest.raises(UsageError, match="is not encrypted"),
        dask_cluster.connect("tcp://192.0.2.1:8786"),
    ):
        pass


def test_a_worker_that_was_updated_without_its_setup_differs(monkeypatch):
    """Its outcomes would have a digest that no job has."""
    ours = dask_cluster._digest_installation()
    monkeypatch.setattr(dask_cluster, "version", lambda _: "0.4.0")
    assert dask_cluster._digest_installation.__wrapped__() != ours
