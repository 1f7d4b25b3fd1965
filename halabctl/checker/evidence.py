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
    if kept := config.getoption("--halab-keep"):
        answers.recording.keep(kept)
    if again := config.getoption("--halab-again"):
        answers.recording.play_back(again)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """With `--halab-again`, keep what must run, and forget the verdicts of checks that are gone."""
    if not config.getoption("--halab-again"):
        return
    path = config.getoption("--halab-report")
    report = Report.load(path)
    names = {plugin.id_of(item) for item in items}
    for chapter in report.chapters:
        chapter.checks = [check for check in chapter.checks if check.id in names]
    report.save(path)
    again = {plugin.id_of(item) for item in items if _is_new(item)}
    for item in items:  # a report has the partial points of a guard only after they were weighed
        if plugin.mark_of(item).get("guard") and plugin.mark_of(item).get("partial"):
            again.add(plugin.id_of(item))
    items[:] = plugin.with_dependent(items, again)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Note which check asks from now on."""
    name = plugin.id_of(item)
    answers.recording.begin(name)
    if item.config.getoption("--halab-keep"):
        answers.ask(lambda: _code(item), str, "code", name)
    if item.config.getoption("--halab-again") and checked_chapters.breaks_cluster(name):
        raise NotRecorded("this check breaks the cluster, so it needs a running lab")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Iterator[None]:
    """Report an error if a question had no answer, even if the check caught the exception."""
    outcome: Any = yield
    if answers.recording.unanswered:
        outcome.force_exception(answers.recording.unanswered)


def _is_new(item: pytest.Item) -> bool:
    """True if this check, with this code, has not run before."""
    name = plugin.id_of(item)
    answers.recording.begin(name)
    try:
        return answers.ask(str, str, "code", name) != _code(item)
    except NotRecorded:
        return True


def _code(item: pytest.Item) -> str:
    """A digest of the source of a check, the arguments of its marker, and `halab.cluster`."""
    assert isinstance(item, pytest.Function)
    folders = (item.path.parent, item.config.rootpath, *manifests.own_folders())
    parts = [json.dumps(plugin.mark_of(item), sort_keys=True, default=str), _cluster_code()]
    parts += sources.of_check(item.module, item.originalname, folders)
    return hashlib.sha256("\n".join(parts).encode()).hexdigest()[:12]


@cache
def _cluster_code() -> str:
    """The source of `halab.cluster`, which parses the cluster's answers for all checks."""
    return "".join(path.read_text() for path in sorted((PACKAGE / "cluster").glob("*.py")))
