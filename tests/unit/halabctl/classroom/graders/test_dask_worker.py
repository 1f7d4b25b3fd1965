"""What a Dask worker proves before it grades. No lab is started."""

import os
import sys

import pytest

from halab.classes import dask_worker
from halab.core.errors import LabError, UsageError


@pytest.fixture(autouse=True)
def root(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(dask_worker, "count_possible_labs", lambda: 2)


def test_more_threads_than_labs_are_refused() -> None:
    with pytest.raises(UsageError, match="cannot hold 3 labs") as caught:
        dask_worker.prove_can_grade(3)
    assert "--nthreads 2" in str(caught.value)


def test_a_worker_that_is_not_root_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(UsageError, match="is not root"):
        dask_worker.prove_can_grade(1)


def test_a_lab_that_does_not_start_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    script = "import sys; sys.exit('halab: no /dev/fuse')"
    monkeypatch.setattr(
        dask_worker, "build_python_command", lambda *argv: [sys.executable, "-c", script]
    )
    with pytest.raises(LabError, match="no lab starts here: halab: no /dev/fuse"):
        dask_worker.prove_can_grade(2)
