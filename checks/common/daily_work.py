"""For the checks of the daily work in chapters 10, 12 and 13. They give no points, and cost none.

Each looks only at the traces of its own exercise. The chapter's other checks judge the cluster.
"""

import pytest

from halab.grading.expect import Finding, require
from halab.lab.node import Node

#: Takes an XPath and a program. The program's crm_mon reads a copy of the CIB without these parts.
ON_A_COPY = """CIB=$(mktemp); trap 'rm -f $CIB*' EXIT; cibadmin --query > $CIB; export CIB_file=$CIB
cibadmin --delete-all --force --xpath %s > /dev/null; timeout 20 %s"""
#: The same for a copy that says that the cluster has no quorum. Takes the program.
WITHOUT_QUORUM = """CIB=$(mktemp); trap 'rm -f $CIB*' EXIT
cibadmin --query | sed 's/have-quorum="[^"]*"/have-quorum="0"/' > $CIB
CIB_file=$CIB timeout 20 %s"""
#: The same for a whole copy, in a network namespace in which no daemon answers. Takes the program.
WITHOUT_DAEMONS = """CIB=$(mktemp); trap 'rm -f $CIB*' EXIT; cibadmin --query > $CIB
CIB_file=$CIB unshare --net timeout 20 %s"""
PLUGINS = "Monitoring Plugins Development Guidelines, Plugin Return Codes; crm_mon(8)"
#: The exit statuses of a monitoring plugin.
OK, WARNING, CRITICAL = 0, 1, 2
#: The exit status with which timeout(1) reports that it has ended the program.
TIMED_OUT = 124


def feedback(hint: str, more: str, read: str) -> pytest.MarkDecorator:
    """The marker of such a check."""
    return pytest.mark.check(points=0, level="warning", hint=hint, more=more, read=read)


def require_status(node: Node, program: str, want: int, case: str, without: str = "") -> None:
    """Run a program for a monitoring system. `without`: the XPath of what its CIB lacks."""
    done = node.run(ON_A_COPY, without, program) if without else node.run("timeout 20 %s", program)
    require_answer(program, (done.status, done.stdout), want, case)


def require_quorum_alarm(node: Node, program: str) -> None:
    """Raise Mismatch unless a program raises the alarm when the CIB shows no quorum."""
    if node.run("grep -Eq '^[^#]*(corosync-quorumtool|crm_node +(-q|--quorum))' %s", program).ok:
        return  # it may ask the running cluster, which has quorum
    done = node.run(WITHOUT_QUORUM, program)
    require_answer(program, (done.status, done.stdout), CRITICAL, "without quorum")


def require_corosync_alarm(node: Node, program: str) -> None:
    """Raise Mismatch unless a program raises the alarm when corosync does not answer."""
    done = node.run(WITHOUT_DAEMONS, program)
    require_answer(program, (done.status, done.stdout), CRITICAL, "when corosync does not answer")


def require_answer(program: str, answer: tuple[int, str], want: int, case: str) -> None:
    """Raise Mismatch unless a program has printed a line, and ended with this status."""
    status, text = answer
    line = text.strip().partition("\n")[0][:80]
    require(
        status == want and line,
        expected=f"a line of text and the exit status {want} {case}",
        observed=f"the exit status {status}, and {repr(line) if line else 'no text'}",
        command=f"{program}; echo $?",
        says=lambda: _wrong_answer(program, status, want, case),
    )


def _wrong_answer(program: str, status: int, want: int, case: str) -> Finding:
    start = f"{case[:1].upper()}{case[1:]}, {program}"
    if status == want:
        return Finding(
            f"{start} exits with the right status, but prints no text.",
            "print one line to the standard output before each `exit`",
        )
    if status == TIMED_OUT:
        return Finding(f"{start} does not end in time.")
    sentence = f"{start} exits with {status} instead of {want}."
    if want != CRITICAL or status not in (OK, WARNING):
        return Finding(sentence)
    return Finding(sentence, f"test for this case before the milder ones, and exit with {want}")


def _no_program(node: Node, program: str) -> Finding:
    if node.run("test -e %s", program).ok:
        sentence = f"On {node.name}, {program} is not executable."
        return Finding(sentence, "change its mode with `chmod`")
    hint = "this exercise is optional; to do it, write the program under exactly that name"
    return Finding(f"{node.name} has no program {program}.", hint)


def require_program(node: Node, program: str) -> None:
    """Raise Mismatch unless the program is there, and raises the alarm without a status."""
    require(
        node.run("test -x %s", program).ok,
        expected=f"the program {program} on {node.name}",
        observed="it is missing, or not executable",
        command=f"ls -l {program}",
        says=lambda: _no_program(node, program),
    )
    done = node.run("CIB_file=/nonexistent timeout 20 %s", program)
    require_answer(
        program, (done.status, done.stdout), CRITICAL, "when crm_mon cannot read the CIB"
    )
