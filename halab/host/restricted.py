"""`python restricted.py PROGRAM…` runs a program with the restrictions of the student's side.

What a notebook writes to `work/` belongs to the lab's owner. With the setuid bit or a file
capability, such a file would give the owner's rights to whoever runs it. So a seccomp filter
refuses both, as systemd's `RestrictSUIDSGID=` does (systemd.exec(5)). The program also gets an
empty keyring. This file imports nothing of halab, so that it starts quickly. Needs root.
"""

import ctypes
import errno
import os
import signal
import stat
import sys

#: The calls that set a file's mode -> the index of that argument. mkdir(2) ignores both bits.
MODE = {"chmod": 1, "fchmod": 1, "fchmodat": 2, "fchmodat2": 2, "creat": 1, "open": 2, "openat": 3}
MODE |= {"mknod": 1, "mknodat": 2}
#: The calls that are always refused -> their error. A filter cannot read the arguments of these
#: three. ENOSYS says that the kernel lacks a call, so programs fall back to an older one.
REFUSED = dict.fromkeys(("openat2", "io_uring_setup", "setxattrat"), errno.ENOSYS)
#: A file capability is an extended attribute (capabilities(7)).
REFUSED |= dict.fromkeys(("setxattr", "lsetxattr", "fsetxattr"), errno.ENOTSUP)
#: Debian 12's libseccomp does not know these names. They have one number on all architectures.
NUMBERS = {"fchmodat2": 452, "setxattrat": 463}
_ALLOW, _ERRNO, _MASKED_EQ, _NO_NEW_PRIVS = 0x7FFF0000, 0x50000, 7, 3  # seccomp.h
_KEYCTL = 250 if os.uname().machine == "x86_64" else 219  # asm/unistd.h
_JOIN_SESSION_KEYRING = 1  # linux/keyctl.h


class _Comparison(ctypes.Structure):
    """`struct scmp_arg_cmp` (seccomp_rule_add(3))."""

    _fields_ = (
        ("argument", ctypes.c_uint),
        ("operator", ctypes.c_uint),
        ("mask", ctypes.c_uint64),
        ("value", ctypes.c_uint64),
    )


def forbid_privileged_files() -> None:
    """Load the filter, which all later programs of this process inherit. Raises OSError."""
    seccomp = ctypes.CDLL("libseccomp.so.2")  # apt needs it, so every Debian has it
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(_ALLOW))

    def refuse(call: str, error: int, *when: _Comparison) -> None:
        number = NUMBERS.get(call) or seccomp.seccomp_syscall_resolve_name(call.encode())
        _check(seccomp.seccomp_rule_add(rules, _ERRNO | error, number, len(when), *when))

    for call, argument_index in MODE.items():
        for bit in (stat.S_ISUID, stat.S_ISGID):
            refuse(call, errno.EPERM, _Comparison(argument_index, _MASKED_EQ, bit, bit))
    for call, error in REFUSED.items():
        refuse(call, error)
    _check(seccomp.seccomp_attr_set(rules, _NO_NEW_PRIVS, 0))
    _check(seccomp.seccomp_load(rules))


def _check(result: int) -> None:
    if result < 0:
        raise OSError(-result, f"cannot load a seccomp filter: {os.strerror(-result)}")


def leave_keyring() -> None:
    """Give this process a new, empty session keyring, if the kernel has keyrings.

    Programs inherit the keyring, and could read the keys of whoever started them
    (session-keyring(7)).
    """
    ctypes.CDLL(None).syscall(_KEYCTL, _JOIN_SESSION_KEYRING, None)


if __name__ == "__main__":
    leave_keyring()
    forbid_privileged_files()
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    os.execvp(sys.argv[1], sys.argv[1:])
