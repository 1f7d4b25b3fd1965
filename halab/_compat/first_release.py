"""The names of halab 0.1, and the modules of 0.2 that have left the package.

An old module is an empty module that looks each name up when it is used (PEP 562). The table gives
the paths of halab 0.5, from which `halab._compat.modules` leads on.
"""

import sys
from collections.abc import Callable
from functools import cache, partial, wraps
from importlib import import_module
from importlib.machinery import ModuleSpec
from operator import attrgetter
from types import FunctionType, ModuleType
from typing import Any

#: Old name -> its successor, both without `halab.`. There are three kinds of entries:
#:
#: - `module`: the modules that have its names now, in the order in which we search them. If there
#:   are none, the old module has only the names that the table lists.
#: - `module.name`: another name in those modules, or `module:name`. Empty: it has no successor.
#: - `module.Class.attribute`: another attribute of the object, or an adapter that computes it.
#:
#: `old=new` after a function is a parameter with a new name.
MOVED = {
    "accel": "lab.images.accelerator",
    "accel.PATIENCE": "BOOT_TIMEOUT",
    "accel.boot": "boot patience=timeout",
    "accel.diagnose": "diagnose said=errors",
    "admission": "lab.engines.ssh_admission",
    "admission.LOOK": "FACTS",
    "admission.look": "inspect",
    "agent": "access.guest_agent",
    "arp": "access.arp",
    "attempts": "grading.attempts",
    "book": "course.book",
    "bridge": "host.bridge",
    "cgroups": "host.cgroups",
    "chain": "course.chain course.chapters",
    "chain.chapters": "course.chapters:names",
    "chain.enough": "require_nodes names=chosen",
    "chain.possible": "possible names=chosen",
    "chain.until": "up_to",
    "cli": "",
    "cli.Commands": "cli.main:Commands",
    "cli.VERBATIM": "cli.lab_commands:VERBATIM",
    "cli.console": "cli.lab_commands:console",
    "cli.down": "cli.lab_commands:down",
    "cli.execute": "cli.lab_commands:execute",
    "cli.image": "cli.machine_commands:image",
    "cli.ssh": "cli.lab_commands:ssh",
    "cli.status": "cli.lab_commands:status",
    "cli.up": "cli.lab_commands:up",
    "client": "access.http",
    "command": "core.command",
    "console": "access.console",
    "corosync": "cluster.corosync",
    "corosync.not_in_force": "_adapters:not_in_force",
    "corosync.parse_conf": "_adapters:parse_conf",
    "course": "",
    "course.COMMANDS": "cli.course_commands:COMMANDS",
    "course.OUTPUT": "cli.course_commands:OUTPUT",
    "course.check": "cli.course_commands:check",
    "course.desk": "cli.course_commands:desk",
    "course.drill": "cli.course_commands:drill",
    "course.run": "cli.course_commands:run",
    "course.student": "cli.course_commands:student",
    "daemons": "host.daemons",
    "desk": "",
    "desk.EDITIONS": "desk.jupyterlab:EDITIONS",
    "desk.WELCOME": "desk.jupyterlab:WELCOME",
    "desk.WORKSPACE": "desk.jupyterlab:WORKSPACE",
    "desk.about": "_adapters:chapter_facts",
    "desk.arrange": "desk.jupyterlab:arrange",
    "desk.configure": "desk.jupyterlab:configure",
    "desk.lay_out": "desk.jupyterlab:lay_out",
    "desk.main": "desk.jupyterlab:main",
    "doctor": "cli.doctor",
    "door": "cli.lab_host_entry",
    "door.build": "_adapters:build_image",
    "door.clear": "_remove_survivors",
    "door.forward": "forward_signals door=nsenter",
    "door.go_in": "run_inside",
    "door.go_in_again": "rerun_inside",
    "door.go_in_fresh": "start_and_rerun_inside",
    "door.interrupted": "_interrupt",
    "door.listen": "handle_signals",
    "door.owner": "core.files:caller",
    "door.run_lock": "_adapters:run_lock",
    "draw": "desk.figures",
    "draw.timeline": "_adapters:timeline",
    "draw.view": "cluster_status",
    "drill": "drills.drill drills.faults.catalogue",
    "drill.Drill": "DrillResult",
    "drill.Fault": "Entry",
    "drill.fenced": "fencing_enabled",
    "drill.run": "_adapters:run_drill",
    "drills": "",
    "drills.ABOUT": "drills.campaign:ABOUT",
    "drills.Job": "drills.campaign:Job",
    "drills.KEPT": "drills.campaign:KEPT",
    "drills.about": "drills.campaign:conditions",
    "drills.in_lab": "drills.campaign:in_lab",
    "drills.kept": "drills.campaign:stored",
    "drills.main": "drills.campaign:main",
    "drills.missing": "drills.campaign:missing",
    "drills.shares": "drills.campaign:shares",
    "drills.switch": "drills.campaign:switch_fencing",
    "drills.work": "drills.campaign:work",
    "engine": "lab.engines.base access.addresses",
    "engine.Engine.lookout": "observer",
    "engine.Engine.reboot_closes_console": "capabilities.reboot_closes_console",
    "engine.Engine.uri": "capabilities.libvirt_uri",
    "engine.pick": "_adapters:pick_engine",
    "engine_lxc": "lab.engines.lxc",
    "engine_ssh": "lab.engines.ssh",
    "engine_ssh.Machines": "ExistingMachines",
    "engine_ssh.Wire": "ReadOnlyNetwork",
    "engine_ssh.told": "agent_failed",
    "engine_vm": "lab.engines.vm",
    "engine_vm.addresses": "guest_addresses",
    "errors": "core.errors",
    "errors.HalabError.in_short": "one_line",
    "errors.the_labs": "as_lab_errors",
    "executed": "course.papermill_engine",
    "executed.Engine": "PapermillEngine",
    "executed.Keeper": "ExecutionManager",
    "exercise": "course.exercises",
    "exercise.NOTEBOOKS": "core.paths:NOTEBOOKS",
    "exercise.of": "in_notebook",
    "expect": "grading.expect",
    "expect.attempt": "attempt look=ask",
    "expect.become": "require_soon look=ask show=command",
    "expect.on_every_node": "require_on_every_node look=ask show=command",
    "expect.remain": "require_steady look=ask show=command",
    "expect.require": "require seen=observed show=command",
    "export": "grading.export",
    "faults": "drills.faults",
    "faults_admin": "drills.faults.administration",
    "faults_admin.ask": "drills.heal:run_with_quorum",
    "faults_disk": "drills.faults.disk",
    "faults_network": "drills.faults.network",
    "fence_device": "lab.fence_device lab.fence_daemon",
    "fence_device.FenceDevice.host": "lab.host",
    "fence_device.FenceDevice.stranger": "_adapters:stranger",
    "fence_drill": "drills.fence_drill",
    "fence_drill.Machines.late": "_adapters:late",
    "fence_drill.Machines.looks": "snapshots",
    "fence_drill.Machines.restarted": "_adapters:restarted",
    "fence_drill.PATIENCE": "STEP",
    "fence_drill.drill": "_adapters:fence_holder",
    "fence_drill.late": "late looks=snapshots",
    "fence_drill.moved": "when_moved looks=observations",
    "fence_drill.restarted": "restarted looks=snapshots",
    "fence_drill.unseen": "unseen looks=observations",
    "fencing": "cluster.fencing lab.fencing_setup",
    "fencing.enabled": "_adapters:fencing_enabled",
    "fencing.told": "told lab=nodes",
    "fencing.unknown": "without_status",
    "gate": "host.power_proxy",
    "gate.Gate": "PowerProxy",
    "gate.still": "freeze",
    "grading": "",
    "grading.CHECKS": "core.paths:CHECKS",
    "grading.DEADLINE": "grading.runner:DEADLINE",
    "grading.FellShort": "course.checking:FellShort",
    "grading.chapters": "grading.runner:chapters",
    "grading.check": "course.checking:check",
    "grading.points": "course.checking:points",
    "grading.run": "grading.runner:run",
    "heal": "drills.heal",
    "heal.speaker": "quorate_node",
    "heal.tidy": "_adapters:tidy",
    "heal.wrong": "problems",
    "host": "",
    "host.Host": "host.lab_host:Host",
    "host.Host.about": "_adapters:about",
    "host.Host.door": "command_inside",
    "host.INSIDE": "host.lab_host:INSIDE",
    "host.NAMESPACES": "host.lab_host:NAMESPACES",
    "host.readable": "host.lab_host:readable",
    "host_start": "host.startup",
    "host_system": "host.system_host",
    "hypervisor": "access.hypervisor",
    "idmap": "host.idmap",
    "image": "lab.images.root_file_system lab.images.builder",
    "image_vm": "lab.images.machine_disk",
    "inventory": "core.inventory",
    "journal": "cluster.journal",
    "kept": "course.checkpoints",
    "keys": "access.keys",
    "keys.Keys.opening": "private_key",
    "lab": "",
    "lab.Lab": "lab.lab:Lab",
    "lab.Sight": "access.addresses:Sight",
    "lab.current": "lab.lab:current",
    "ledger": "drills.ledger",
    "live": "desk.live_state desk.live_picture",
    "live.Handler": "PictureHandler",
    "live.Look": "NodeView",
    "live.Server": "PictureServer",
    "live.Watch": "Poller",
    "live.look": "observe",
    "live.picture": "picture looks=views",
    "live.served": "_adapters:served",
    "lock": "core.locks",
    "lookout": "lab.engines.lxc_observer",
    "lookout.addresses": "namespace_addresses",
    "lookout.enter": "enter_namespace space=namespace",
    "lookout.look": "holds",
    "lookout_vm": "lab.engines.vm_observer",
    "lookout_vm.Looks": "Poller",
    "lookout_vm.Looks.now": "poll patience=timeout",
    "lookout_vm.look": "guest_holds",
    "magics": "desk.magics",
    "measure": "drills.measure",
    "measure.explain": "_adapters:explain",
    "measure.page": "_adapters:page",
    "measure.predicted": "lab.predictions:timeouts_in_force",
    "measure.terms": "terms told=events",
    "network": "host.network",
    "node": "lab.node",
    "outside": "host.outside_world",
    "outside.Who": "Greeter",
    "pacemaker": "cluster.pacemaker",
    "pacemaker.default_timeout": "_adapters:default_timeout",
    "pacemaker.holding": "_adapters:holding",
    "pacemaker.longest_timeout": "_adapters:longest_timeout",
    "pacemaker.meta": "_adapters:meta",
    "pacemaker.patience": "_adapters:patience",
    "pacemaker.primitive": "_adapters:primitive",
    "pacemaker.ties": "_adapters:ties",
    "pacemaker.watched": "_adapters:watched",
    "packages": "host.package_server",
    "packages.Server": "PackageServer",
    "pair": "drills.two_node",
    "palette": "desk.colours",
    "patience": "desk.cell_timer",
    "patience.Patience": "CellTimer",
    "plugin": "grading.plugin",
    "predict": "",
    "predict.Comparison": "drills.prediction:Comparison",
    "predict.GENEROUS": "drills.prediction:GENEROUS",
    "predict.Prediction": "drills.prediction:Prediction",
    "predict.SHORT": "drills.prediction:SHORT",
    "probe": "drills.probe drills.history access.http",
    "probe.Probe.blind": "_adapters:blind",
    "probe.Probe.double_seconds": "history.double_seconds",
    "probe.Probe.events": "history.events",
    "probe.Probe.holders": "_adapters:holders",
    "probe.Probe.looks": "_adapters:looks",
    "probe.Probe.lost": "_adapters:lost",
    "probe.Probe.marks": "history.marks",
    "probe.Probe.outages": "history.outages",
    "probe.Probe.predicted": "history.timeouts",
    "probe.Probe.samples": "history.samples",
    "probe.Probe.servers": "history.servers",
    "probe.Probe.sightings": "_observer",
    "probe.Probe.terms": "_adapters:terms",
    "probe.Probe.victim": "history.victim",
    "probe.Probe.wrong": "_adapters:wrong",
    "probe.Probe.zero": "_zero",
    "record": "course.record_outputs",
    "relay": "desk.proxy",
    "repair": "drills.node_repair",
    "repair.BEFORE": "BACKUP",
    "repair.asked": "status_if_healthy",
    "repair.mend": "_ensure_daemons",
    "repair.mended": "repair_after",
    "repair.not_well": "daemon_problem",
    "repair.nurse": "repair",
    "repair.revive": "restart_if_down",
    "repair.rewrite": "_fetch_cib",
    "repair.unspoil": "_remove_traces",
    "repair.unwritten": "cib_file_problem",
    "repair.wake": "bring_up",
    "repair.without": "missing_daemons",
    "repair.write_again": "repair_cib_file",
    "replay": "course.reset",
    "replay.reset": "reset_to",
    "report": "grading.report",
    "results": "drills.results",
    "results.load": "read",
    "settings": "core.settings",
    "settings.Settings.socket": "paths.socket",
    "sightings": "lab.observations",
    "sightings.Look": "Observation",
    "sightings.Sightings": "Observer",
    "sightings.Sightings.holders": "_adapters:holders_in_turn",
    "sightings.Sightings.looks": "observations",
    "sightings.doubles": "doubles looks=observations",
    "sightings.parse_look": "parse_observation",
    "sightings.pause": "pause looks=observations",
    "ssh": "access.ssh",
    "stage": "course.begin course.prerequisites",
    "stonith": "cluster.stonith",
    "stonith.able": "devices_for",
    "stonith.devices": "_adapters:devices",
    "stonith.key_file": "_adapters:key_file",
    "student": "",
    "student.SOLUTION": "course.student_edition:SOLUTION",
    "student.STUB": "course.student_edition:STUB",
    "student.blank": "_adapters:blank",
    "student.cleared": "course.student_edition:without_solutions",
    "student.edition": "_adapters:edition",
    "student.exercises": "_adapters:exercises",
    "student.write_course": "_adapters:write_course",
    "student.write_student": "_adapters:write_student",
    "template": "core.template",
    "timeline": "",
    "timeline.explained": "_adapters:timeline",
    "totem": "drills.token_timeout",
    "totem.COUNT": "JOIN_COUNT",
    "transition": "cluster.scheduler",
    "transition.forgetful": "without_failures",
    "transition.parse_graph": "_adapters:parse_graph",
    "until": "drills.until",
    "verdict": "grading.verdict",
    "wait": "core.timeouts",
    "wait.IMPATIENCE": "CHECK_WAITS",
    "wait.REST": "LONGEST_PAUSE",
    "wait.eventually": "eventually look=poll",
    "wait.stays": "stays look=poll",
    "wait.unhurried": "full_waits",
    "warden": "",
    "warden.Handler": "host.supervisor:Handler",
    "warden.Server": "host.supervisor:Server",
    "warden.main": "host.supervisor:main",
    "words": "course.wording",
    "words.table": "texts",
}

#: The old modules that `from halab import NAME` gives. `lab` and `predict` are functions there.
MODULES = frozenset(name for name in MOVED if "." not in name) - {"lab", "predict"}
#: Modules of 0.2 that have left the package -> the folder that has their file now.
LEFT = {
    "halab.course.book": "tools",
    "halab.course.record_outputs": "tools",
    "halab.course.reference": "tools",
    "halab.course.solutions": "tools",  # the book imports it
    "halab.drills.campaign": "tools",
    "halab.drills.inputs": "tools",  # the campaign imports it
    "halab.drills.results": "tools",
    "halab.drills.fence_drill": "checks/ch07_fencing",
    "halab.drills.ledger": "checks/ch06_drills",
    "halab.drills.token_timeout": "checks/ch06_drills",
    "halab.drills.two_node": "checks/ch07_fencing",
    "halab.lab.fencing_setup": "checks/ch07_fencing",
}


class Finder:
    """Imports the old modules (importlib.abc.MetaPathFinder and Loader)."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        """The old module of this name, or None."""
        package, _, module = name.partition(".")
        if name in LEFT:
            from importlib.util import spec_from_file_location

            from halab.core.paths import CHECKS

            file = f"{name.rpartition('.')[2]}.py"
            return spec_from_file_location(name, CHECKS.parent / LEFT[name] / file)
        if path is None and (folders := [one for one in sys.path if str(one).endswith("checks")]):
            from halab import _checks  # only now, because every program of a lab imports halab

            # Its own imports may come here, too, before it is complete.
            if hasattr(_checks, "ReleasedNames") and any(map(_checks.is_top, folders)):
                return _checks.ReleasedNames().find_spec(name)
        if package != "halab" or module not in MODULES:
            return None
        return ModuleSpec(name, self)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python make an empty module."""

    def exec_module(self, module: ModuleType) -> None:
        """Give the module its names."""
        add_old_names(module.__name__)


def install() -> None:
    """Make the old modules importable. The finder comes last, so it hides no file of today."""
    sys.meta_path.append(Finder())
    # An import of this module would replace the function `halab.predict`, unless it is loaded.
    sys.modules["halab.predict"] = ModuleType("halab.predict")
    add_old_names("halab.predict")
    # The same for the function `halab.lab` and the package of that name.
    import_module("halab.lab")
    vars(sys.modules["halab"]).pop("lab", None)


def of_the_package(name: str) -> Any:
    """What `halab.NAME` gives for a name of 0.1. Raises AttributeError."""
    if name == "eventually":  # `require_soon`, which also takes the old keywords
        return successor("expect", "become")
    if name not in MODULES:
        raise AttributeError(f"module 'halab' has no attribute {name!r}")
    return import_module(f"halab.{name}")


def add_old_names(module: str) -> None:
    """Let a module answer for the names that the module of that name had in 0.1."""
    vars(sys.modules[module])["__getattr__"] = partial(_old_name, module.removeprefix("halab."))


def _old_name(module: str, name: str) -> Any:
    """What `halab.MODULE.NAME` gives. Raises AttributeError."""
    if name == "__all__" and MOVED[module]:
        return _public_names(module)
    # Python asks a package for each of its modules before it imports them. That must load nothing.
    if name.startswith("_") or not MOVED.get(f"{module}.{name}", MOVED[module]):
        raise AttributeError(f"module 'halab.{module}' has no attribute {name!r}")
    _restore_attributes()
    return successor(module, name)


def _public_names(module: str) -> list[str]:
    """The names for `from halab.MODULE import *`."""
    names = {old.split(".")[1] for old in MOVED if old.startswith(f"{module}.")}
    for home in MOVED[module].split():
        names.update(vars(import_module(f"halab.{home}")))
    return [name for name in names if name[0] != "_" and MOVED.get(f"{module}.{name}", name)]


def successor(module: str, name: str) -> Any:
    """What has taken the place of a name in an old module. Raises AttributeError."""
    target, *parameters = MOVED.get(f"{module}.{name}", name).split()
    place, _, new = target.rpartition(":")
    for home in (place or MOVED[module]).split():
        names = vars(import_module(f"halab.{home}"))
        if new in names:
            return _with_old_parameters(names[new], *parameters) if parameters else names[new]
    raise AttributeError(f"module 'halab.{module}' has no attribute {name!r}")


@cache
def _with_old_parameters(function: Callable, *parameters: str) -> Callable:
    """The function, which also takes the old keyword of each `old=new`."""
    from inspect import Parameter, signature  # slow to import

    renamed = dict(parameter.split("=") for parameter in parameters)

    @wraps(function)
    def call(*args: Any, **keywords: Any) -> Any:
        return function(*args, **{renamed.get(key, key): value for key, value in keywords.items()})

    today = signature(function)
    old = [Parameter(name, Parameter.KEYWORD_ONLY, default=...) for name in renamed]
    vars(call)["__signature__"] = today.replace(parameters=[*today.parameters.values(), *old])
    return call


@cache
def _restore_attributes() -> None:
    """Give the classes their old attributes, once a program has used a name of 0.1."""
    adapters = import_module("halab._compat.adapters")
    adapters.allow_stranger()
    for old, entry in MOVED.items():
        if old.count(".") < 2:
            continue
        module, name, attribute = old.split(".")
        owner = successor(module, name)
        target, *parameters = entry.split()
        if target.startswith("_adapters:"):
            setattr(owner, attribute, property(getattr(adapters, target.partition(":")[2])))
        elif isinstance(getattr(owner, target, None), FunctionType):
            for one in (owner, *owner.__subclasses__()):  # they may override the method
                setattr(one, attribute, _with_old_parameters(getattr(one, target), *parameters))
        else:
            setattr(owner, attribute, property(attrgetter(target)))
