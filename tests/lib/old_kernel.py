"""Runs a command under a seccomp filter that imitates Linux 4.18.

    old_kernel.py [--container] [--no-signals] [--error NAME] COMMAND...

seccomp() rejects SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, and every system call of
Linux 5.1 or later fails with ENOSYS, or with the given error. --container also
forbids unshare(), as Docker does. --no-signals denies kill(), as AppArmor does where
it also denies ptrace.
"""

import argparse
import ctypes
import errno
import os
import platform
import struct

SECCOMP, UNSHARE, KILL = {"x86_64": (317, 272, 62), "aarch64": (277, 97, 129)}[platform.machine()]
FIRST_NEWER_CALL, WAIT_KILLABLE_RECV = 424, 1 << 5
LOAD, IF_EQUAL, IF_AT_LEAST, IF_BIT, RETURN = 0x20, 0x15, 0x35, 0x45, 0x06
NUMBER, SECOND_ARGUMENT = 0, 24
FAIL, ALLOW = 0x50000, 0x7FFF0000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2


def install(error, container, no_signals):
    rules = [
        (LOAD, 0, 0, NUMBER),
        (IF_AT_LEAST, 0, 1, FIRST_NEWER_CALL),
        (RETURN, 0, 0, FAIL | error),
        (IF_EQUAL, 0, 1, UNSHARE),
        (RETURN, 0, 0, FAIL | errno.EPERM if container else ALLOW),
        (IF_EQUAL, 0, 1, KILL),
        (RETURN, 0, 0, FAIL | errno.EACCES if no_signals else ALLOW),
        (IF_EQUAL, 0, 3, SECCOMP),
        (LOAD, 0, 0, SECOND_ARGUMENT),
        (IF_BIT, 0, 1, WAIT_KILLABLE_RECV),
        (RETURN, 0, 0, FAIL | errno.EINVAL),
        (RETURN, 0, 0, ALLOW),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *r) for r in rules))
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or prctl(PR_SET_SECCOMP, MODE_FILTER, program, 0, 0):
        raise OSError(ctypes.get_errno(), "cannot install the filter")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--container", action="store_true")
    parser.add_argument("--no-signals", action="store_true")
    parser.add_argument("--error", default="ENOSYS")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    install(getattr(errno, options.error), options.container, options.no_signals)
    os.execvp(options.command[0], options.command)


if __name__ == "__main__":
    main()
