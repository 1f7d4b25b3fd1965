"""The pytest plugin that keeps what the checks asked a lab, and grades again from the answers.

With `--halab-keep FILE`, the file gets every question and answer (`halab.core.answers`), and a
digest of each check's code. With `--halab-again FILE`, pytest runs only the checks whose code has
changed since then, and the checks that need them. The file answers them, and the report keeps the
verdicts of the others.

A check that breaks the cluster cannot run without one. Its verdict is then an error, and so is that
of a check with a new question.
"""

import hashlib
import json
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from halab.core import answers, manifests
from halab.core.answers import NotRecorded
from halab.core.paths import PACKAGE
from halab.grading import checked_chapters
from halab.grading.report import Report
from halabctl.checker import plugin, sources


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add `--halab-keep FILE` and `--halab-again FILE`."""
    parser.addoption("--halab-keep", type=Path, help="keep what the checks ask, and the answers")
    parser.addoption("--halab-again", type=Path, help="grade again from the answers in this file")


def pytest_configure(config: pytest.Config) -> None:
    """Open the file of answers."""
    if new_file := config.getoption("--halab-keep"):
        answers.recording.keep(new_file)
    if old_file := config.getoption("--halab-again"):
        answers.recording.play_back(old_file)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """With `--halab-again`, keep what must run, and forget the verdicts of checks that are gone."""
    if not config.getoption("--halab-again"):
        return
    path = config.getoption("--halab-report")
    report = Report.load(path)
    check_ids = {plugin.get_id(item) for item in items}
    for chapter in report.chapters:
        chapter.checks = [check for check in chapter.checks if check.id in check_ids]
    report.save(path)
    to_run = {plugin.get_id(item) for item in items if _has_changed(item)}
    # A guard with partial points must run again too: the report has only its scaled points.
    for item in items:
        if plugin.get_marker(item).get("guard") and plugin.get_marker(item).get("partial"):
            to_run.add(plugin.get_id(item))
    items[:] = plugin.add_dependents(items, to_run)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Record the following questions under this check's id, with the digest of its code."""
    check_id = plugin.get_id(item)
    answers.recording.begin(check_id)
    if item.config.getoption("--halab-keep"):
        answers.ask(lambda: _digest_code(item), str, "code", check_id)
    if item.config.getoption("--halab-again") and checked_chapters.breaks_cluster(check_id):
        raise NotRecorded("this check breaks the cluster, so it needs a running lab")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Iterator[None]:
    """Report an error if a question had no answer, even if the check caught the exception."""
    outcome: Any = yield
    if answers.recording.unanswered:
        outcome.force_exception(answers.recording.unanswered)


def _has_changed(item: pytest.Item) -> bool:
    """Tell whether a check is new, or its code has changed since the answers were recorded."""
    check_id = plugin.get_id(item)
    answers.recording.begin(check_id)
    try:
        # This is a playback, so `ask` returns the recorded digest, and never calls the first `str`.
        return answers.ask(str, str, "code", check_id) != _digest_code(item)
    except NotRecorded:
        return True


def _digest_code(item: pytest.Item) -> str:
    """Return a digest of a check's source, the arguments of its marker, and `halab.cluster`."""
    assert isinstance(item, pytest.Function)
    folders = (item.path.parent, item.config.rootpath, *manifests.list_teacher_folders())
    parts = [json.dumps(plugin.get_marker(item), sort_keys=True, default=str), _read_cluster_code()]
    parts += sources.collect_sources(item.module, item.originalname, folders)
    return hashlib.sha256("\n".join(parts).encode()).hexdigest()[:12]


@cache
def _read_cluster_code() -> str:
    """Return the source of `halab.cluster`, which parses the cluster's answers for all checks."""
    return "".join(path.read_text() for path in sorted((PACKAGE / "cluster").glob("*.py")))
