"""Reset the limits, signals and locale that a lab host would inherit from its caller.

Shells, sudo, CI and container engines all hand down other limits, signals and locales. Open
descriptors need nothing here: `subprocess` closes them when it starts the lab host.
"""

import os
import resource
import signal
from typing import NamedTuple

from halab.core.errors import MachineLacks

MIB, GIB = 2**20, 2**30
UNLIMITED = 2**63 - 1


class Limit(NamedTuple):
    """A resource limit of a lab. `name` is that of prlimit(1) and of `docker run --ulimit`.

    The caller's hard limit must be `least` or more. `soft` and `hard` are the values that we set.
    """

    name: str
    least: int = 0
    soft: int = UNLIMITED
    hard: int = UNLIMITED


#: The limits that matter to a lab (getrlimit(2)). None of them exceeds the caller's hard limit.
LIMITS = {
    # libvirt_lxc closes every descriptor up to the soft limit, and Docker may allow a billion.
    # The hard limit is systemd's default (systemd.exec(5)).
    resource.RLIMIT_NOFILE: Limit("nofile", least=1024, soft=8192, hard=524288),
    resource.RLIMIT_NPROC: Limit("nproc", least=1024),
    resource.RLIMIT_SIGPENDING: Limit("sigpending", least=1024),
    resource.RLIMIT_FSIZE: Limit("fsize", least=3 * GIB),  # a node's disk is one file
    resource.RLIMIT_AS: Limit("as", least=4 * GIB),
    resource.RLIMIT_DATA: Limit("data", least=2 * GIB),
    resource.RLIMIT_CPU: Limit("cpu", least=3600),
    # The soft limit is also the size of each thread's stack (pthread_create(3)).
    resource.RLIMIT_STACK: Limit("stack", least=8 * MIB, soft=8 * MIB),
    resource.RLIMIT_CORE: Limit("core", soft=0),
    # If it may, corosync locks all of its memory, and takes priority over the machine's programs.
    resource.RLIMIT_MEMLOCK: Limit("memlock", hard=8 * MIB),
    resource.RLIMIT_RTPRIO: Limit("rtprio", hard=0),
    resource.RLIMIT_NICE: Limit("nice", hard=0),
}


def require_limits() -> None:
    """Raise MachineLacks if a hard limit of this process is too low for a lab host."""
    low = [
        f"{limit.name} is {_get_hard_limit(kind)}, but must be at least {limit.least}"
        for kind, limit in LIMITS.items()
        if _get_hard_limit(kind) < limit.least
    ]
    if low:
        raise MachineLacks(
            f"a hard resource limit is too low for a lab: {'; '.join(low)}",
            fix="raise it where it is set, such as in /etc/security/limits.conf, in a systemd "
            "unit, or with `docker run --ulimit`; `prlimit` lists the limits",
        )


def set_limits() -> None:
    """Give this process the limits of a lab, as far as its hard limits allow."""
    for kind, limit in LIMITS.items():
        hard = min(limit.hard, _get_hard_limit(kind))
        soft, hard = (
            resource.RLIM_INFINITY if value == UNLIMITED else value
            for value in (min(limit.soft, hard), hard)
        )
        resource.setrlimit(kind, (soft, hard))


def reset() -> None:
    """Give this process, and so the lab host's daemons and nodes, the same start everywhere."""
    set_limits()
    os.umask(0o022)
    # Python itself ignores these two, and `subprocess` restores them in each child.
    for number in signal.valid_signals() - {signal.SIGPIPE, signal.SIGXFSZ}:
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    for name in list(os.environ):
        if name in ("LANG", "LANGUAGE", "TZ") or name.startswith("LC_"):
            del os.environ[name]
    os.environ["LANG"] = "C.UTF-8"


def _get_hard_limit(kind: int) -> int:
    _, hard = resource.getrlimit(kind)
    return UNLIMITED if hard == resource.RLIM_INFINITY else hard
