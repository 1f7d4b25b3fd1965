"""Follow a packet through the rules of `nft list ruleset` or `iptables-save`, as the kernel does.

In a chain, the first verdict counts, and then the policy. A packet must pass every chain at a hook
(nft(8), CHAINS and VERDICT STATEMENT). A condition that we do not know makes the result uncertain.
"""

import re
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from ipaddress import ip_address, ip_network
from typing import NamedTuple

#: Whether a rule matches a packet.
NO, MAYBE, YES = range(3)
#: A rule's verdict, and the target chain of `jump` or `goto`.
VERDICT = re.compile(r"(?<!\S)(accept|drop|reject|return|jump|goto)(?: (\S+)|$)")
#: Statements that do not affect the verdict: counters, comments and logging.
NOISE = re.compile(r'counter( packets \d+ bytes \d+)? ?| comment "[^"]*"|\blog( prefix "[^"]*")? ')
#: A condition such as `udp dport != { 5404, 5405 }`. Its groups: protocol, key, negation, values.
CONDITION = re.compile(
    r"(?:(tcp|udp|icmp|th|ip6?|ct|meta) )?"
    r"([sd]port|[sd]addr|state|protocol|l4proto|type|[io]if)(?:name)? (!= )?(\{[^}]*\}|\S+)"
)
#: An option of iptables(8) -> the same condition in nft.
OPTIONS = {"-p": "protocol", "-s": "saddr", "-d": "daddr", "-i": "iif", "-o": "oif"}
OPTIONS |= {"--state": "state", "--ctstate": "state"}
OPTIONS |= {f"--{port}{many}": port for port in ("sport", "dport") for many in ("", "s")}


class Outcome(NamedTuple):
    """A verdict that a packet may get, with the rule and the chain that give it."""

    verdict: str
    rule: str
    chain: str


@dataclass
class Chain:
    """A chain of rules. `hook` is empty unless it is a base chain, and `policy` unless that drops.

    `rules` has a pair for each rule: its translation to nft's syntax, and its original text.
    """

    hook: str = ""
    policy: str = ""
    rules: list[tuple[str, str]] = field(default_factory=list)


class Drop(NamedTuple):
    """A rule or a policy that discards a packet, with its chain and all rules of that chain.

    `certain` is false if the packet might also pass.
    """

    rule: str
    chain: str
    rules: list[str]
    certain: bool


def parse(text: str) -> dict[str, dict[str, Chain]]:
    """Return table -> chain name -> chain, from the output of either tool."""
    tables: dict[str, dict[str, Chain]] = {}
    chains: dict[str, Chain] = {}
    chain = None
    for line in map(str.strip, text.splitlines()):
        if table := re.fullmatch(r"table (.*) \{|\*(\w+)", line):
            chains = tables[table[1] or table[2]] = {}
        elif name := re.fullmatch(r"chain (\S+) \{", line):
            chain = chains[name[1]] = Chain()
        elif declaration := re.match(r":(\S+) (\S+)", line):
            hook = "" if declaration[2] == "-" else declaration[1].lower()
            chains[declaration[1]] = Chain(
                hook, f"-P {declaration[1]} DROP" if declaration[2] == "DROP" else ""
            )
        elif rule := re.fullmatch(r"-A (\S+) (.*)", line):
            chains.setdefault(rule[1], Chain()).rules.append((_translate_to_nft(rule[2]), line))
        elif line == "}":
            chain = None
        elif chain and (base_chain := re.match(r"type \w+ hook (\w+)", line)):
            chain.hook, chain.policy = base_chain[1], "policy drop" if "policy drop" in line else ""
        elif chain and line:
            line = NOISE.sub("", line).strip()
            chain.rules.append((line.replace('xt target "REJECT"', "reject"), line))
    return tables


def _translate_to_nft(rule: str) -> str:
    """Translate the options of an iptables rule to nft's syntax."""
    words = []
    for negated, option, value in re.findall(r'(! )?(-\S+) ?("[^"]*"|[^-!\s]\S*)?', rule):
        if option in ("-j", "-g"):
            is_final = value in ("ACCEPT", "DROP", "REJECT", "RETURN")
            transfer = "jump" if option == "-j" else "goto"
            words.append(value.lower() if is_final else f"{transfer} {value}")
        elif option not in ("-m", "--comment"):
            value = value.lower().replace(":", "-").replace("+", "*")
            words.append(f"{OPTIONS.get(option, option)} {'!= ' if negated else ''}{value}")
    return " ".join(words)


def find_drops(text: str, hooks: str, packet: dict[str, str]) -> list[Drop]:
    """Return the rules and policies that discard a packet at these hooks, or that may do so.

    `hooks` has their names, separated by spaces. `packet` maps the keys of `CONDITION`, such as
    `protocol` and `dport`, to the packet's values.
    """
    discarding = []
    for table, chains in parse(text).items():
        for name, chain in chains.items():
            if chain.hook not in hooks.split() or table.startswith(("ip6 ", "arp ")):
                continue
            outcomes = _list_outcomes(chains, name, packet)
            for verdict, rule, chain_name in outcomes:
                if verdict == "return" and chain.policy:
                    verdict, rule, chain_name = "drop", chain.policy, name
                if verdict in ("drop", "reject"):
                    # Bridge and netdev tables see only some devices, so they are never certain.
                    certain = len(outcomes) == 1 and not table.startswith(("bridge ", "netdev "))
                    rules = [original_rule for _, original_rule in chains[chain_name].rules]
                    discarding.append(Drop(rule, f"{table} {chain_name}", rules, certain))
    return discarding


def _list_outcomes(chains: dict[str, Chain], name: str, packet: dict[str, str]) -> list[Outcome]:
    """List each way in which the packet may leave the chain `name`, and follow its jumps."""
    outcomes = []
    for rule, original_rule in chains.get(name, Chain()).rules:
        if "vmap" in rule:  # we do not evaluate verdict maps
            outcomes.append(Outcome("unknown", original_rule, name))
            continue
        statement = VERDICT.search(rule)
        if not statement:
            continue
        match = _match_conditions(rule[: statement.start()], packet)
        if match == NO:
            continue
        verdict, target = statement.groups()
        if verdict in ("jump", "goto"):
            # The target sees this chain as empty, so that a loop of jumps ends.
            results = _list_outcomes(chains | {name: Chain()}, target, packet)
        else:
            results = [Outcome(verdict, original_rule, name)]
        final_results = results
        if verdict == "jump":  # a packet that returns from a jump goes on in this chain
            final_results = [result for result in results if result.verdict != "return"]
        outcomes += final_results
        # Later rules matter only if this one may not match, or if its jump may return.
        if match == YES and final_results == results:
            return outcomes
    return [*outcomes, Outcome("return", "", name)]


def _match_conditions(conditions: str, packet: dict[str, str]) -> int:
    """Return YES, NO or MAYBE: whether the packet meets all conditions of a rule."""
    # Any text besides the conditions that we know is a condition that we cannot evaluate.
    result = MAYBE if CONDITION.sub("", conditions).strip() else YES
    for layer, key, negated, values in CONDITION.findall(conditions):
        if layer in ("tcp", "udp", "icmp", "ip6") and layer != packet["protocol"]:
            return NO
        actual = packet.get(key.replace("l4proto", "protocol"))
        if actual is None or values.startswith("@"):
            result = MAYBE
            continue
        try:
            is_listed = any(
                _is_matching_value(key, actual, value)
                for value in re.findall(r'[^\s,{}"]+', values)
            )
        except ValueError:  # a value that we cannot parse, such as a port's name
            return MAYBE
        if is_listed == bool(negated):  # listed after `!=`, or not listed without it
            return NO
    return result


def _is_matching_value(key: str, actual: str, value: str) -> bool:
    """Tell whether a packet's value is within a rule's network, port range or pattern."""
    if key.endswith("addr"):
        return ip_address(actual) in ip_network(value, strict=False)
    if key.endswith("port"):
        low, _, high = value.partition("-")
        return int(low) <= int(actual) <= int(high or low)
    return fnmatchcase(actual, value)
