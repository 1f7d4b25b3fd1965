"""Modules that have moved. Each is the same object under both names, and runs with `-m` as before.

Private modules are here too, because installed kernels and running labs name them.
"""

import os
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import CodeType, ModuleType

from halab._compat import first_release, split

#: Old path -> the path now.
MOVED = {
    "halab._adapters": "halab._compat.adapters",
    "halab._moved": "halab._compat.first_release",
    "halab.access.guest_agent": "halabctl.host.engines.guest_agent",
    "halab.classes._attempts": "halabctl.classroom.records.counting",
    "halab.classes._choice": "halabctl.classroom.hand_ins.choosing",
    "halab.classes._class_record": "halabctl.classroom.records.class_record",
    "halab.classes._downloads": "halabctl.classroom.hand_ins.intake",
    "halab.classes._entries": "halabctl.classroom.hand_ins.matching",
    "halab.classes._failed_cells": "halabctl.classroom.graders.failed_cells",
    "halab.classes._gradebooks": "halabctl.classroom.gradebooks.platforms",
    "halab.classes._grades": "halabctl.classroom.gradebooks.overriding",
    "halab.classes._grading": "halabctl.classroom.grading",
    "halab.classes._jobs": "halabctl.classroom.planning",
    "halab.classes._layouts": "halabctl.classroom.hand_ins.layouts",
    "halab.classes._missing_files": "halabctl.classroom.hand_ins.missing_files",
    "halab.classes._old_results": "halabctl.classroom.records.old_results",
    "halab.classes._released": "halab._compat.class_term",
    "halab.classes._request": "halabctl.classroom.request",
    "halab.classes._roster_file": "halabctl.classroom.hand_ins.roster_file",
    "halab.classes._sheet": "halabctl.classroom.hand_ins.spreadsheet",
    "halab.classes._term": "halabctl.classroom.records.term_results",
    "halab.classes._text": "halabctl.classroom.hand_ins.decoding",
    "halab.classes._uploads": "halabctl.classroom.hand_ins.archives",
    "halab.classes._worksheets": "halabctl.classroom.gradebooks.moodle_worksheets",
    "halab.classes.changed_files": "halabctl.classroom.graders.changed_files",
    "halab.classes.copies": "halabctl.classroom.hand_ins.copies",
    "halab.classes.dask_cluster": "halabctl.classroom.graders.dask_cluster",
    "halab.classes.dask_worker": "halabctl.classroom.graders.dask_worker",
    "halab.classes.disk_space": "halabctl.classroom.graders.disk_space",
    "halab.classes.grade_one": "halabctl.classroom.graders.grade_one",
    "halab.classes.hand_ins": "halabctl.classroom.hand_ins.search",
    "halab.classes.job": "halabctl.classroom.job",
    "halab.classes.leftovers": "halabctl.classroom.graders.leftovers",
    "halab.classes.pages": "halabctl.classroom.gradebooks.pages",
    "halab.classes.pool": "halabctl.classroom.graders.pool",
    "halab.classes.regrade": "halabctl.classroom.graders.regrade",
    "halab.classes.results": "halabctl.classroom.records.results",
    "halab.classes.roster": "halabctl.classroom.hand_ins.roster",
    "halab.classes.sandbox": "halabctl.classroom.graders.sandbox",
    "halab.classes.tables": "halabctl.classroom.gradebooks.tables",
    "halab.cli._incident": "halabctl.cli.incident_commands",
    "halab.cli._jobs": "halab._compat.class_jobs",
    "halab.cli._kernel": "halabctl.jupyter.kernel.launcher",
    "halab.cli._kernel_relay": "halabctl.jupyter.kernel.relay",
    "halab.cli._papermill": "halabctl.jupyter.kernel.papermill_arguments",
    "halab.cli._papermill_paths": "halabctl.jupyter.kernel.papermill_paths",
    "halab.cli._preview": "halabctl.cli.preview",
    "halab.cli._reference_lab": "halabctl.cli.reference_lab",
    "halab.cli._run": "halabctl.cli.run_command",
    "halab.cli._run_progress": "halabctl.cli.run_progress",
    "halab.cli._side_by_side": "halabctl.cli.side_by_side",
    "halab.cli._submit": "halabctl.cli.submit_command",
    "halab.cli._sudo": "halabctl.machine.sudo",
    "halab.cli._tour": "halabctl.cli.tour_command",
    "halab.cli._verdicts": "halabctl.cli.verdict_table",
    "halab.cli.class_commands": "halabctl.cli.class_commands",
    "halab.cli.class_progress": "halabctl.cli.class_progress",
    "halab.cli.course_commands": "halabctl.cli.course_commands",
    "halab.cli.doctor": "halabctl.machine.doctor",
    "halab.cli.lab_commands": "halabctl.cli.lab_commands",
    "halab.cli.lab_host_entry": "halabctl.cli.lab_host_entry",
    "halab.cli.machine_commands": "halabctl.cli.machine_commands",
    "halab.cli.main": "halabctl.cli.main",
    "halab.cli.uninstalling": "halabctl.machine.uninstalling",
    "halab.core._busy": "halabctl.checker.busy",
    "halab.core._digest": "halabctl.digest.course_digest",
    "halab.core._imports": "halabctl.digest.imports",
    "halab.core.container": "halabctl.host.container",
    "halab.core.programs": "halabctl.machine.programs",
    "halab.course._boot": "halabctl.run.booting",
    "halab.course._branches": "halabctl.run.branching",
    "halab.course._early_end": "halabctl.run.early_end",
    "halab.course._health": "halabctl.run.health",
    "halab.course._incident_service": "halabctl.run.incident_service",
    "halab.course._lessons": "halabctl.editions.lessons",
    "halab.course._merge": "halabctl.editions.merging",
    "halab.course._resume": "halab._compat.resume",
    "halab.course._split_answers": "halabctl.editions.split_answers",
    "halab.course._submission": "halabctl.editions.submission",
    "halab.course.callouts": "halabctl.editions.callouts",
    "halab.course.chain": "halabctl.run.chain",
    "halab.course.checkpoints": "halabctl.run.checkpoints",
    "halab.course.papermill_engine": "halabctl.run.papermill_engine",
    "halab.course.pcs": "halabctl.editions.pcs",
    "halab.course.repository": "halabctl.editions.repository",
    "halab.course.reset": "halabctl.run.reset",
    "halab.course.student_edition": "halabctl.editions.student_edition",
    "halab.course.upgrade": "halabctl.editions.upgrade",
    "halab.course.wording": "halab._compat.wording",
    "halab.desk._copies": "halabctl.editions.work_copies",
    "halab.desk._lab_kernel": "halabctl.jupyter.kernel.lab_kernel",
    "halab.desk._live_incident": "halabctl.jupyter.live.live_incident",
    "halab.desk._overview": "halabctl.jupyter.first_page",
    "halab.desk._visitor": "halabctl.jupyter.live.visitor",
    "halab.desk.closed_page": "halabctl.jupyter.closed_page",
    "halab.desk.hub_proxy": "halabctl.jupyter.hub_proxy",
    "halab.desk.hub_server": "halabctl.jupyter.hub_server",
    "halab.desk.hub_spawner": "halabctl.jupyter.hub_spawner",
    "halab.desk.jupyterlab": "halabctl.jupyter.jupyterlab",
    "halab.desk.live_picture": "halabctl.jupyter.live.live_picture",
    "halab.desk.live_state": "halabctl.jupyter.live.live_state",
    "halab.desk.proxy": "halabctl.jupyter.proxy",
    "halab.grading._collection": "halabctl.checker.collection",
    "halab.grading._source": "halabctl.checker.sources",
    "halab.grading.attempts": "halabctl.checker.attempts",
    "halab.grading.checker": "halabctl.checker.checker",
    "halab.grading.code": "halabctl.checker.code",
    "halab.grading.evidence": "halabctl.checker.evidence",
    "halab.grading.export": "halabctl.checker.export",
    "halab.grading.image_shell": "halabctl.checker.image_shell",
    "halab.grading.plugin": "halabctl.checker.plugin",
    "halab.grading.runner": "halabctl.checker.runner",
    "halab.grading.service": "halabctl.checker.service",
    "halab.grading.verdict": "halabctl.checker.verdict",
    "halab.host._inotify": "halabctl.host.inotify",
    "halab.host._ownership": "halabctl.host.isolation.ownership",
    "halab.host.cgroups": "halabctl.host.isolation.cgroups",
    "halab.host.daemons": "halabctl.host.daemons",
    "halab.host.idmap": "halabctl.host.isolation.idmap",
    "halab.host.libc": "halabctl.host.isolation.libc",
    "halab.host.outside_world": "halabctl.host.outside_world",
    "halab.host.overlay_trial": "halabctl.host.overlay_trial",
    "halab.host.package_server": "halabctl.host.package_server",
    "halab.host.permissions": "halabctl.host.permissions",
    "halab.host.power_proxy": "halabctl.host.broker.power_proxy",
    "halab.host.redirection": "halabctl.checker.redirection",
    "halab.host.startup": "halabctl.host.startup",
    "halab.host.student_mounts": "halabctl.host.isolation.student_mounts",
    "halab.host.supervisor": "halabctl.host.supervisor",
    "halab.host.system_host": "halabctl.host.system_host",
    "halab.lab._keeper": "halabctl.host.broker.cluster_keeper",
    "halab.lab._other_labs": "halabctl.run.other_labs",
    "halab.lab._reference": "halabctl.host.broker.reference",
    "halab.lab.engines.lxc": "halabctl.host.engines.lxc",
    "halab.lab.engines.lxc_observer": "halabctl.host.engines.lxc_observer",
    "halab.lab.engines.selection": "halabctl.host.engines.selection",
    "halab.lab.engines.ssh_admission": "halabctl.host.engines.ssh_admission",
    "halab.lab.engines.vm": "halabctl.host.engines.vm",
    "halab.lab.engines.vm_observer": "halabctl.host.engines.vm_observer",
    "halab.lab.fence_daemon": "halabctl.host.broker.fence_daemon",
    "halab.lab.images._chapter_packages": "halabctl.host.images.chapter_packages",
    "halab.lab.images._network": "halabctl.host.images.mirror_access",
    "halab.lab.images.accelerator": "halabctl.host.images.accelerator",
    "halab.lab.images.archive": "halabctl.host.images.archive",
    "halab.lab.images.builder": "halabctl.host.images.builder",
    "halab.lab.images.machine_disk": "halabctl.host.images.machine_disk",
    "halab.lab.images.root_file_system": "halabctl.host.images.root_file_system",
    "halab.lab.space_guard": "halabctl.host.broker.space_guard",
    "halab.lab.verbs": "halabctl.host.broker.verbs",
}
#: Packages whose modules have all moved.
EMPTIED = ("halab.classes", "halab.cli", "halab.lab.images")
#: The programs of halab 0.1 -> their successors. Two of those modules are packages now.
PROGRAMS = {
    "halab.book": "halab.course.book",
    "halab.desk.__main__": "halabctl.jupyter.jupyterlab",
    "halab.drills.__main__": "halab.drills.campaign",
    "halab.gate": "halabctl.host.broker.power_proxy",
    "halab.live": "halabctl.jupyter.live.live_picture",
    "halab.lookout": "halabctl.host.engines.lxc_observer",
    "halab.lookout_vm": "halabctl.host.engines.vm_observer",
    "halab.outside": "halabctl.host.outside_world",
    "halab.packages": "halabctl.host.package_server",
    "halab.record": "halab.course.record_outputs",
    "halab.report": "halab.grading.report",
    "halab.warden": "halabctl.host.supervisor",
}


class Finder:
    """Imports and runs the old paths (importlib.abc.MetaPathFinder and InspectLoader)."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        """The module of this name, or None."""
        if name == "halabctl":  # an editable installation of an earlier release maps only halab
            return PathFinder.find_spec(name, [os.path.dirname(sys.modules["halab"].__path__[0])])
        if name in MOVED or name in EMPTIED or name in PROGRAMS:
            return ModuleSpec(name, self, is_package=name in EMPTIED)  # type: ignore[arg-type]
        return None

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python make an empty module."""

    def exec_module(self, module: ModuleType) -> None:
        """Put the real module in its place, so that no file runs twice."""
        name = module.__name__
        if name in MOVED:
            sys.modules[name] = import_module(MOVED[name])
            if name in split.LEFT:
                split.add_old_names(name)
        elif name.removeprefix("halab.") in first_release.MODULES:
            first_release.add_old_names(name)

    def get_code(self, name: str) -> CodeType:
        """What `python -m NAME` runs."""
        now = (MOVED | PROGRAMS)[name]
        code = f"import runpy; runpy.run_module({now!r}, run_name='__main__', alter_sys=True)"
        return compile(code, name, "exec")


def install() -> None:
    """Make all old paths importable.

    The finder comes first, because an update leaves the emptied folders with their `__pycache__`.
    """
    sys.meta_path.insert(0, Finder())
    first_release.install()
