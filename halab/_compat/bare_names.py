"""The modules that releases had at the top of `checks/`. Teachers' checks import them by name."""

from importlib import import_module
from types import ModuleType

#: Folder -> its files that a release had at the top of `checks/`. A new file gets no bare name.
RELEASED = {
    "ch01_environment": "chapter_01 test_01_environment",
    "ch02_corosync": "chapter_02 packets test_02_corosync",
    "ch03_pacemaker": "chapter_03 test_03_pacemaker",
    "ch04_virtual_ip": "chapter_04 test_04_virtual_ip",
    "ch05_apache": "chapter_05 test_05_apache",
    "ch06_drills": "chapter_06 injected ledger spares test_06_drills token_timeout",
    "ch07_fencing": "chapter_07 fence_drill fencing_setup test_07_fencing two_node",
    "ch08_incidents": "chapter_08 test_08_incidents",
    "ch09_exam": "chapter_09 exam_drills exam_pages exam_what_ifs test_09_exam",
    "ch10_operations": (
        "acl_rights agent_sandbox chapter_10 cib_backup own_agent own_alert ping_rule "
        "test_10_operations"
    ),
    "ch11_load_balancing": "chapter_11 next_start proxies test_11_load_balancing",
    "ch12_database": "chapter_12 hba logins standbys test_12_database writer",
    "ch13_membership": "chapter_13 quorum_device test_13_membership",
    "ch14_two_nodes": "chapter_14 fence_race test_14_two_nodes",
    "ch15_storage": "chapter_15 drbd sbd shop test_15_storage",
    "common": (
        "agents at_boot boot_delay crash_test daily_work diagnosis facts invariants lanes pair "
        "promotions recovery second_run story trouble"
    ),
    "incidents": "incident_timeline outcome",
}
#: A released module -> the files that have taken over some or all of its names.
SPLIT = {
    "either_member": "ch13_membership.member_boot common.corosync_conf common.survivor",
    "exam_timing": "common.fence_delays common.outages",
    "further": "common.drill_steps common.health common.lab_views common.marker",
    "promotions": "ch12_database.switchover",
    "test_05_apache": "common.apache_trial",
}


def homes(bare: str) -> list[str]:
    """The modules that have the names of a released module now; none for any other name."""
    found = [f"{folder}.{bare}" for folder, names in RELEASED.items() if bare in names.split()]
    return [f"halab._checks.{one}" for one in found + SPLIT.get(bare, "").split()]


def released(bare: str) -> ModuleType:
    """The module that a release had under this name."""
    parts = [import_module(name) for name in homes(bare)]
    if len(parts) == 1:
        return parts[0]
    whole = ModuleType(bare)
    for part in parts:
        vars(whole).update({key: one for key, one in vars(part).items() if key[:2] != "__"})
    return whole
