"""Pacemaker's tools in the golden image: they answer, and they reach nothing else."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from halab.cluster import pacemaker, scheduler
from halab.core.errors import DeadlinePassed, LabError, StudentError
from halab.core.paths import ROOT
from halab.core.settings import load
from halabctl.checker.image_shell import USER, ImageShell
from halabctl.root_side.images.root_file_system import Image


@pytest.fixture
def shell() -> Iterator[ImageShell]:
    image = Image(load())
    image.build()
    with closing(ImageShell(image.folder)) as shell:
        yield shell


def test_the_scheduler_answers_without_a_cluster(shell: ImageShell) -> None:
    captured = ROOT / "tests/unit/captured" / load().release / "cib.xml"
    cib = pacemaker.parse(captured.read_text(), "cib")
    scheduler.set_option(cib, "enable-acl", "true")  # no ACL knows our user
    transition = scheduler.simulate(shell, scheduler.copy_with_stopped(cib, "ClusterIP"))
    assert transition.is_in_order(("WebSite", "stop"), ("ClusterIP", "stop"))
    cib.append(cib.makeelement("nonsense"))
    with pytest.raises(StudentError):
        scheduler.simulate(shell, cib)


def test_a_tool_has_no_privileges_no_network_and_no_disk(shell: ImageShell) -> None:
    assert shell.check_output("id --user; id --groups").split() == [str(USER)] * 2
    assert shell.check_output("ip -brief link show up") == ""
    assert "Read-only" in shell.run("touch /var/tmp/file").stderr
    assert "nosuid" in shell.run("sudo --non-interactive true").stderr
    assert not shell.run("test -e %s", __file__).ok


def test_the_shell_answers_again_after_a_tool_that_did_not_end(shell: ImageShell) -> None:
    with pytest.raises(DeadlinePassed):
        shell.run("sleep 600", timeout=0.2)
    assert shell.run("true").ok


def test_a_missing_image_is_a_failure_of_the_lab(tmp_path: Path) -> None:
    with pytest.raises(LabError, match="do not run in the image"):
        ImageShell(tmp_path).run("true")
