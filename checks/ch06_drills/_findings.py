"""What the checks of chapter 06 say after a failure. All questions to a node only read."""

import re
import shlex
from dataclasses import dataclass

from halab.cluster import corosync, effective, pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.lab.predictions import Registered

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


def monitor(_: Node, problems: dict[str, object]) -> Finding | None:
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


def on_fail(cib: Element, resource: str, operation: str) -> OnFail | None:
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


def _no_recovery(cib: Element, sentence: str) -> Finding | None:
    """The `on-fail` that keeps the cluster from restarting Apache, if there is one."""
    if option := on_fail(cib, "WebSite", "monitor"):
        command = "crm configure show WebSite type:op_defaults"
        return Finding(add_cause(sentence, option.clause), REMOVE_ON_FAIL, command=command)
    return None


def _constrained(node: Node, sentence: str) -> Finding | None:
    """Quote the location constraints of the service, if it has any."""
    # crmsh wraps a long constraint with backslashes.
    lines = re.sub(r" \\\n\s*", " ", node.run(LOCATIONS).stdout).splitlines()
    cib = pacemaker.cib(node)
    ids: set[str] = set()
    for resource in ("WebSite", "ClusterIP"):
        ids.update(effective.locations(node, cib, resource))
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


def where_to_set(cib: Element, name: str, value: str) -> Cause:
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


def threshold(node: Node, cib: Element, first: str, second: str) -> Finding:
    """Explain what the scheduler would do with Apache after its first and its second failure."""
    if first != RESTARTED:
        sentence = f"After one failure, Apache must restart in place, but it would be {first}."
    else:
        sentence = f"After two failures, Apache must move, but it would be {second}."
    if found := _no_recovery(cib, sentence):
        return found
    value = effective.meta(node, "WebSite", "migration-threshold")
    if value != "2":
        return where_to_set(cib, "migration-threshold", value).explain(
            sentence,
            "`crm configure rsc_defaults migration-threshold=2`",
            DEFAULTS,
        )
    return _constrained(node, sentence) or Finding(sentence, command="crm configure show")


def failure_timeout(cib: Element, value: str, longest: float) -> Finding:
    """Explain a wrong `failure-timeout`; `longest` is the longest timeout of an operation, in s."""
    seconds = pacemaker.milliseconds(value) / 1000
    forgets = f"the cluster forgets a failure of WebSite after {seconds:g} s"
    if not seconds:
        sentence = "The failures of WebSite count for ever."
    elif seconds <= longest:
        sentence = f"A single operation may take {longest:g} s, but {forgets}."
    else:
        sentence = f"The cluster keeps a failure of WebSite for more than a day ({seconds:g} s)."
    return where_to_set(cib, "failure-timeout", value).explain(
        sentence,
        "`crm configure rsc_defaults failure-timeout=10min`; a number without a unit means seconds",
        f"{DEFAULTS} type:op_defaults",
    )


def _token_in_file(node: Node) -> str:
    return dict(read_section(node, "totem")).get("token", "")


def token(node: Node, seen: str, low: float, high: float) -> Finding:
    """Explain why token + consensus, which is `seen`, lies outside these limits (s)."""
    cmap = corosync.cmap(node)
    short = sum(corosync.timeouts(cmap)) / 1000 < low
    limit = f"below the minimum of {low:g} s" if short else f"above the limit of {high:g} s"
    sentence = f"On {node.name}, token + consensus is {seen}, which is {limit}."
    files = {one.name: _token_in_file(one) for one in node.lab}
    own = files[node.name]
    command = f"grep -E 'token|consensus' {corosync.file_read(node)}; {TIMEOUTS}"
    if len(set(files.values())) > 1:
        values = listed(f"{value or 'missing'} on {name}" for name, value in files.items())
        sentence = f"{sentence.rstrip('.')}, and `token` in corosync.conf is {values}."
        hint = "copy the right file to all nodes, and reload corosync"
        return Finding(sentence, hint, "`scp` the file, then `corosync-cfgtool -R`", command)
    if own and own != cmap.get("totem.token"):
        sentence = add_cause(sentence, f"corosync has not loaded `token: {own}` from its file")
        more = "`corosync-cfgtool -R`; read its errors"
        return Finding(sentence, "reload corosync", more, command)
    effective_token, consensus = corosync.timeouts(cmap)
    says = f"`token: {own}`" if own else "the default"
    hint = (
        f"with {says}, the effective token is {effective_token} ms, and consensus adds "
        f"{consensus} ms; {'raise' if short else 'lower'} {RELOAD}"
    )
    more = (
        "by default, the sum for three nodes is 2.2 times (token + 650 ms), so `token: 1000` "
        "gives 3.63 s; `corosync-cfgtool -R` reloads"
    )
    return Finding(sentence, hint, more, command)


# -- the drills ------------------------------------------------------------------------------------


def not_restarted(cib: Element, killed: Injected, gap: str) -> Finding | str:
    """Explain a late page after Apache was killed; `gap` says how late."""
    sentence = f"After the check killed Apache on {killed.victim}, clients got {gap}."
    return _no_recovery(cib, sentence) or sentence


def late_page(lab: Lab, cut: Cut, limit: float, longest_detection: float) -> Finding:
    """Explain a gap above `limit` after a power cut. Times are in seconds."""
    one = cut.measured
    if cut.unserved:
        sentence = f"After {one.victim} lost its power, {cut.successor} did not serve the page."
        return unserved(lab, sentence, cut.unserved)
    sentence = (
        f"After {one.victim} lost its power, the page was gone for {one.gap:.1f} s, "
        f"but the limit is {limit:.1f} s."
    )
    if one.detection > longest_detection:
        hint = f"token + consensus alone take {one.detection:.1f} s; lower {RELOAD}"
        return Finding(sentence, hint, command=TIMEOUTS)
    parts = f"token + consensus took {one.detection:.1f} s, and the starts {one.start:.1f} s"
    return Finding(
        sentence,
        f"{parts}; watch in `crm_mon` which step of a takeover is late",
        "a busy computer makes every gap longer, so close other programs and check again",
    )


def unserved(lab: Lab, sentence: str, reason: str) -> Finding:
    """The next step for a reason that `spares.why_unserved` gave."""
    if reason in (spares.NO_ADDRESS, spares.NO_APACHE):
        return _constrained(lab.nodes[0], sentence) or Finding(sentence)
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


def no_takeover(lab: Lab, cuts: list[Cut], moves: list[Move]) -> Finding:
    """Explain the first node that did not serve in its turn."""
    for cut in cuts:
        when = f"While {cut.measured.victim} had no power"
        if cut.unserved:
            return unserved(lab, f"{when}, {cut.successor} did not serve the page.", cut.unserved)
        if strangers := sorted(cut.servers - {cut.measured.victim, cut.successor}):
            return Finding(
                f"{when}, pages came from {listed(strangers)}, but {cut.successor} had to serve."
            )
    move = next(move for move in moves if move.unserved)
    sentence = f"After a reboot, {move.node} did not serve the page when its turn came."
    return unserved(lab, sentence, move.unserved)


def two_holders(lab: Lab, cuts: list[Cut], moves: list[Move]) -> Finding:
    """Explain the first time at which several nodes held the address."""
    times = []
    for cut in cuts:
        victim = cut.measured.victim
        for double in cut.measured.doubles:
            if victim in double.nodes and double.start >= cut.powered_on:
                return _added_at_boot(lab.node(victim))
            times.append((f"After {victim} lost its power", double.nodes))
    for move in moves:
        times += [(f"When the service moved to {move.node}", one.nodes) for one in move.doubles]
    when, nodes = times[0]
    sentence = f"{when}, {listed(nodes)} held the virtual IP at the same time."
    option = on_fail(pacemaker.cib(lab.nodes[0]), "ClusterIP", "stop")
    if option and option.value == "ignore":
        return Finding(
            add_cause(sentence, option.clause),
            f"{REMOVE_ON_FAIL}, and check that the stop succeeds within its `timeout`",
            command="crm configure show ClusterIP type:op_defaults",
        )
    return Finding(sentence)


def _added_at_boot(node: Node) -> Finding:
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


def absent(node: Node, reason: str) -> Finding:
    """The next step for a reason that `spares.why_absent` gave."""
    sentence = f"After a power cut, {node.name} {reason.rstrip('.')}."
    if found := explain_boot_obstacle(sentence, reason):
        return found
    command = "grep -rH '^[^#]*PCMK_node_start_state.*standby' /etc/default /etc/systemd/system"
    if node.answers and (lines := node.run(command).stdout.splitlines()):
        file, _, setting = lines[0].partition(":")
        sentence = add_cause(sentence, f"{file} has `{setting.strip()}`")
        return Finding(sentence, "remove that line on that node", command=command)
    return Finding(sentence)


def moved_again(node: Node, cut: Cut) -> Finding:
    """Explain why the service did not stay on the successor."""
    sentence = (
        f"When {cut.measured.victim} was back, clients had a second outage: the service did not "
        f"stay on {cut.successor}."
    )
    return _constrained(node, sentence) or Finding(sentence)


def failed(lab: Lab, cuts: list[Cut], failure: str) -> Finding | str:
    """Explain an operation that failed during the power cuts."""
    sentence = f"During the power cuts, an operation failed: `{failure}`."
    for cut in cuts:
        if cut.unserved and cut.successor in failure:
            return unserved(lab, sentence, cut.unserved)
    return sentence


def prediction(one: Registered, most: float) -> Finding:
    """Explain a predicted gap that is not above token + consensus by at most `most` seconds."""
    seconds, detection = one.seconds or 0, one.detection or 0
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
