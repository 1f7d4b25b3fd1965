"""Follow a packet through the rules of `nft list ruleset` or `iptables-save`, as the kernel does.

In a chain, the first verdict counts, and then the policy. A packet must pass every chain at a hook
(nft(8), CHAINS and VERDICT STATEMENT). A condition that we do not know makes the result uncertain.
"""

import re
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from ipaddress import ip_address, ip_network
from typing import NamedTuple

NO, MAYBE, YES = range(3)
VERDICT = re.compile(r"(?<!\S)(accept|drop|reject|return|jump|goto)(?: (\S+)|$)")
#: Statements that are no conditions.
NOISE = re.compile(r'counter( packets \d+ bytes \d+)? ?| comment "[^"]*"|\blog( prefix "[^"]*")? ')
CONDITION = re.compile(
    r"(?:(tcp|udp|icmp|th|ip6?|ct|meta) )?"
    r"([sd]port|[sd]addr|state|protocol|l4proto|type|[io]if)(?:name)? (!= )?(\{[^}]*\}|\S+)"
)
#: An option of iptables(8) -> the same condition in nft.
OPTIONS = {"-p": "protocol", "-s": "saddr", "-d": "daddr", "-i": "iif", "-o": "oif"}
OPTIONS |= {"--state": "state", "--ctstate": "state"}
OPTIONS |= {f"--{port}{many}": port for port in ("sport", "dport") for many in ("", "s")}


class Outcome(NamedTuple):
    """A way in which a packet may leave a chain: the verdict, and the rule and chain that give it."""

    verdict: str
    rule: str
    chain: str


@dataclass
class Chain:
    """`rules` has each rule in the words of nft, and as its own tool has printed it."""

    hook: str = ""
    policy: str = ""
    rules: list[tuple[str, str]] = field(default_factory=list)


class Drop(NamedTuple):
    """The rule or the policy that discards a packet, its chain, and all rules of that chain."""

    rule: str
    chain: str
    rules: list[str]
    certain: bool


def parse(text: str) -> dict[str, dict[str, Chain]]:
    """Table -> name -> chain. `policy` is empty unless it drops."""
    tables: dict[str, dict[str, Chain]] = {}
    chains: dict[str, Chain] = {}
    chain = None
    for line in map(str.strip, text.splitlines()):
        if table := re.fullmatch(r"table (.*) \{|\*(\w+)", line):
            chains = tables[table[1] or table[2]] = {}
        elif name := re.fullmatch(r"chain (\S+) \{", line):
            chain = chains[name[1]] = Chain()
        elif head := re.match(r":(\S+) (\S+)", line):
            hook = "" if head[2] == "-" else head[1].lower()
            chains[head[1]] = Chain(hook, f"-P {head[1]} DROP" if head[2] == "DROP" else "")
        elif rule := re.fullmatch(r"-A (\S+) (.*)", line):
            chains.setdefault(rule[1], Chain()).rules.append((_as_nft(rule[2]), line))
        elif line == "}":
            chain = None
        elif chain and (base := re.match(r"type \w+ hook (\w+)", line)):
            chain.hook, chain.policy = base[1], "policy drop" if "policy drop" in line else ""
        elif chain and line:
            line = NOISE.sub("", line).strip()
            chain.rules.append((line.replace('xt target "REJECT"', "reject"), line))
    return tables


def _as_nft(rule: str) -> str:
    words = []
    for negated, option, value in re.findall(r'(! )?(-\S+) ?("[^"]*"|[^-!\s]\S*)?', rule):
        if option in ("-j", "-g"):
            final = value in ("ACCEPT", "DROP", "REJECT", "RETURN")
            call = "jump" if option == "-j" else "goto"
            words.append(value.lower() if final else f"{call} {value}")
        elif option not in ("-m", "--comment"):
            value = value.lower().replace(":", "-").replace("+", "*")
            words.append(f"{OPTIONS.get(option, option)} {'!= ' if negated else ''}{value}")
    return " ".join(words)


def drops(text: str, hooks: str, packet: dict[str, str]) -> list[Drop]:
    """What discards a packet at these hooks, or may. Its keys are the words of `CONDITION`."""
    found = []
    for table, chains in parse(text).items():
        for name, chain in chains.items():
            if chain.hook not in hooks.split() or table.startswith(("ip6 ", "arp ")):
                continue
            ends = _ends(chains, name, packet)
            for verdict, rule, place in ends:
                if verdict == "return" and chain.policy:
                    verdict, rule, place = "drop", chain.policy, name
                if verdict in ("drop", "reject"):
                    # These two families see only some devices, under other names.
                    certain = len(ends) == 1 and not table.startswith(("bridge ", "netdev "))
                    rules = [shown for _, shown in chains[place].rules]
                    found.append(Drop(rule, f"{table} {place}", rules, certain))
    return found


def _ends(chains: dict[str, Chain], name: str, packet: dict[str, str]) -> list[Outcome]:
    """List each way in which the packet may leave the chain `name`, and follow its jumps."""
    outcomes = []
    for rule, original_rule in chains.get(name, Chain()).rules:
        if "vmap" in rule:  # we do not evaluate verdict maps
            outcomes.append(Outcome("unknown", original_rule, name))
            continue
        statement = VERDICT.search(rule)
        if not statement:
            continue
        match = _matches(rule[: statement.start()], packet)
        if match == NO:
            continue
        verdict, target = statement.groups()
        if verdict in ("jump", "goto"):
            # The target sees this chain as empty, so that a loop of jumps ends.
            results = _ends(chains | {name: Chain()}, target, packet)
        else:
            results = [Outcome(verdict, original_rule, name)]
        final_results = results
        if verdict == "jump":  # a packet that returns from a jump goes on in this chain
            final_results = [result for result in results if result.verdict != "return"]
        outcomes += final_results
        if match == YES and final_results == results:
            return outcomes
    return [*outcomes, Outcome("return", "", name)]


def _matches(conditions: str, packet: dict[str, str]) -> int:
    result = MAYBE if CONDITION.sub("", conditions).strip() else YES
    for layer, key, negated, values in CONDITION.findall(conditions):
        if layer in ("tcp", "udp", "icmp", "ip6") and layer != packet["protocol"]:
            return NO
        own = packet.get(key.replace("l4proto", "protocol"))
        if own is None or values.startswith("@"):
            result = MAYBE
            continue
        try:
            fits = any(_fits(key, own, one) for one in re.findall(r'[^\s,{}"]+', values))
        except ValueError:
            return MAYBE
        if fits == bool(negated):
            return NO
    return result


def _fits(key: str, own: str, value: str) -> bool:
    if key.endswith("addr"):
        return ip_address(own) in ip_network(value, strict=False)
    if key.endswith("port"):
        low, _, high = value.partition("-")
        return int(low) <= int(own) <= int(high or low)
    return fnmatchcase(own, value)
