"""Mutants: mistakes made on a running cluster, to prove that the checks notice them.

A mutant is a generator function. Before its `yield` it makes the mistake, after it the mistake is
undone. The decorator `mutant` declares which checks must then fail and which must be skipped
because of it. Every other check must still pass. These sets come from reasoning about the mistake,
not from a run: where a run disagrees, either the check or the declaration is wrong.
Checks have short names here: `02/members` stands for `02-corosync/members`.

A mutant belongs to a stage: the lab as it is at the end of a chapter. Its module sets
`STAGE = "06"`; the stage of a module that sets none is chapter 05. `GRADED` says which chapters
are graded at a stage. The checks of chapters 06 and 07 inject faults themselves and take a minute
or more, so they run only at their own stage.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache

from halab.access.addresses import Sight
from halab.core.paths import CHECKS
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.checker import runner

Break = Callable[[Lab], Iterator[None]]
#: Stage -> the numbers of the chapters whose checks are graded there.
GRADED = {"05": ("01", "02", "03", "04", "05")}
GRADED |= {name[:2]: (name[:2],) for name in runner.list_chapters(CHECKS) if name > "06"}
#: The first stage, and the default of a mutant.
FIRST = min(GRADED)


@dataclass(frozen=True)
class Mutant:
    """One mistake, and the checks that must notice it.

    `mistake` says in one line what somebody did. `stage` is the number of the chapter at whose end
    the mutant is tried. `fails`, `skips`, `errors` and `warns` are ids of checks.
    """

    name: str
    mistake: str
    stage: str
    fails: frozenset[str]
    skips: frozenset[str]
    errors: frozenset[str]
    warns: frozenset[str]
    apply: Break
    #: Words that a verdict must have. The mutant proves no other wording.
    shows: str = ""

    @property
    def expected(self) -> dict[str, str]:
        """Check -> its verdict, for every check that must not pass."""
        found = {}
        for verdict, checks in (
            ("failed", self.fails),
            ("skipped", self.skips),
            ("error", self.errors),
            ("warning", self.warns),
        ):
            found.update(dict.fromkeys(checks, verdict))
        return found


#: Name -> mutant. The alternatives are among them.
MUTANTS: dict[str, Mutant] = {}
#: Names of the mutants that break nothing: other correct ways to the same state.
ALTERNATIVES: list[str] = []


def mutant(
    fails: str, skips: str = "", errors: str = "", warns: str = "", shows: str = ""
) -> Callable[[Break], Break]:
    """Register a generator function as a mutant, under its own name with hyphens.

    The arguments are short names of checks, separated by spaces. The function's docstring becomes
    the mutant's `mistake`.
    """

    def register(apply: Break) -> Break:
        name = apply.__name__.replace("_", "-")
        assert name not in MUTANTS, f"there are two mutants {name}"
        stage = apply.__globals__.get("STAGE", FIRST)
        MUTANTS[name] = Mutant(
            name=name,
            mistake=" ".join((apply.__doc__ or name).split()).rstrip("."),
            stage=stage,
            fails=_ids(fails),
            skips=_ids(skips),
            errors=_ids(errors),
            warns=_ids(warns),
            apply=apply,
            shows=shows,
        )
        return apply

    return register


def alternative(apply: Break) -> Break:
    """Register another correct way to the same state: every check must pass."""
    ALTERNATIVES.append(apply.__name__.replace("_", "-"))
    return mutant("")(apply)


def at_stage(stage: str) -> list[str]:
    """Return the names of a stage's mutants."""
    return [name for name, one in MUTANTS.items() if one.stage == stage]


def stages() -> list[str]:
    """Return the stages that have mutants, in order."""
    return sorted({one.stage for one in MUTANTS.values()})


@cache
def graded_at(stage: str) -> list[str]:
    """Return the names of the chapters whose checks are graded at a stage."""
    return [name for name in runner.list_chapters() if name[:2] in GRADED[stage]]


#: Number -> name of each chapter with checks.
CHAPTERS = {name[:2]: name for name in runner.list_chapters()}


def _ids(words: str) -> frozenset[str]:
    """Return the ids of checks given by their short names."""
    found = set()
    for word in words.split():
        number, name = word.split("/")
        found.add(f"{CHAPTERS[number]}/{name}")
    return frozenset(found)


# -- which checks are skipped because of another one ----------------------------------------------

#: Skipped unless 01/addresses passed.
AFTER_ADDRESSES = (
    "01/addresses_at_boot 01/hostnames 01/names 01/each_reaches_each 01/way_out 01/resolver "
    "01/packages"
)
#: Skipped unless 02/members passed.
AFTER_MEMBERS = "02/quorum 02/majority 02/encryption 02/links 02/consensus 02/identities"
#: Skipped unless 02/service passed.
AFTER_COROSYNC = (
    f"02/packets 02/members {AFTER_MEMBERS} 02/known_options 02/same_configuration 02/in_force "
    "02/key 02/key_in_force 02/starts_at_boot"
)
#: Skipped unless 03/online passed.
AFTER_ONLINE = "03/dc 03/verified 03/no_quorum_policy 03/unhindered 03/same_cib"
#: Skipped unless 03/service passed.
AFTER_PACEMAKER = f"03/online {AFTER_ONLINE} 03/starts_at_boot"
#: Skipped unless 04/resource passed.
AFTER_IP = "04/holder_is_the_clusters 04/stickiness 04/recovers 04/no_leftovers"
#: Skipped unless 04/one_holder passed.
AFTER_HOLDER = "04/holder_is_the_clusters 04/recovers 04/arp 04/well_placed"
#: Skipped unless 05/resource passed.
AFTER_WEB = "05/recovers 05/colocation 05/order 05/operation_defaults 05/no_leftovers 05/tidy"
#: Skipped unless 05/runs_with_the_address passed.
AFTER_APACHE = "05/page 05/recovers 05/order"
#: Skipped unless 05/all_ready and 05/no_failures passed.
AFTER_FAILURES = "05/colocation 05/order"
#: Fail when pacemaker does not answer on a node.
NO_PACEMAKER = "04/agreement 04/all_ready 05/agreement 05/all_ready"
#: Skipped then, because they cannot observe that node.
UNOBSERVED = (
    f"04/resource {AFTER_IP} 04/no_failures 04/no_orphans "
    f"05/resource {AFTER_WEB} 05/no_failures 05/no_orphans"
)
#: Skipped unless 06/watched passed: nobody would notice that Apache died.
AFTER_WATCHED = "06/service_killed 06/threshold"
#: Skipped when the cluster is not healthy before a fault is injected.
AFTER_WELL = (
    f"{AFTER_WATCHED} 06/pause_forgiven 06/power_cut 06/one_holder_throughout "
    "06/survivor_serves 06/comes_back 06/stays 06/nothing_failed"
)
#: Every check that runs a command on a node over SSH. All are skipped when a mistake of the student
#: (the bridge, a cable) makes a node unreachable.
ASKING = (
    f"{AFTER_ADDRESSES} 02/service {AFTER_COROSYNC} 03/service {AFTER_PACEMAKER} "
    f"04/resource {AFTER_IP} 05/resource {AFTER_WEB} 04/not_at_boot 04/agreement 04/all_ready "
    "04/no_cores 04/no_failures 04/no_orphans 05/agreement 05/all_ready 05/no_cores "
    "05/no_failures 05/no_orphans 05/systemd_lets_go 05/pages_differ 05/every_node_could_serve"
)


# -- nodes by their role --------------------------------------------------------------------------


def holder(lab: Lab) -> Node:
    """Return the node that holds the virtual IP."""
    return next(lab.node(name) for name, sight in lab.holders().items() if sight is Sight.HELD)


def spare(lab: Lab) -> Node:
    """Return a node that holds nothing and is not the first, where the mutants run commands."""
    return [node for node in lab if node.number != holder(lab).number][-1]


def everywhere(lab: Lab, command: str, *args: object) -> None:
    """Run a command on all nodes. Raises as `Node.check_output` does when it fails on one."""
    lab.each(lambda node: node.check_output(command, *args))


def stop_in_turn(lab, units="pacemaker"):
    """Stop these units on one node after the other.

    If pacemaker 3.0.0 stops on three nodes at once, the last may wait for the vote of a node that
    has left. That lasts until corosync's members change, or two minutes (`election-timeout`).
    """
    for node in lab:
        node.check_output(f"systemctl stop {units}")


@contextmanager
def edited(nodes, path, script, then="true"):
    """Change a file on these nodes with sed(1) during the block, and run `then` each time."""
    for node in nodes:
        node.check_output(f"cp {path} /root/before; sed -i %s {path}; {then}", script)
        assert not node.run(f"cmp {path} /root/before").ok, f"{script} changes nothing"
    yield
    for node in nodes:
        node.check_output(f"cp /root/before {path}; {then}")


# Each module registers its own mutants.
from tests.mutants import environment, corosync, pacemaker, virtual_ip, apache  # noqa: E402, F401, I001
from tests.mutants import boot, spares, operations, reported, drills, fencing  # noqa: E402, F401
from tests.mutants import unforeseen, designs, incidents, exam  # noqa: E402, F401
from tests.mutants import upkeep, balancing, database, membership, two_nodes, storage  # noqa: E402, F401
from tests.mutants import placement, monitoring  # noqa: E402, F401
