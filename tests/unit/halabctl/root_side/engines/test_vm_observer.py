import threading

import pytest

from halab.access.addresses import Place
from halab.core.errors import LabError
from halabctl.root_side.engines import vm_observer
from halabctl.root_side.engines.vm_observer import Poller, has_address

VIP = "192.168.100.100"


def test_without_libvirt_nothing_is_known(monkeypatch: pytest.MonkeyPatch) -> None:
    def gone(*_: object) -> dict:
        raise LabError("libvirtd answers")

    monkeypatch.setattr(vm_observer, "read_guest_addresses", gone)
    assert has_address(None, "pacemaker01", VIP) is None


def test_a_machine_that_hangs_is_unknown_until_it_answers_and_holds_up_no_other(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    wakes, answered = threading.Event(), threading.Event()

    def addresses(hypervisor: object, name: str) -> dict[str, Place]:
        if name == "pacemaker02":
            wakes.wait(10)
            answered.set()
        return {VIP: Place("eth0", 24)}

    monkeypatch.setattr(vm_observer, "read_guest_addresses", addresses)
    poller = Poller(["pacemaker01", "pacemaker02"], VIP)
    assert [poller.poll(0.05) for _ in range(2)] == [{"pacemaker01": True, "pacemaker02": None}] * 2
    wakes.set()
    assert answered.wait(10)
    while poller.poll(5)["pacemaker02"] is None:  # the late answer itself belongs to no poll
        pass
    assert poller.poll(5) == {"pacemaker01": True, "pacemaker02": True}
