"""Starts a program under deploy/seccomp.json. libseccomp makes the filter, as it does for container runtimes.

python3 seccomp.py uring|no-uring [--root DIRECTORY] PROGRAM [ARGUMENT ...]
"""

import ctypes
import json
import os
import sys
from collections.abc import Callable

from sandbox import SOURCE

ALLOW = 0x7FFF0000
ERRNO = 0x00050000
OPERATORS = {"SCMP_CMP_EQ": 4, "SCMP_CMP_MASKED_EQ": 7}


class Comparison(ctypes.Structure):
    """libseccomp's `struct scmp_arg_cmp`."""

    _fields_ = (("index", ctypes.c_uint), ("op", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64))


def make(with_uring: bool) -> Callable[[], int]:
    """Returns a function that loads the filter. Without io_uring, it is a stricter one than the default of containers."""
    profile = json.loads((SOURCE / "deploy/seccomp.json").read_text())
    assert profile["defaultAction"] == "SCMP_ACT_ERRNO"
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(ERRNO | profile["defaultErrnoRet"]))
    for rule in profile["syscalls"]:
        assert rule["action"] == "SCMP_ACT_ALLOW"
        found = [
            Comparison(one["index"], OPERATORS[one["op"]], one["value"], one.get("valueTwo", 0))
            for one in rule.get("args", [])
        ]
        comparisons = (Comparison * len(found))(*found)
        for name in rule["names"]:
            number = library.seccomp_syscall_resolve_name(name.encode())
            # Runtimes skip a call that their libseccomp does not know, too.
            if number != -1 and (with_uring or not name.startswith("io_uring")):
                assert library.seccomp_rule_add_array(context, ALLOW, number, len(found), comparisons) == 0, name
    return lambda: int(library.seccomp_load(context))


if __name__ == "__main__":
    load, command = make(sys.argv[1] == "uring"), sys.argv[2:]
    if command[0] == "--root":
        os.chroot(command[1])
        os.chdir("/")
        command = command[2:]
    assert load() == 0
    os.execv(command[0], command)
