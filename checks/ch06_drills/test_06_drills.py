"""Chapter 06: what the cluster does when something breaks, found out by breaking it."""

import os
import time

import pytest

from halab.cluster import corosync, effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core import progress_events
from halab.core.machine_load import read_load_per_processor
from halab.core.process import Process
from halab.core.timeouts import full_waits
from halab.drills import until
from halab.grading.expect import describe, listed, require, require_on_every_node
from halab.grading.finding import add_place
from halab.grading.needs import needs_met
from halab.host import saved_clusters
from halab.lab import predictions
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.lab.predictions import RegisteredPrediction

from ..common.facts import check_monitors
from ..common.invariants import (  # noqa: F401
    test_agreement,
    test_all_ready,
    test_no_cores,
    test_no_failures,
    test_no_orphans,
    test_one_holder_each,
    test_runs_with_the_address,
)
from ..common.pair import require_recovery
from . import _findings, injected, ledger, token_timeout
from .injected import Cut, Injected, Move

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker apache"
#: The checks that must have passed before a check injects a fault: the cluster is healthy.
HEALTHY = ("agreement", "all_ready", "one_holder_each", "runs_with_the_address")
#: The checks that must have passed before a check counts failures: an older one would mislead it.
UNFAILED = (*HEALTHY, "no_failures")

# The limits that the chapter publishes, in seconds.
#: How much longer than token + consensus + start of the resources a gap may be.
SLACK = 3.0
#: The longest gap at a power cut.
CEILING = 9.0
#: The part of `CEILING` that the task allows for the decision and the starts.
WORK = 4.0
#: A pause of corosync that must not cost a node its membership.
PAUSE = 1.5
#: The least and the most that token + consensus may be.
SHORTEST, LONGEST = 3.0, 6.0
#: The longest interval and the longest timeout of a monitor, in ms.
INTERVAL, TIMEOUT = 10_000, 60_000
#: On a slow machine, the longest timeout is this times its slowness, if that is more. With
#: emulation, that is above the exercise's 100 s, and below the 240 s of a monitor without one.
SLOW_TIMEOUT = 30_000
#: The longest failure-timeout.
DAY = 86400.0
#: Check -> the checks of earlier chapters that explain its failure (`halabctl.checker.plugin`).
RESTS_ON = {"watched": ("03-pacemaker/service",), "token": ("02-corosync/service",)}

#: The chapter's drills, by their names in the ledger.
DRILLS = (
    "ban",
    "service killed",
    "power cut",
    "corosync killed",
    "corosync paused",
    "partition 2:1",
    "quorum lost",
)
#: The drills that an exercise needs. The grading of a hand-in skips the others.
GRADED_DRILLS = ("power cut", "corosync killed")


def _get_slowness(lab: Lab) -> float:
    """Return the factor for upper limits on a slow machine (HALAB_TIMEOUT_SCALE), at least 1."""
    return max(lab.settings.timeout_scale, 1.0)


def _compute_gap_limit(lab: Lab, cut: Injected) -> float:
    """Return the longest gap that is allowed for this power cut, in seconds.

    That is token + consensus, the measured start of the resources, and `SLACK`, but at most
    `CEILING`. A slow lab is excused from `CEILING` if its token is within the limit, because there
    the starts alone may take that long. The allowance for a busy machine comes on top.
    """
    slowness = _get_slowness(lab)
    limit = cut.detection + cut.start + SLACK * slowness
    # A busy machine gets extra time, unless the token itself leaves too little for the work.
    allowance = _allow_for_load(WORK) if cut.detection + WORK <= CEILING else 0
    is_excused = slowness > 1 and cut.detection <= LONGEST * slowness
    return (limit if is_excused else min(limit, CEILING)) + allowance


def _allow_for_load(work: float) -> float:
    """Return the extra seconds that a busy machine gets for a step of `work` seconds.

    Up to one task for each processor, it gets none. At a load of 1.5 it gets half of `work`, and
    from 2 on all of it.
    """
    overload = max(read_load_per_processor() - 1, 0)
    return work * min(overload, 1)


def _compute_timeout_limit(lab: Lab) -> int:
    """Return the longest timeout that is allowed for a monitor, in ms."""
    return max(TIMEOUT, round(SLOW_TIMEOUT * _get_slowness(lab)))


def _read_monitor_interval(lab: Lab, cib: Element) -> int:
    """Return the interval of Apache's most frequent monitor, in ms."""
    node = lab.nodes[0]
    return effective.resources(node, cib, node.name)["WebSite"].monitors[0].interval


def _describe_gap(lab: Lab, gap: float) -> str:
    if gap > (injected.LOST_AFTER - 5) * _get_slowness(lab):
        return "no page in time"
    return f"no page for {gap:.1f} s"


@pytest.fixture(scope="module")
def cuts(lab: Lab) -> list[Cut]:
    """A power cut of every node, and every node serves once."""
    return injected.cut_each_node(lab)


@pytest.fixture(scope="module")
def moves(lab: Lab, cuts: list[Cut]) -> list[Move]:
    """The service on every node after its power cut; none if a node did not come back."""
    return [] if any(cut.absent for cut in cuts) else injected.move_to_each_node(lab)


@pytest.fixture(scope="module")
def killed(lab: Lab) -> Injected:
    """Apache killed once, for all checks that need it."""
    return injected.kill_apache(lab)


@pytest.mark.check(
    points=1,
    hint="both resources need a frequent monitor whose failure leads to a recovery",
    more=(
        "`crm configure set WebSite.monitor.interval 5s`; set `timeout` in the same way, and both "
        "for ClusterIP"
    ),
    read="Pacemaker Explained, resource operations",
)
def test_watched(lab: Lab) -> None:
    """Both resources have a monitor every 10 s or more often, with a timeout of 1 min at most"""
    timeout = _compute_timeout_limit(lab)

    def find_problems(node: Node) -> dict[str, object]:
        resources = effective.resources(node, pacemaker.cib(node), node.name)
        problems: dict[str, object] = {}
        for name in ("ClusterIP", "WebSite"):
            if name not in resources:
                problems[name] = "no such resource"
            elif (result := check_monitors(resources[name], INTERVAL, timeout)) is not True:
                problems[name] = result
        if "WebSite" not in problems:
            needs_met()
        return problems

    require_on_every_node(
        lab,
        find_problems,
        {},
        expected=(
            f"a monitor every {INTERVAL / 1000:g} s or more often, with a timeout of "
            f"{timeout / 1000:g} s at most"
        ),
        command="crm configure show WebSite ClusterIP",
        says=_findings.explain_monitor,
    )
    # A drill tests Apache's monitor. None tests that of the address, so we ask the scheduler.
    first = lab.nodes[0]
    fresh = scheduler.all_restarted(scheduler.copy_without_locations(pacemaker.cib(first)))
    require_recovery(scheduler.compute_graph(first, fresh), "ClusterIP")


@pytest.mark.check(
    points=2,
    needs=(*UNFAILED, "watched"),
    hint=(
        "kill Apache yourself, and watch in `crm_mon` which step is late: the monitor, the "
        "stop or the start"
    ),
    more="a busy computer makes every gap longer, so close other programs and check again",
    read="Pacemaker Explained, resource operations",
)
def test_service_killed(lab: Lab, cib: Element, killed: Injected) -> None:
    """After Apache is killed, the page is back within the monitor's interval, its start and 3 s"""
    interval = _read_monitor_interval(lab, cib) / 1000
    slack = SLACK * _get_slowness(lab)
    require(
        killed.gap <= interval + killed.start + slack + _allow_for_load(SLACK),
        expected=f"a page again within {interval:g} s (monitor) + the start + {slack:g} s",
        observed=_describe_gap(lab, killed.gap),
        command="kill -KILL $(pidof apache2); crm_mon -1rf",
        says=lambda: _findings.explain_late_restart(cib, killed, _describe_gap(lab, killed.gap)),
    )


@pytest.mark.check(
    points=2,
    needs=(*UNFAILED, "watched"),
    hint="look at `migration-threshold` and `failure-timeout` in `rsc_defaults`",
    more="`crm configure rsc_defaults migration-threshold=2 failure-timeout=10min`",
    read="Pacemaker Explained, meta-attributes",
)
def test_threshold(lab: Lab, cib: Element) -> None:
    """Pacemaker's scheduler restarts Apache in place after one failure and moves it after two"""
    home = until.held(lab)
    clean_cib = scheduler.copy_without_failures(cib)
    failure = f"WebSite_monitor_{_read_monitor_interval(lab, cib)}@{home}=7"  # 7: OCF_NOT_RUNNING

    def simulate_failures(failures: int) -> str:
        injections = ["--op-inject", failure] * failures
        transition = scheduler.simulate(lab.nodes[0], clean_cib, *injections)
        if not transition.operations:
            return "left as it is"
        place = transition.after({"WebSite": home})["WebSite"]
        if not place:
            return "stopped"
        return _findings.RESTARTED if place == home else _findings.MOVED

    want = {"after one failure": _findings.RESTARTED, "after two": _findings.MOVED}
    after_first, after_second = simulate_failures(1), simulate_failures(2)
    reactions = {"after one failure": after_first, "after two": after_second}
    require(
        reactions == want,
        expected=describe(want),
        observed=reactions,
        command=f"crm_simulate --live-check --simulate --op-inject {failure}",
        says=lambda: _findings.explain_threshold(lab.nodes[0], cib, after_first, after_second),
    )
    value = effective.meta(lab.nodes[0], "WebSite", "failure-timeout")
    failure_timeout = pacemaker.parse_duration(value) / 1000
    longest = max(effective.compute_timeouts(lab.nodes[0], cib).values()) / 1000
    require(
        longest < failure_timeout <= DAY,
        expected=(
            f"a failure-timeout above {longest:g} s, the longest timeout of an operation, and of "
            "one day at most"
        ),
        observed=f"{failure_timeout:g} s" if failure_timeout else "none",
        command="crm configure show type:rsc_defaults type:op_defaults",
        says=lambda: _findings.explain_failure_timeout(cib, value, longest),
    )


@pytest.mark.check(
    points=1,
    hint="change `token` in corosync.conf on every node, and reload corosync",
    more="`corosync-cfgtool -R` reloads the file on all nodes",
    read="corosync.conf(5), token and token_coefficient",
)
def test_token(lab: Lab) -> None:
    """Token and consensus are long enough to forgive a short pause, and no longer than needed"""
    low, high = SHORTEST, LONGEST * _get_slowness(lab)

    def describe_wrong_total(node: Node) -> str:
        total = sum(corosync.timeouts(corosync.cmap(node))) / 1000
        return "" if low <= total <= high else f"{total:.2f} s"

    require_on_every_node(
        lab,
        describe_wrong_total,
        "",
        expected=f"token + consensus in force between {low:g} and {high:g} s",
        command="corosync-cmapctl | grep runtime.config.totem",
        says=lambda node, total: _findings.explain_token(node, total, low, high),
    )


@pytest.mark.check(
    points=2,
    guard=True,
    needs=HEALTHY,
    hint=(
        "token + consensus must be at least twice the pause; raise `token` in corosync.conf "
        "on every node, and reload corosync"
    ),
    more="set a longer token; `corosync-cfgtool -R` puts it in force on all nodes",
    read="corosync.conf(5), token and consensus",
)
def test_pause_forgiven(lab: Lab) -> None:
    """corosync pauses for a second and a half on one node, and the node stays a member"""
    holder = until.held(lab)
    spare = next(node for node in reversed(lab.nodes) if node.name != holder)
    progress_events.report_step(f"pausing corosync on {spare.name} for {PAUSE:g} s")
    with full_waits():
        forgiven = token_timeout.survives_pause(spare, PAUSE)
        until.all_ready(lab)
        until.idle(lab.nodes[0])
    require(
        forgiven,
        expected=f"a member that is silent for {PAUSE:g} s stays a member",
        observed="it left the membership and joined again",
        command="grep 'Members left' /var/log/corosync/corosync.log",
        says=lambda: f"A pause of corosync for {PAUSE:g} s cost {spare.name} its membership.",
    )


@pytest.mark.check(
    points=2,
    needs=HEALTHY,
    hint="a gap consists of token + consensus, the decision and the starts",
    more=(
        "`crm_simulate --live-check --simulate --node-down NODE` shows what would start where; "
        "`crm configure show type:location`"
    ),
    read="corosync.conf(5), token and consensus",
)
def test_power_cut(lab: Lab, cuts: list[Cut]) -> None:
    """After a power cut on the serving node, the page is back in time"""
    measured = [cut.measured for cut in cuts]
    measured.sort(key=lambda result: result.gap - _compute_gap_limit(lab, result))
    # The cuts are now sorted by how far they exceed their limit. We judge the middle one, because
    # a single late page may be due to a busy machine or to a single node.
    median = measured[(len(measured) - 1) // 2]
    slowness = _get_slowness(lab)
    slack = f"{SLACK * slowness:g} s"
    ceiling = f", {CEILING:g} s at most" if slowness == 1 else ""
    require(
        median.gap <= _compute_gap_limit(lab, median),
        expected=(
            f"a page from another node within token + consensus + the starts + {slack}{ceiling}"
        ),
        observed=f"no page for {median.gap:.1f} s; token + consensus are {median.detection:.1f} s",
        command="halab drill power-cut",
        says=lambda: _findings.explain_late_page(
            lab,
            next(cut for cut in cuts if cut.measured is median),
            _compute_gap_limit(lab, median),
            (CEILING - WORK) * slowness,
        ),
    )


@pytest.mark.check(
    points=2,
    guard=True,
    needs=HEALTHY,
    hint=(
        "only the cluster may add the address; look on these nodes for a script or a service "
        "that adds it too, and remove that"
    ),
    more=(
        "run `ip -4 addr` on that node after a reboot; look for scripts in /etc/rc.local, in your "
        "own units (`systemctl list-unit-files --state=enabled`) and in /etc/network"
    ),
    read="RFC 5227",
)
def test_one_holder_throughout(lab: Lab, cuts: list[Cut], moves: list[Move]) -> None:
    """During power cuts and moves, the address is never on two nodes"""
    wrong = set()
    for cut in cuts:
        victim = cut.measured.victim
        for double in cut.measured.doubles:
            added = victim in double.nodes and double.start >= cut.powered_on
            names = " and ".join(double.nodes)
            wrong.add(f"{victim} added it when it booted" if added else f"held at once by {names}")
    for move in moves:
        for double in move.doubles:
            names = " and ".join(double.nodes)
            wrong.add(f"held at once by {names} when it was moved to {move.node}")
    require(
        not wrong,
        expected="one holder at most, at any time",
        observed=sorted(wrong),
        command="halab drill power-cut",
        says=lambda: _findings.explain_two_holders(lab, cuts, moves),
    )


@pytest.mark.check(
    points=2,
    guard=True,
    needs=HEALTHY,
    hint="move the service to that node yourself, and see what fails",
    more=(
        "`crm resource move WebSite NODE` makes it serve now, and `crm_mon -1rf` says what failed; "
        "`crm resource clear WebSite` afterwards"
    ),
    read="chapter 05",
)
def test_survivor_serves(lab: Lab, cuts: list[Cut], moves: list[Move]) -> None:
    """Every node serves when its turn comes, and no page comes from an unexpected node"""
    wrong = {}
    for cut in cuts:
        strangers = sorted(cut.servers - {cut.measured.victim, cut.successor})
        if cut.unserved:
            wrong[f"{cut.successor} never served"] = cut.unserved
        elif strangers:
            wrong[f"while {cut.successor} had to serve, pages came from"] = " and ".join(strangers)
    for move in moves:
        if move.unserved:
            wrong.setdefault(f"{move.node} did not serve after its power cut", move.unserved)
    require(
        not wrong,
        expected="the page from each node, before and after its own power cut",
        observed=wrong,
        command="halab drill power-cut",
        says=lambda: _findings.explain_no_takeover(lab, cuts, moves),
    )


@pytest.mark.check(
    points=2,
    guard=True,
    needs=HEALTHY,
    hint="read on that node why corosync or pacemaker did not start at boot",
    more=(
        "`systemctl status corosync pacemaker` on that node after a reboot; `systemctl cat` shows "
        "drop-ins, and /etc/default/pacemaker may say how a node starts"
    ),
    read="systemctl(1)",
)
def test_comes_back(lab: Lab, cuts: list[Cut]) -> None:
    """Every node comes back by itself after a power cut, and can run resources"""
    absent = [f"{cut.measured.victim} {cut.absent}" for cut in cuts if cut.absent]
    require(
        not absent,
        expected="each node is ready again after its power is back",
        observed="; ".join(absent),
        command="systemctl status corosync pacemaker; crm_mon -1",
        says=lambda: next(
            _findings.explain_absent_node(lab.node(cut.measured.victim), cut.absent)
            for cut in cuts
            if cut.absent
        ),
    )


@pytest.mark.check(
    points=1,
    guard=True,
    needs=HEALTHY,
    hint="`crm_simulate -sL` shows the scores that have moved the service",
    more="delete the location constraint; `crm configure rsc_defaults resource-stickiness=100`",
    read="Pacemaker Explained, meta-attributes",
)
def test_stays(lab: Lab, cuts: list[Cut]) -> None:
    """When the node is back, the service stays where it moved"""

    def has_moved_again(cut: Cut) -> bool:
        """Tell whether the service has moved back, or on to the third node."""
        home = cut.measured.home
        return home == cut.measured.victim or (home != cut.successor and not cut.unserved)

    require(
        not any(map(has_moved_again, cuts)),
        expected="the address stays where it moved when the node is back",
        observed="it moved again, which is a second outage",
        command="halab drill power-cut; crm configure show type:location",
        says=lambda: _findings.explain_second_move(
            lab.nodes[0], next(filter(has_moved_again, cuts))
        ),
    )


@pytest.mark.check(
    points=1,
    guard=True,
    needs=UNFAILED,
    hint="`journalctl --priority err` on that node has the agent's error; repair its cause",
    more=(
        "`crm_mon -1rf` after a power cut of your own names the operation; `halab drill power-cut` "
        "cuts the power and restores it; on a slow machine, a monitor needs a longer timeout"
    ),
    read="crm_mon(8)",
)
def test_nothing_failed(lab: Lab, cuts: list[Cut]) -> None:
    """No operation fails while the service moves or while the node comes back"""
    failures = sorted({failure for cut in cuts for failure in cut.measured.failures})
    require(
        not failures,
        expected="no failed operation",
        observed=pacemaker.merge_failures(failures),
        command="journalctl --priority warning",
        says=lambda: _findings.explain_failed_operation(lab, cuts, failures[0]),
    )


@pytest.mark.check(
    points=1,
    hint="set `expected`, run the prediction's cell, and then run the power cut's cell",
    more=(
        "predict token + consensus + 4, in seconds, with `halab.predict(seconds=expected, "
        "…)`, then run the power cut's cell again"
    ),
    read="the chapter, Break it: the power fails",
)
def test_expected_gap(lab: Lab) -> None:
    """The gap that you predicted for a power cut follows from token and consensus"""
    tested = _list_tested_predictions(lab)
    require(
        tested,
        expected="a prediction in seconds, and then a power cut",
        observed="none in this lab",
        command=add_place("ledger", "in the chapter"),
        says=lambda: "This lab has no prediction of the gap that a power cut has tested.",
    )
    # A margin is the seconds by which the prediction exceeds token + consensus.
    margins = [prediction.margin or 0 for prediction in tested]
    # A slow lab has a longer token, and a consensus of 1.2 times that. The number that a student
    # has written does not grow with them, so it may fall short by that much.
    shortfall = 2.2 * (lab.settings.token - lab.settings.token_timeout) / 1000
    require(
        any(-shortfall < margin <= 5 * _get_slowness(lab) for margin in margins),
        expected="a prediction above token + consensus, by 5 s at most",
        observed=f"by {margins[-1]:.1f} s",
        command=add_place("ledger", "in the chapter"),
        says=lambda: _findings.explain_prediction(tested[-1], 5 * _get_slowness(lab)),
    )


def _list_tested_predictions(lab: Lab) -> list[RegisteredPrediction]:
    """Return the predictions of a gap that a power cut had tested before these checks began.

    If halab has not made the nodes, it does not know of their power cuts, so all predictions count.
    """
    began = time.time() - Process.from_pid(os.getpid()).age
    knows_power_cuts = lab.settings.capabilities.makes_nodes
    candidates = []
    for prediction in predictions.read_predictions(lab.settings):
        was_tested = prediction.power_cut is not None and prediction.power_cut < began
        if prediction.margin is not None and (was_tested or not knows_power_cuts):
            candidates.append(prediction)
    # Chapters 04 and 05 predict a power cut, too, so we know this chapter's prediction by its
    # questions. The records of older releases have no questions.
    of_this_chapter = [
        prediction for prediction in candidates if {"twice", "stays"} <= set(prediction.questions)
    ]
    if of_this_chapter:
        return [of_this_chapter[-1]]
    return [prediction for prediction in candidates if not prediction.questions]


@pytest.mark.check(
    points=1,
    guard=True,
    level="warning",
    hint="run the cells of each missing drill: first the prediction, then the fault",
    more="a drill counts when its cell has run after your prediction",
    read="the chapter, Your ledger",
)
def test_predicted(lab: Lab) -> None:
    """Your ledger has a prediction and a result for every drill (if not, you keep the point)"""
    done = {row.fault for row in ledger.read_rows(lab.settings)}
    if "move" in done:  # the name of the first drill in older editions
        done.add("ban")
    drills: tuple[str, ...] = DRILLS
    if saved_clusters.is_grading_lab(lab.settings.paths):
        drills = GRADED_DRILLS
        if not _list_tested_predictions(lab):  # its row has the guess of a skipped drill
            done.discard("power cut")
    missing = [name for name in drills if name not in done]
    require(
        not missing,
        expected=f"{len(drills)} drills in your ledger",
        observed=f"not yet: {', '.join(missing)}",
        command=add_place("ledger", "in the chapter"),
        says=lambda: f"Your ledger has no result yet for these drills: {listed(missing)}.",
    )
