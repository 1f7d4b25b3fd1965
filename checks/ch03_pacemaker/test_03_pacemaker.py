"""Chapter 03: pacemaker on all nodes, one DC, a valid configuration."""

import pytest

from halab.cluster import causes, effective, pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.grading.expect import (
    Finding,
    all_equal,
    listed,
    require,
    require_on_every_node,
    require_soon,
)
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import trial_resources
from ..common.definition_findings import blame_settings
from ..common.facts import find_boot_problem, read_service_state
from ..common.problem import Problem, explain_on_node
from . import _findings, option_names

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker"
#: The cluster may wait so many milliseconds before it acts (Pacemaker Explained, transition-delay).
LONGEST_DELAY = 5000
#: These checks change nothing, so they share their facts (`halabctl.checker.plugin`).
READ_ONLY = True
#: Check -> the checks of earlier chapters that explain its failure (`halabctl.checker.plugin`).
RESTS_ON = {
    "service": ("02-corosync/service",),
    "online": ("02-corosync/members",),
    "dc": ("02-corosync/quorum",),
}


def _read_status(node: Node) -> pacemaker.Status | None:
    """Return the node's view of the cluster; None if its pacemaker does not answer."""
    try:
        return pacemaker.status(node)
    except StudentError:
        return None


def _describe_dc(node: Node) -> str:
    """Return the name of the DC if it has quorum; otherwise what is missing."""
    status = _read_status(node)
    if status is None or status.dc is None:
        return "no DC"
    if status.quorum:
        return status.dc
    return Problem(
        f"{status.dc}, without quorum",
        _findings.COROSYNC_FIRST,
        command="corosync-quorumtool -s",
        sentence=f"{node.name} sees a DC, but its partition has no quorum.",
    )


@pytest.mark.check(
    points=1,
    hint="read in pacemaker's journal why it ended, and start it again",
    more="`journalctl -u pacemaker -n 30`, then `systemctl start corosync pacemaker`",
    read="pacemakerd(8)",
)
def test_service(lab: Lab) -> None:
    """pacemaker runs as a service on every node"""
    require_on_every_node(
        lab,
        lambda node: read_service_state(node, "pacemaker"),
        "active",
        within="daemon",
        expected="the service is active",
        command="systemctl is-active pacemaker",
        must_answer=True,
        says=_findings.explain_service,
    )


@pytest.mark.check(
    points=3,
    needs=("service",),
    hint="right after a start, wait for the election; later, read the journal of that node",
    more="read `journalctl -u corosync -u pacemaker -p err` on the node that is offline",
    read="crm_mon(8)",
)
def test_online(lab: Lab) -> None:
    """Every node sees all nodes online and ready to run resources"""
    want = tuple(node.name for node in lab)

    def list_ready(node: Node) -> tuple[str, ...]:
        status = _read_status(node)
        if status is None:
            return ()
        strangers = [f"{name} (no member)" for name in status.known if name not in want]
        return (*status.ready, *strangers)

    require_on_every_node(
        lab,
        list_ready,
        want,
        within="election",
        expected=f"online, no standby, no maintenance: {', '.join(want)}",
        command="crm_mon -1",
        says=lambda node, _: _findings.explain_not_ready(node, _read_status(node)),
    )


@pytest.mark.check(
    points=2,
    needs=("online",),
    hint=(
        "check again soon: a first start waits for `dc-deadtime`, and the election then takes "
        "two minutes at most"
    ),
    more=(
        "if `crm_mon` on one node disagrees with all others, pacemaker may hang on that node: "
        "`systemctl restart pacemaker` there"
    ),
    read="crmadmin(8)",
)
def test_dc(lab: Lab) -> None:
    """All nodes agree on one DC, and it has quorum"""
    names = {node.name for node in lab}
    require_soon(
        lambda: lab.each(_describe_dc),
        lambda answers: all_equal(answers) and set(answers.values()) <= names,
        within="election",
        expected="every node names the same DC, with quorum",
        command="crm_mon -1 --output-as=xml",
        says=_findings.explain_dc,
    )


@pytest.mark.check(
    points=2,
    needs=("online",),
    hint="correct the setting that this error names; a command that `crm` refuses saves nothing",
    more="`crm configure edit` in a node's terminal opens the whole configuration",
    read="crm_verify(8)",
)
def test_verified(lab: Lab, cib: Element) -> None:
    """The configuration is valid"""

    def list_errors(node: Node) -> list[str]:
        """Return the errors of crm_verify.

        Its exit status is not enough: it is also 78 for a warning, such as one about a deprecated
        attribute that still works.
        """
        answer = node.run("crm_verify -L -V")
        lines = answer.stderr.splitlines()
        messages = [line.split("error: ")[-1].strip() for line in lines if "error: " in line]
        if answer.ok or messages or any("warning: " in line for line in lines):
            return messages
        return [f"crm_verify ended with {answer.status}"]

    require_on_every_node(
        lab,
        list_errors,
        [],
        expected="crm_verify finds no error",
        command="crm_verify -L -V",
        says=lambda node, errors: _findings.explain_invalid(node, errors, cib),
    )
    unknown = option_names.list_unknown(lab.nodes[0], cib)
    require(
        not unknown,
        expected="pacemaker knows every cluster option and every default",
        observed=unknown,
        command="crm configure show type:property type:rsc_defaults",
        says=lambda: Finding(
            f"Pacemaker ignores the unknown {_findings.quote_options(unknown)}.",
            "correct or delete it with `crm configure edit` in a node's terminal",
            cause="ignored option",
        ),
    )


@pytest.mark.check(
    points=1,
    needs=("online",),
    hint=(
        "`ignore` and `freeze` let a minority continue: then both halves of a split cluster hold "
        "the address"
    ),
    more="`crm configure property no-quorum-policy=stop`",
    read="Pacemaker Explained, cluster options",
)
def test_no_quorum_policy(lab: Lab, cib: Element) -> None:
    """A partition without quorum stops its resources"""
    node = lab.nodes[0]
    status = pacemaker.status(node)
    others = (*status.devices, *status.orphans)
    running = {name: where for name, where in status.places.items() if name not in others}

    def list_kept(cib: Element) -> list[str]:
        return trial_resources.list_kept_without_quorum(node, cib, running)

    kept = list_kept(cib)
    require(
        not kept,
        expected="without quorum, pacemaker's scheduler stops every resource",
        observed=f"it would not stop {', '.join(kept)}",
        command="crm configure show; crm_simulate --live-check --run --quorum false",
        says=lambda: blame_settings(
            f"A partition without quorum would not stop {listed(kept)}.",
            causes.advice(cib, lambda other: not list_kept(other)),
        ),
    )


@pytest.mark.check(
    points=2,
    needs=("online",),
    hint="read the properties, the defaults and the nodes' attributes in the configuration",
    more=(
        "`crm configure show type:property` shows the cluster's options, `crm configure show "
        "type:node` and `crm_mon -1A` the attributes of the nodes"
    ),
    read="Pacemaker Explained, cluster options",
)
def test_unhindered(lab: Lab, cib: Element) -> None:
    """No option keeps the cluster from managing its resources"""
    node, names = lab.nodes[0], [node.name for node in lab]

    def list_hindrances(cib: Element) -> list[str]:
        problems = trial_resources.list_hindrances(node, cib, names)
        delay = effective.options(node, cib).get("transition-delay", "0")
        if pacemaker.parse_duration(delay) > LONGEST_DELAY:
            problems.append(f"the cluster waits {delay} before it does anything")
        return problems

    hindrances = list_hindrances(cib)

    def is_cured(cib: Element) -> bool:
        return hindrances[0] not in list_hindrances(cib)

    require(
        not hindrances,
        expected="the cluster starts a new resource on any node, and stops a deleted one",
        observed=hindrances,
        command="crm configure show type:property type:rsc_defaults type:node; crm_mon -1A",
        says=lambda: _findings.explain_hindrance(lab, hindrances[0], causes.advice(cib, is_cured)),
    )


@pytest.mark.check(
    points=2,
    needs=("online",),
    hint=(
        "the nodes have different CIBs: compare `cibadmin --query | head -n 1`; the highest "
        "admin_epoch, epoch and num_updates wins, not the newest date"
    ),
    more=(
        "on the node whose CIB is to be dropped: `systemctl stop pacemaker && rm "
        "/var/lib/pacemaker/cib/cib*`, then start it again"
    ),
    read="cibadmin(8)",
)
def test_same_cib(lab: Lab) -> None:
    """Every node has the same configuration"""

    def read_digests() -> dict[str, str]:
        running = lab.each(pacemaker.read_digest)
        saved = lab.each(lambda node: pacemaker.read_digest(node, saved=True))
        return running | {f"{name}'s disk": digest for name, digest in saved.items()}

    require_soon(
        read_digests,
        all_equal,
        within="membership",
        expected="the same configuration on every node",
        command="cibadmin --query --scope configuration | sha256sum",
        says=lambda digests: _findings.explain_other_cib(lab, digests),
    )


@pytest.mark.check(
    points=1,
    partial=True,
    needs=("service",),
    hint="the next boot would not start pacemaker",
    more=(
        "`systemctl cat pacemaker` shows the unit with its drop-ins; `systemctl is-enabled "
        "pacemaker` must print enabled"
    ),
    read="systemctl(1), systemd.unit(5)",
)
def test_starts_at_boot(lab: Lab) -> None:
    """pacemaker starts at boot on every node"""
    require_on_every_node(
        lab,
        lambda node: find_boot_problem(node, "pacemaker.service"),
        "",
        expected="the next boot starts pacemaker.service",
        command="systemctl is-enabled pacemaker; systemctl cat pacemaker",
        says=explain_on_node,
    )
