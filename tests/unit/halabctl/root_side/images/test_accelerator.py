from pathlib import Path

import pytest

from halab.core.errors import MachineLacks
from halab.core.settings import Settings, load
from halabctl.root_side.images import accelerator

KERNEL = Path("/cache/vmlinuz")
#: The end of a kernel that booted.
PANIC = "[    0.9] Kernel panic - not syncing: VFS: Unable to mount root fs on unknown-block(0,0)\n"


@pytest.fixture
def cached(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Settings:
    settings.cache.mkdir()
    monkeypatch.setattr(
        accelerator, "_identify_machine", lambda kernel: ["this machine", str(kernel)]
    )
    return settings


def probe_finds(monkeypatch: pytest.MonkeyPatch, why: str) -> list[Path]:
    asked: list[Path] = []

    def trouble(kernel: Path) -> str:
        asked.append(kernel)
        return why

    monkeypatch.setattr(accelerator, "find_kvm_problem", trouble)
    return asked


def test_a_kernel_that_came_to_its_end_booted() -> None:
    assert (
        accelerator.diagnose(
            PANIC, "qemu-system-x86_64: warning: something\n", "QEMU ended with status 0"
        )
        == ""
    )


def test_a_guest_that_hangs_is_told_from_one_that_never_spoke() -> None:
    assert "said nothing" in accelerator.diagnose("", "", "the guest was not at its end after 10 s")
    assert "said nothing" not in accelerator.diagnose(
        "Linux version 6", "", "the guest was not at its end after 10 s"
    )


def test_a_device_that_may_not_be_opened_says_so(tmp_path: Path) -> None:
    assert accelerator.find_kvm_problem(KERNEL, tmp_path) == f"{tmp_path}: Is a directory"


@pytest.mark.parametrize(("why", "chosen"), [("", "kvm"), ("it hangs", "tcg")])
def test_auto_takes_what_works_and_remembers_it(
    cached: Settings, monkeypatch: pytest.MonkeyPatch, why: str, chosen: str
) -> None:
    asked = probe_finds(monkeypatch, why)
    answers = [accelerator.choose(cached, KERNEL) for _ in range(2)]
    assert [answer.accel for answer in answers] == [chosen] * 2
    assert asked == [KERNEL]
    assert why in answers[1].why


def test_another_kernel_is_another_question(
    cached: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked = probe_finds(monkeypatch, "")
    for kernel in (KERNEL, Path("/cache/another")):
        accelerator.choose(cached, kernel)
    assert len(asked) == 2


def test_who_demands_kvm_has_it_tried_again_after_a_failure(
    cached: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    probe_finds(monkeypatch, "the machine was busy")
    assert accelerator.choose(cached, KERNEL).accel == "tcg"
    asked = probe_finds(monkeypatch, "")
    assert (
        accelerator.choose(load(accel="kvm"), KERNEL).accel
        == accelerator.choose(cached, KERNEL).accel
        == "kvm"
    )
    assert asked == [KERNEL]


@pytest.mark.parametrize(
    ("does", "why"),
    [
        ("echo 'Linux version 6.12'; exec sleep 60", "not at its end after 1 s"),
        (
            "exec sleep 60",
            "the guest's kernel said nothing; the guest was not at its end after 1 s",
        ),
        (
            "echo 'failed to initialize kvm' >&2; exit 1",
            "failed to initialize kvm; QEMU ended with status 1",
        ),
        (f"echo '{PANIC}'", ""),
    ],
)
def test_a_probe_ends_however_qemu_does(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, does: str, why: str
) -> None:
    qemu = tmp_path / f"qemu-system-{accelerator.platform.machine()}"
    qemu.write_text(f"#!/bin/sh\n{does}\n")
    qemu.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert accelerator.diagnose(*accelerator.boot(KERNEL, "kvm", "host", timeout=1)).endswith(why)


def test_kvm_asked_for_where_it_does_not_work_is_refused_with_the_reason(
    cached: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    probe_finds(monkeypatch, "the guest hangs")
    with pytest.raises(MachineLacks, match=r"the guest hangs(?s:.*)accel = auto"):
        accelerator.choose(load(accel="kvm"), KERNEL)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "{",
        "[]",
        "{}",
        '{"machine": ["another"], "accel": "kvm", "why": ""}',
        '{"accel": "kvm", "why": ""}',
    ],
)
def test_what_is_no_memory_of_this_machine_is_none(cached: Settings, text: str) -> None:
    (cached.cache / "accelerator.json").write_text(text)
    assert accelerator.read_cached_answer(cached, KERNEL) is None
