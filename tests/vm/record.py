"""The verdicts of the chapters in each kind of lab: RESULT.json, and the page made from it.

Each lab has a record of its own, because all of them together take many hours.
"""

import json
from datetime import date
from pathlib import Path

import psutil

from halab.core.files import write_text
from halab.grading.report import Report

RESULT = Path(__file__).with_name("RESULT.json")
PAGE = RESULT.with_suffix(".md")
#: Spelled out, so that a halab.toml in the checkout cannot make a lab of another kind.
CONTAINERS = {"engine": "lxc", "release": "trixie", "bridge_type": "linux"}
MACHINES = CONTAINERS | {"engine": "vm", "accel": "tcg"}
#: The lab that the others are compared with.
FIRST = "lxc"
#: Lab -> its last chapter and its settings. Emulated, 06 and 07 take more than an hour.
LABS = {
    FIRST: ("07", CONTAINERS),
    "lxc, Open vSwitch": ("07", CONTAINERS | {"bridge_type": "openvswitch"}),
    "lxc, Debian 12": ("07", CONTAINERS | {"release": "bookworm"}),
    "vm, Debian 12": ("05", MACHINES | {"release": "bookworm"}),
    "vm": ("07", MACHINES),
    "vm, Open vSwitch": ("05", MACHINES | {"bridge_type": "openvswitch"}),
}
HEAD = """\
# The same verdicts in each kind of lab

`make test-emulated` writes this page. It calls `halab run` in each lab, and compares each
check with that in the first lab. `lxc` means containers, and `vm` emulated machines. A lab has
Debian 13 and the kernel's bridge, unless its name says otherwise. The seconds are no benchmark:
other programs may have shared the processors.

| lab | chapters | checks passed | seconds | cores | result |
|---|---|---|---|---|---|
"""


def load():
    return json.loads(RESULT.read_text()) if RESULT.exists() else {}


def keep(lab: str, report: Report, *, status: int, seconds: float, commit: str) -> None:
    """Replace the record of one lab. `status` is the exit status of `halab run`."""
    checks = [check for chapter in report.chapters for check in chapter.checks]
    kept = load()
    kept[lab] = {
        "commit": commit,
        "settings": LABS[lab][1] | {"engine": report.lab.engine, "release": report.lab.release},
        "date": str(date.today()),
        "cores": psutil.cpu_count(),
        "seconds": round(seconds),
        "status": status,
        "verdicts": {check.id: str(check.verdict) for check in checks},
    }
    write_text(RESULT, json.dumps(kept, indent=1) + "\n")
    write_text(PAGE, page(kept))


def problem(lab: str, kept) -> str:
    """Why a lab's record does not show the same verdicts as the first lab's; empty if it does."""
    if lab not in kept:
        return "not run"
    if kept[lab]["status"]:
        return "its run failed"
    last, settings = LABS[lab]
    if kept[lab]["settings"] != settings:
        return "it ran with other settings"
    if lab != FIRST and problem(FIRST, kept):
        return f"{FIRST} has no result to compare with"
    seen = kept[lab]["verdicts"]
    expected = {check: one for check, one in kept[FIRST]["verdicts"].items() if check[:2] <= last}
    differing = sorted({check for check, _ in seen.items() ^ expected.items()})
    return f"differs in {', '.join(differing)}" if differing else ""


def page(kept) -> str:
    text = HEAD
    for lab, (last, _) in LABS.items():
        figures = [""] * 3
        if one := kept.get(lab):
            verdicts = list(one["verdicts"].values())
            figures = [f"{verdicts.count('passed')} of {len(verdicts)}"]
            figures += [str(one[key]) for key in ("seconds", "cores")]
        result = problem(lab, kept) or ("passed" if lab == FIRST else "the same")
        text += f"| {' | '.join([lab, f'01 to {last}', *figures, result])} |\n"
    return text
