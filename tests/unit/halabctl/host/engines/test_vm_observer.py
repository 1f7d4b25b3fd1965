import threading

import pytest

from halab.access.addresses import Place
from halab.core.errors import LabError
from halabctl.host.engines import vm_observer
from halabctl.host.engines.vm_observer import Poller, guest_holds

VIP = "192.168.100.100"


@pytest.mark.parametrize(
    ("found", "seen"), [({VIP: Place("eth0", 24)}, True), ({}, False), (None, None)]
)
def test_a_machine_holds_the_address_or_not_or_does_not_tell(
    monkeypatch: pytest.MonkeyPatch, found: dict | None, seen: bool | None
) -> None:
    monkeypatch.setattr(vm_observer, "guest_addresses", lambda hypervisor, name: found)
    assert guest_holds(None, "pacemaker01", VIP) is seen


def test_without_libvirt_nothing_is_known(monkeypatch: pytest.MonkeyPatch) -> None:
    def gone(*_: object) -> dict:
        raise LabError("libvirtd answers")

    monkeypatch.setattr(vm_observer, "guest_addresses", gone)
    assert guest_holds(None, "pacemaker01", VIP) is None


def test_a_machine_that_hangs_is_unknown_until_it_answers_and_holds_up_no_other(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    wakes, answered = threading.Event(), threading.Event()

    def addresses(hypervisor: object, name: str) -> dict[str, Place]:
        if name == "pacemaker02":
            wakes.wait(10)
            answered.set()
        return {VIP: Place("eth0", 24)}

    monkeypatch.setattr(vm_observer, "guest_addresses", addresses)
    poller = Poller(["pacemaker01", "pacemaker02"], VIP)
    assert [poller.poll(0.05) for _ in range(2)] == [{"pacemaker01": True, "pacemaker02": None}] * 2
    wakes.set()
    assert answered.wait(10)
    while poller.poll(5)["pacemaker02"] is None:  # the late answer itself belongs to no poll
        pass
    assert poller.poll(5) == {"pacemaker01": True, "pacemaker02": True}


def test_only_machines_that_answer_tell_how_long_a_poll_takes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    answers = threading.Event()

    def addresses(hypervisor: object, name: str) -> dict[str, Place]:
        answers.wait(10)
        return {}

    monkeypatch.setattr(vm_observer, "guest_addresses", addresses)
    poller = Poller(["pacemaker01"], VIP)
    assert poller.poll(0.05) == {"pacemaker01": None} and poller.duration == 0
    answers.set()
    while poller.poll(5)["pacemaker01"] is None:
        pass
    assert poller.duration > 0
