"""The report of `halab drill`: its verdict in words, and as a page, JUnit XML and JSON."""

import json
import os
from dataclasses import asdict, dataclass, field
from datetime import datetime
from pathlib import Path
from xml.etree import ElementTree

from halab.cluster import pacemaker
from halab.core.files import write_text
from halab.core.plain_values import listed
from halab.core.template import render
from halab.drills.drill import is_fencing_enabled
from halab.drills.faults.catalogue import FAULTS
from halab.drills.heal import find_quorate_node
from halab.drills.rehearsal import Round
from halab.drills.service import Service
from halab.drills.verdict import SIGNS
from halab.lab.lab import Lab
from halab.lab.predictions import read_effective_timeouts
lazy from halab.desk import figures

FILES = PAGE, JUNIT, JSON = "index.html", "junit.xml", "drill.json"
#: The outcome of a round -> the element that marks its test case in JUnit.
JUNIT_ELEMENTS = {"failed": "failure", "not drilled": "skipped"}


@dataclass
class DrillReport:
    """The rounds of one `halab drill`, and the conditions under which they ran.

    Attributes:
        target: what the client asked for, without a command or a password.
        limit: the longest acceptable outage in seconds, if there is one.
        settings: name -> value of each setting that shapes the times.
        interruption: why the drill has ended before its last round, if it has.
    """

    date: str
    resources: tuple[str, ...]
    target: str
    faults: list[str]
    limit: float | None
    versions: dict[str, str]
    settings: dict[str, str]
    rounds: list[Round] = field(default_factory=list)
    interruption: str = ""

    @property
    def passed(self) -> bool:
        """Whether the drill has run to its end, and each round that it drilled has passed."""
        outcomes = {entry.verdict.outcome for entry in self.rounds}
        return not self.interruption and "passed" in outcomes and "failed" not in outcomes

    @property
    def headline(self) -> str:
        """The verdict in one sentence."""
        drilled = [entry for entry in self.rounds if entry.verdict.outcome != "not drilled"]
        failed = [entry for entry in drilled if not entry.verdict.passed]
        subject = f"The service ({', '.join(self.resources)})"
        if failed:
            faults = listed(list(dict.fromkeys(entry.fault for entry in failed)))
            return f"{subject} failed {len(failed)} of {len(drilled)} rounds: {faults}."
        if not self.passed:
            return f"The drill did not finish, so it has no verdict: {self.interruption}"
        nodes = listed(sorted({entry.node for entry in drilled}))
        return f"{subject} passed {listed(self.faults)} on {nodes}."

    def sort_rounds(self) -> list[Round]:
        """Return the rounds in the order of their faults, and then of their nodes."""
        return sorted(self.rounds, key=lambda entry: (self.faults.index(entry.fault), entry.node))


def start_report(lab: Lab, service: Service, faults: list[str], limit: float | None) -> DrillReport:
    """Return a report without rounds, with the conditions of the lab as they are now."""
    return DrillReport(
        date=datetime.now().astimezone().isoformat(timespec="seconds"),
        resources=service.resources,
        target=service.client.describe(lab, service.address),
        faults=faults,
        limit=limit,
        versions={"Debian": lab.settings.release, **lab.host.record.versions},
        settings=_read_settings(lab, service),
    )


def format_json(report: DrillReport) -> str:
    """Return the report as JSON."""
    rounds = []
    for entry in report.sort_rounds():
        history = entry.result.history if entry.result else None
        rounds.append(
            {
                "fault": entry.fault,
                "node": entry.node,
                **asdict(entry.verdict),
                "measurement": entry.result.measurement.json if entry.result else None,
                "lost_writes": history.lost_writes if history else None,
            }
        )
    content = {
        "passed": report.passed,
        "verdict": report.headline,
        **vars(report),
        "rounds": rounds,
    }
    # Scripts read a single measurement at the top, and those of one fault by their nodes.
    if len(rounds) == 1:
        content |= rounds[0]["measurement"] or {}
    elif len(report.faults) == 1:
        measurements = {entry["node"]: entry["measurement"] for entry in rounds}
        content |= {"survived": report.passed, "drills": measurements}
    return json.dumps(content, indent=1) + "\n"


def format_junit(report: DrillReport) -> str:
    """Return the report as JUnit XML, with one test case for each round."""
    outcomes = [entry.verdict.outcome for entry in report.rounds]
    errors = 1 if report.interruption else 0
    root = ElementTree.Element("testsuites", name="halab")
    suite = ElementTree.SubElement(
        root,
        "testsuite",
        name=f"drill of {', '.join(report.resources)}",
        tests=str(len(outcomes) + errors),
        failures=str(outcomes.count("failed")),
        errors=str(errors),
        skipped=str(outcomes.count("not drilled")),
        timestamp=report.date,
    )
    for entry in report.sort_rounds():
        case = ElementTree.SubElement(suite, "testcase", classname=entry.fault, name=entry.node)
        if entry.result:
            case.set("time", f"{entry.result.history.end:.3f}")
        if tag := JUNIT_ELEMENTS.get(entry.verdict.outcome):
            element = ElementTree.SubElement(case, tag, message=entry.verdict.reasons[0])
            element.text = "\n".join(entry.verdict.reasons)
    if report.interruption:
        case = ElementTree.SubElement(
            suite, "testcase", classname="drill", name="all rounds have run"
        )
        ElementTree.SubElement(case, "error", message=report.interruption)
    ElementTree.indent(root)
    return ElementTree.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def format_page(report: DrillReport) -> str:
    """Return the report as a web page that needs no other file."""
    rounds = report.sort_rounds()
    return render(
        "drill.html.j2",
        report=report,
        rounds=rounds,
        nodes=sorted({entry.node for entry in rounds}),
        catalogue=FAULTS,
        signs=SIGNS,
        draw=lambda result: figures.timeline(result.history)._repr_html_(),
    )


def write_files(report: DrillReport, folder: Path) -> None:
    """Write the page, the JUnit XML and the JSON into a folder. Raises OSError."""
    write_text(folder / JSON, format_json(report))
    write_text(folder / JUNIT, format_junit(report))
    write_text(folder / PAGE, format_page(report))


def _read_settings(lab: Lab, service: Service) -> dict[str, str]:
    """Return the settings of the lab and the cluster that shape the measured times."""
    token, consensus = read_effective_timeouts(lab)
    cib = pacemaker.cib(find_quorate_node(lab))
    settings = {
        "corosync's token": f"{token:g} s",
        "corosync's consensus": f"{consensus:g} s",
        "fencing": "on, by a device that answers at once" if is_fencing_enabled(lab) else "off",
    }
    for name, resource in service.definitions.items():
        for key in ("pcmk_delay_base", "pcmk_delay_max"):
            if key in resource.params:
                settings[f"{key} of {name}"] = resource.params[key]
        if name in service.resources:
            monitors = [f"every {monitor.interval / 1000:g} s" for monitor in resource.monitors]
            settings[f"monitor of {name}"] = ", ".join(monitors) or "none"
    for section in ("op_defaults", "rsc_defaults"):
        for key, value in pacemaker.get_nvpairs(cib, section).items():
            settings[f"{section} {key}"] = value
    settings["nodes"] = f"{len(lab.nodes)}, engine {lab.settings.engine}"
    settings["processors for all nodes"] = str(os.process_cpu_count())
    settings["timeout_scale"] = f"{lab.settings.timeout_scale:g}"
    return settings
