"""Explain why a check of chapter 06 has failed.

`test_06_drills.py` calls these functions only after a failure. Their commands change nothing on a
node.
"""

import re
import shlex
from dataclasses import dataclass

from halab.cluster import corosync, effective, pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.lab.predictions import RegisteredPrediction

from ..common.corosync_conf import read_section
from ..common.problem import Cause, Problem
from ..common.symptoms import explain_boot_obstacle
from . import spares
from .injected import Cut, Injected, Move

LOCATIONS = "crm configure show type:location"
DEFAULTS = "crm configure show WebSite type:rsc_defaults type:property"
TIMEOUTS = "corosync-cmapctl -g runtime.config.totem.token runtime.config.totem.consensus"
REMOVE_ON_FAIL = "that option replaces the usual recovery, so remove it"
RELOAD = "`token` in corosync.conf on every node, and reload corosync"
#: What the scheduler must do with Apache after its first failure, and after its second.
RESTARTED, MOVED = "restarted in place", "moved to another node"


@dataclass(frozen=True)
class OnFail:
    """An option `on-fail`, with the place in the configuration that sets it."""

    place: str
    value: str

    @property
    def clause(self) -> str:
        """The option in words that can follow "because"."""
        return f"{self.place} has `on-fail={self.value}`"


# -- the configuration -----------------------------------------------------------------------------


def explain_monitor(_: Node, problems: dict[str, object]) -> Finding | None:
    """Explain the first of `problems`, which has resource -> what is wrong with its monitor."""
    resource, problem = next(iter(problems.items()))
    if not isinstance(problem, Problem):
        return None
    affected = [name for name in problems if problems[name] == problem]
    verb = "have" if len(affected) > 1 else "has"
    return Finding(
        f"{listed(affected)} {verb} {problem}.",
        problem.finding.hint,
        f"`crm configure set {resource}.monitor.interval 5s`; set `timeout` in the same way",
        f"crm configure show {' '.join(affected)} type:op_defaults",
    )


def find_unusual_on_fail(cib: Element, resource: str, operation: str) -> OnFail | None:
    """Return the `on-fail` that applies to an operation, unless it is the usual `restart`."""
    path = f".//primitive[@id='{resource}']/operations/op[@name='{operation}']"
    values = [op.get("on-fail", "") for op in cib.iterfind(f"{path}[@on-fail]")]
    values += [pair.get("value", "") for pair in cib.iterfind(f"{path}//nvpair[@name='on-fail']")]
    place = f"the {operation} of {resource}"
    if not values:
        defaults = cib.iterfind(".//op_defaults//*[@name='on-fail']")
        values, place = [pair.get("value", "") for pair in defaults], "`op_defaults`"
    for value in values:
        if value != "restart":
            return OnFail(place, value)
    return None


def _explain_on_fail(cib: Element, sentence: str) -> Finding | None:
    """Add to `sentence` the `on-fail` that keeps Apache from restarting; None without one."""
    if option := find_unusual_on_fail(cib, "WebSite", "monitor"):
        command = "crm configure show WebSite type:op_defaults"
        return Finding(add_cause(sentence, option.clause), REMOVE_ON_FAIL, command=command)
    return None


def _explain_constraints(node: Node, sentence: str) -> Finding | None:
    """Add to `sentence` the location constraints of the service; None if it has none."""
    # crmsh wraps a long constraint with backslashes.
    lines = re.sub(r" \\\n\s*", " ", node.run(LOCATIONS).stdout).splitlines()
    cib = pacemaker.cib(node)
    ids: set[str] = set()
    for resource in ("WebSite", "ClusterIP"):
        ids.update(effective.find_effective_locations(node, cib, resource))
    quoted = []
    for line in lines:
        words = line.split()  # location ID RESOURCE …
        if len(words) > 1 and words[1] in ids:
            quoted.append(f"`{line}`")
    if not quoted:
        return None
    return Finding(
        add_cause(sentence, f"the service has {listed(quoted)}"),
        "delete the constraints that prefer or ban a node",
        "`crm configure delete ID` deletes a constraint; its id follows the word `location`",
        LOCATIONS,
    )


def find_where_to_set(cib: Element, name: str, value: str) -> Cause:
    """Return why a meta attribute of WebSite has this wrong or empty value, and where to set it."""
    pair = f"nvpair[@name='{name}']"
    step = "set the task's value in `rsc_defaults`"
    if cib.find(f".//primitive[@id='WebSite']/meta_attributes/{pair}") is not None:
        clause = f"WebSite's own `{name}={value}` overrides any default"
        return Cause(clause, f"delete it from WebSite, and {step}")
    if value:
        return Cause(f"the effective value is `{name}={value}`", step)
    if cib.find(f".//crm_config//{pair}") is not None:
        return Cause(f"`{name}` has no effect as a cluster property", "move it to `rsc_defaults`")
    names = [f"`{default.get('name')}`" for default in cib.iterfind(".//rsc_defaults//nvpair")]
    has = f"has only {listed(names)}" if names else "is empty"
    return Cause(f"WebSite has no `{name}`", f"set `{name}` in `rsc_defaults`, which {has}")


def explain_threshold(node: Node, cib: Element, first: str, second: str) -> Finding:
    """Explain a wrong reaction to failures of Apache.

    `first` and `second` say what the scheduler would do after one failure, and after two.
    """
    if first != RESTARTED:
        sentence = f"After one failure, Apache must restart in place, but it would be {first}."
    else:
        sentence = f"After two failures, Apache must move, but it would be {second}."
    if finding := _explain_on_fail(cib, sentence):
        return finding
    value = effective.meta(node, "WebSite", "migration-threshold")
    if value != "2":
        return find_where_to_set(cib, "migration-threshold", value).explain(
            sentence,
            "`crm configure rsc_defaults migration-threshold=2`",
            DEFAULTS,
        )
    return _explain_constraints(node, sentence) or Finding(sentence, command="crm configure show")


def explain_failure_timeout(cib: Element, value: str, longest: float) -> Finding:
    """Explain a wrong `failure-timeout`; `longest` is the longest timeout of an operation, in s."""
    seconds = pacemaker.parse_duration(value) / 1000
    forgets = f"the cluster forgets a failure of WebSite after {seconds:g} s"
    if not seconds:
        sentence = "The failures of WebSite count for ever."
    elif seconds <= longest:
        sentence = f"A single operation may take {longest:g} s, but {forgets}."
    else:
        sentence = f"The cluster keeps a failure of WebSite for more than a day ({seconds:g} s)."
    return find_where_to_set(cib, "failure-timeout", value).explain(
        sentence,
        "`crm configure rsc_defaults failure-timeout=10min`; a number without a unit means seconds",
        f"{DEFAULTS} type:op_defaults",
    )


def _read_token_in_file(node: Node) -> str:
    return dict(read_section(node, "totem")).get("token", "")


def explain_token(node: Node, total: str, low: float, high: float) -> Finding:
    """Explain why token + consensus is not between `low` and `high` seconds.

    `total` is the sum on this node, in words.
    """
    cmap = corosync.cmap(node)
    is_short = sum(corosync.timeouts(cmap)) / 1000 < low
    limit = f"below the minimum of {low:g} s" if is_short else f"above the limit of {high:g} s"
    sentence = f"On {node.name}, token + consensus is {total}, which is {limit}."
    tokens_in_files = {member.name: _read_token_in_file(member) for member in node.lab}
    token_in_file = tokens_in_files[node.name]
    command = f"grep -E 'token|consensus' {corosync.find_config_path(node)}; {TIMEOUTS}"
    if len(set(tokens_in_files.values())) > 1:
        values = listed(
            f"{value or 'missing'} on {name}" for name, value in tokens_in_files.items()
        )
        sentence = f"{sentence.rstrip('.')}, and `token` in corosync.conf is {values}."
        hint = "copy the right file to all nodes, and reload corosync"
        return Finding(sentence, hint, "`scp` the file, then `corosync-cfgtool -R`", command)
    if token_in_file and token_in_file != cmap.get("totem.token"):
        sentence = add_cause(
            sentence, f"corosync has not loaded `token: {token_in_file}` from its file"
        )
        more = "`corosync-cfgtool -R`; read its errors"
        return Finding(sentence, "reload corosync", more, command)
    effective_token, consensus = corosync.timeouts(cmap)
    setting = f"`token: {token_in_file}`" if token_in_file else "the default"
    hint = (
        f"with {setting}, the effective token is {effective_token} ms, and consensus adds "
        f"{consensus} ms; {'raise' if is_short else 'lower'} {RELOAD}"
    )
    more = (
        "by default, the sum for three nodes is 2.2 times (token + 650 ms), so `token: 1000` "
        "gives 3.63 s; `corosync-cfgtool -R` reloads"
    )
    return Finding(sentence, hint, more, command)


# -- the drills ------------------------------------------------------------------------------------


def explain_late_restart(cib: Element, killed: Injected, gap: str) -> Finding | str:
    """Explain a late page after Apache was killed; `gap` says how late."""
    sentence = f"After the check killed Apache on {killed.victim}, clients got {gap}."
    return _explain_on_fail(cib, sentence) or sentence


def explain_late_page(lab: Lab, cut: Cut, limit: float, longest_detection: float) -> Finding:
    """Explain a gap above `limit` after a power cut. Times are in seconds."""
    measured = cut.measured
    if cut.unserved:
        sentence = (
            f"After {measured.victim} lost its power, {cut.successor} did not serve the page."
        )
        return explain_unserved(lab, sentence, cut.unserved)
    sentence = (
        f"After {measured.victim} lost its power, the page was gone for {measured.gap:.1f} s, "
        f"but the limit is {limit:.1f} s."
    )
    if measured.detection > longest_detection:
        hint = f"token + consensus alone take {measured.detection:.1f} s; lower {RELOAD}"
        return Finding(sentence, hint, command=TIMEOUTS)
    parts = (
        f"token + consensus took {measured.detection:.1f} s, and the starts {measured.start:.1f} s"
    )
    return Finding(
        sentence,
        f"{parts}; watch in `crm_mon` which step of a takeover is late",
        "a busy computer makes every gap longer, so close other programs and check again",
    )


def explain_unserved(lab: Lab, sentence: str, reason: str) -> Finding:
    """Add the cause and the next step to `sentence`, for a reason from `spares.await_serving`."""
    if reason in (spares.NO_ADDRESS, spares.NO_APACHE):
        return _explain_constraints(lab.nodes[0], sentence) or Finding(sentence)
    if reason == spares.NO_ANSWER:
        return Finding(
            sentence,
            "it had the address and ran Apache, but clients got no page with its name",
            "`crm resource move WebSite NODE` lets you try it; then `crm resource clear WebSite`",
            "head /var/www/html/index.html; ip rule",
        )
    if "Address already in use" in reason:
        sentence = add_cause(sentence, "another program had Apache's port on that node")
        return Finding(sentence, "stop that program, and disable it", command="ss -ltnp")
    step = "raise that operation's `timeout`" if "did not complete" in reason else "repair that"
    sentence = f"{sentence.rstrip('.')}; that node reported `{reason}`."
    return Finding(sentence, f"{step}, and check again", command="journalctl --priority warning")


def explain_no_takeover(lab: Lab, cuts: list[Cut], moves: list[Move]) -> Finding:
    """Explain the first node that did not serve in its turn."""
    for cut in cuts:
        when = f"While {cut.measured.victim} had no power"
        if cut.unserved:
            return explain_unserved(
                lab, f"{when}, {cut.successor} did not serve the page.", cut.unserved
            )
        if strangers := sorted(cut.servers - {cut.measured.victim, cut.successor}):
            return Finding(
                f"{when}, pages came from {listed(strangers)}, but {cut.successor} had to serve."
            )
    move = next(move for move in moves if move.unserved)
    sentence = f"After a reboot, {move.node} did not serve the page when its turn came."
    return explain_unserved(lab, sentence, move.unserved)


def explain_two_holders(lab: Lab, cuts: list[Cut], moves: list[Move]) -> Finding:
    """Explain the first time at which several nodes held the address."""
    occasions = []
    for cut in cuts:
        victim = cut.measured.victim
        for double in cut.measured.doubles:
            if victim in double.nodes and double.start >= cut.powered_on:
                return _explain_address_at_boot(lab.node(victim))
            occasions.append((f"After {victim} lost its power", double.nodes))
    for move in moves:
        occasions += [
            (f"When the service moved to {move.node}", double.nodes) for double in move.doubles
        ]
    when, nodes = occasions[0]
    sentence = f"{when}, {listed(nodes)} held the virtual IP at the same time."
    option = find_unusual_on_fail(pacemaker.cib(lab.nodes[0]), "ClusterIP", "stop")
    if option and option.value == "ignore":
        return Finding(
            add_cause(sentence, option.clause),
            f"{REMOVE_ON_FAIL}, and check that the stop succeeds within its `timeout`",
            command="crm configure show ClusterIP type:op_defaults",
        )
    return Finding(sentence)


def _explain_address_at_boot(node: Node) -> Finding:
    """Explain a node that adds the virtual IP at boot, and name the files that may do it."""
    pattern = f"{node.lab.virtual_ip}|ip (-4 )?a(ddr|ddress)? add"
    places = "/etc/rc.local /etc/network /etc/systemd /etc/cron* /var/spool/cron /usr/local/*bin"
    files = sorted(node.run(f"grep -rlIE %s {places}", pattern).stdout.splitlines())
    where = listed(files) if files else "its own units, /etc/rc.local and /etc/network"
    command = "systemctl list-unit-files --state=enabled"
    if files:
        command = shlex.join(["cat", *files])
    return Finding(
        f"When {node.name} booted, it added the virtual IP, although another node held it.",
        f"only the cluster may add that address; look in {where}, and remove only what adds it",
        command=command,
    )


def explain_absent_node(node: Node, reason: str) -> Finding:
    """Explain a node that has not come back, for a reason from `spares.await_return`."""
    sentence = f"After a power cut, {node.name} {reason.rstrip('.')}."
    if finding := explain_boot_obstacle(sentence, reason):
        return finding
    command = "grep -rH '^[^#]*PCMK_node_start_state.*standby' /etc/default /etc/systemd/system"
    if node.answers and (lines := node.run(command).stdout.splitlines()):
        file, _, setting = lines[0].partition(":")
        sentence = add_cause(sentence, f"{file} has `{setting.strip()}`")
        return Finding(sentence, "remove that line on that node", command=command)
    return Finding(sentence)


def explain_second_move(node: Node, cut: Cut) -> Finding:
    """Explain why the service did not stay on the successor."""
    sentence = (
        f"When {cut.measured.victim} was back, clients had a second outage: the service did not "
        f"stay on {cut.successor}."
    )
    return _explain_constraints(node, sentence) or Finding(sentence)


def explain_failed_operation(
    lab: Lab, cuts: list[Cut], failure: pacemaker.Failure
) -> Finding | str:
    """Explain an operation that failed during the power cuts."""
    sentence = f"During the power cuts, an operation failed: `{failure}`."
    for cut in cuts:
        if cut.unserved and cut.successor == failure.node:
            return explain_unserved(lab, sentence, cut.unserved)
    return sentence


def explain_prediction(prediction: RegisteredPrediction, most: float) -> Finding:
    """Explain a predicted gap that is not above token + consensus by at most `most` seconds."""
    seconds, detection = prediction.seconds or 0, prediction.detection or 0
    hint = "add token, consensus, and the task's time for the decision and the starts"
    if seconds <= detection:
        difference = f"but token + consensus alone take {detection:.1f} s"
    else:
        difference = f"which exceeds token + consensus ({detection:.1f} s) by more than {most:g} s"
    if seconds > 100 * detection:  # so far off that the unit must be wrong
        hint = "corosync prints milliseconds, so convert its values to seconds"
    return Finding(
        f"You predicted a gap of {seconds:.1f} s, {difference}.",
        f"{hint}; then run the cells of the prediction and of the power cut again",
        "`expected` is (token + consensus) / 1000 + 4",
        TIMEOUTS,
    )
