"""Test a student's monitoring plugin, for the daily work in chapters 10, 12 and 13.

These checks give no points, and cost none. Each looks only at the traces of its own exercise,
because the chapter's other checks judge the cluster.
"""

import pytest

from halab.grading.expect import Finding, require
from halab.lab.node import Node

#: Runs a program whose crm_mon reads a copy of the CIB without some parts. Takes their XPath, and
#: the program.
ON_A_COPY = """CIB=$(mktemp); trap 'rm -f $CIB*' EXIT; cibadmin --query > $CIB; export CIB_file=$CIB
cibadmin --delete-all --force --xpath %s > /dev/null; timeout 20 %s"""
#: Runs a program on a copy of the CIB that says that the cluster has no quorum.
WITHOUT_QUORUM = """CIB=$(mktemp); trap 'rm -f $CIB*' EXIT
cibadmin --query | sed 's/have-quorum="[^"]*"/have-quorum="0"/' > $CIB
CIB_file=$CIB timeout 20 %s"""
#: Runs a program on a whole copy of the CIB, in a network namespace in which no daemon answers.
WITHOUT_DAEMONS = """CIB=$(mktemp); trap 'rm -f $CIB*' EXIT; cibadmin --query > $CIB
CIB_file=$CIB unshare --net timeout 20 %s"""
PLUGINS = "Monitoring Plugins Development Guidelines, Plugin Return Codes; crm_mon(8)"
#: The exit statuses of a monitoring plugin.
OK, WARNING, CRITICAL = 0, 1, 2
#: The exit status with which timeout(1) reports that it has ended the program.
TIMED_OUT = 124


def feedback(hint: str, more: str, read: str) -> pytest.MarkDecorator:
    """Return the marker of a check that only warns, and has no points."""
    return pytest.mark.check(points=0, level="warning", hint=hint, more=more, read=read)


def require_status(node: Node, program: str, want: int, case: str, without: str = "") -> None:
    """Raise Mismatch unless a program prints a line, and exits with the status `want`.

    `case` describes the situation for the verdict. `without` is the XPath of the parts that the
    program's copy of the CIB lacks.
    """
    result = (
        node.run(ON_A_COPY, without, program) if without else node.run("timeout 20 %s", program)
    )
    require_answer(program, (result.status, result.stdout), want, case)


def require_quorum_alarm(node: Node, program: str) -> None:
    """Raise Mismatch unless a program raises the alarm when the CIB shows no quorum."""
    if node.run("grep -Eq '^[^#]*(corosync-quorumtool|crm_node +(-q|--quorum))' %s", program).ok:
        return  # it may ask the running cluster, which has quorum
    result = node.run(WITHOUT_QUORUM, program)
    require_answer(program, (result.status, result.stdout), CRITICAL, "without quorum")


def require_corosync_alarm(node: Node, program: str) -> None:
    """Raise Mismatch unless a program raises the alarm when corosync does not answer."""
    result = node.run(WITHOUT_DAEMONS, program)
    require_answer(
        program, (result.status, result.stdout), CRITICAL, "when corosync does not answer"
    )


def require_answer(program: str, answer: tuple[int, str], want: int, case: str) -> None:
    """Raise Mismatch unless `answer`, an exit status and the output, has `want` and a line."""
    status, text = answer
    line = text.strip().partition("\n")[0][:80]
    require(
        status == want and line,
        expected=f"a line of text and the exit status {want} {case}",
        observed=f"the exit status {status}, and {repr(line) if line else 'no text'}",
        command=f"{program}; echo $?",
        says=lambda: _explain_wrong_answer(program, status, want, case),
    )


def _explain_wrong_answer(program: str, status: int, want: int, case: str) -> Finding:
    subject = f"{case[:1].upper()}{case[1:]}, {program}"
    if status == want:
        return Finding(
            f"{subject} exits with the right status, but prints no text.",
            "print one line to the standard output before each `exit`",
        )
    if status == TIMED_OUT:
        return Finding(f"{subject} does not end in time.")
    sentence = f"{subject} exits with {status} instead of {want}."
    if want != CRITICAL or status not in (OK, WARNING):
        return Finding(sentence)
    return Finding(sentence, f"test for this case before the milder ones, and exit with {want}")


def _explain_missing_program(node: Node, program: str) -> Finding:
    if node.run("test -e %s", program).ok:
        sentence = f"On {node.name}, {program} is not executable."
        return Finding(sentence, "change its mode with `chmod`")
    hint = "this exercise is optional; to do it, write the program under exactly that name"
    return Finding(f"{node.name} has no program {program}.", hint)


def require_program(node: Node, program: str) -> None:
    """Raise Mismatch unless the program exists, and raises the alarm without a readable CIB."""
    require(
        node.run("test -x %s", program).ok,
        expected=f"the program {program} on {node.name}",
        observed="it is missing, or not executable",
        command=f"ls -l {program}",
        says=lambda: _explain_missing_program(node, program),
    )
    result = node.run("CIB_file=/nonexistent timeout 20 %s", program)
    require_answer(
        program, (result.status, result.stdout), CRITICAL, "when crm_mon cannot read the CIB"
    )
