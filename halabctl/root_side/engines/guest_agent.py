"""The QEMU guest agent: run a program in a virtual machine from outside of it, without its network.

Source: QEMU's documentation, "QEMU Guest Agent Protocol Reference" (guest-exec, guest-exec-status).
When the agent does not answer, nothing is known about its machine.
"""

import json
import math
from typing import Any

import libvirt
import libvirt_qemu
from pydantic import Base64Bytes, BaseModel, Field, ValidationError

from halab.core.command import Result
from halab.core.errors import DeadlinePassed
from halab.core.timeouts import eventually, seconds


class _Status(BaseModel):
    """The answer to guest-exec-status once the program has ended."""

    exitcode: int | None = None  # missing: a signal ended it
    out: Base64Bytes = Field(b"", alias="out-data")
    err: Base64Bytes = Field(b"", alias="err-data")


def run(domain: libvirt.virDomain, *argv: str, timeout: float) -> Result | None:
    """Run a program in the machine, for `timeout` seconds (times HALAB_TIMEOUT_SCALE) at most.

    None: the agent did not answer, the program did not end in time, or a signal ended it.
    """
    capture = {"capture-output": True}
    try:
        started = _ask(domain, timeout, "guest-exec", path=argv[0], arg=list(argv[1:]), **capture)
        pid = started["pid"]
        status = eventually(
            lambda: _ask(domain, timeout, "guest-exec-status", pid=pid),
            lambda answer: answer["exited"],
            within=timeout,
            every=0.02,
        )
    except libvirt.libvirtError, DeadlinePassed, ValueError, KeyError, TypeError, RecursionError:
        return None
    return parse(domain.name(), argv, status)


def parse(name: str, argv: tuple[str, ...], status: object) -> Result | None:
    """Return a program's result from the agent's answer to guest-exec-status.

    None: a signal ended the program, or this is no such answer.
    """
    try:
        parsed = _Status.model_validate(status)
    except ValidationError:
        return None
    if parsed.exitcode is None:
        return None
    out, err = parsed.out.decode(errors="replace"), parsed.err.decode(errors="replace")
    return Result(f"{name} agent", " ".join(argv), parsed.exitcode, out, err)


def _ask(domain: libvirt.virDomain, timeout: float, command: str, **arguments: object) -> Any:
    text = json.dumps({"execute": command, "arguments": arguments})
    answer = libvirt_qemu.qemuAgentCommand(domain, text, math.ceil(seconds(timeout)), 0)
    return json.loads(answer)["return"]
