"""Runs a command with the restrictions of a hardened systemd unit. It needs root.

    hardened.py [OPTION]... USER GROUP VISIBLE WRITABLE COMMAND...

It imitates ProtectSystem=strict with ReadWritePaths=WRITABLE, PrivateTmp with
BindReadOnlyPaths=VISIBLE, ProtectProc=invisible, ProcSubset=pid, NoNewPrivileges,
UMask=0077, RestrictAddressFamilies=AF_UNIX, and SystemCallFilter=@system-service
without @privileged and @resources. Any other system call kills the process.
"""

import argparse
import ctypes
import os
import socket
import stat
import struct
import subprocess

CLONE_NEWNS, CLONE_NEWUSER = 0x20000, 0x10000000
MS_BIND, MS_REC, MS_PRIVATE = 0x1000, 0x4000, 0x40000
AT_FDCWD, AT_RECURSIVE, SYS_MOUNT_SETATTR, READ_ONLY = -100, 0x8000, 442, 1
PR_SET_PDEATHSIG, PR_SET_DUMPABLE, SIGKILL = 1, 4, 9
KILL_PROCESS, ALLOW, EQUALS = 0x80000000, 0x7FFF0000, 4

libc = ctypes.CDLL(None, use_errno=True)


def check(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def permitted_calls():
    """Systemd 254 and later permit seccomp by default. Here it needs --allow."""
    groups, command = {}, ["systemd-analyze", "syscall-filter"]
    listed = subprocess.check_output(command, text=True, stderr=subprocess.DEVNULL)
    for line in listed.splitlines():
        if line.startswith("@"):
            members = groups[line] = []
        elif line.strip() and not line.strip().startswith("#"):
            members.append(line.strip())

    def expand(name):
        return set().union(*map(expand, groups[name])) if name in groups else {name}

    return expand("@system-service") - expand("@privileged") - expand("@resources") - {"seccomp"}


def prepare_filter(calls):
    """Returns a function that installs the filter, and sets no_new_privs."""
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(library.seccomp_init(ctypes.c_uint32(KILL_PROCESS)))
    unix_only = struct.pack("IIQQ", 0, EQUALS, socket.AF_UNIX, 0)
    for name in calls:
        number = library.seccomp_syscall_resolve_name(name.encode())
        if number >= 0:
            conditions = int(name == "socket")
            allow = ctypes.c_uint32(ALLOW)
            check(library.seccomp_rule_add_array(rules, allow, number, conditions, unix_only))
    return lambda: check(library.seccomp_load(rules))


def mount(source, target, kind="", flags=0, data=""):
    check(libc.mount(source.encode(), target.encode(), kind.encode(), flags, data.encode()))


def set_read_only(path, read_only):
    change = (READ_ONLY, 0) if read_only else (0, READ_ONLY)
    attributes = struct.pack("QQQQ", *change, 0, 0)
    size = ctypes.c_size_t(len(attributes))
    check(libc.syscall(SYS_MOUNT_SETATTR, AT_FDCWD, path.encode(), AT_RECURSIVE, attributes, size))


def restrict_files(visible, writable, protect_proc):
    check(libc.unshare(CLONE_NEWNS))
    mount("", "/", flags=MS_REC | MS_PRIVATE)
    set_read_only("/", True)
    kept = os.open(visible, os.O_PATH)
    mount("proc", "/proc", "proc", data=f"hidepid={protect_proc},subset=pid")
    mount("tmpfs", "/tmp", "tmpfs")
    os.makedirs(visible, exist_ok=True)
    mount(f"/proc/self/fd/{kept}", visible, flags=MS_BIND)
    mount(writable, writable, flags=MS_BIND)
    set_read_only(writable, False)


def enter_user_namespace(user, group):
    check(libc.prctl(PR_SET_DUMPABLE, 1, 0, 0, 0))
    check(libc.unshare(CLONE_NEWUSER))
    maps = {"setgroups": "deny", "uid_map": f"{user} {user} 1", "gid_map": f"{group} {group} 1"}
    for name, text in maps.items():
        with open(f"/proc/self/{name}", "w", encoding="ascii") as file:
            file.write(text)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--allow", action="append", default=[])
    parser.add_argument("--private-users", action="store_true")
    parser.add_argument("--protect-proc", default="invisible")
    for name, kind in ("user", int), ("group", int), ("visible", str), ("writable", str):
        parser.add_argument(name, type=kind)
    parser.add_argument("command", nargs=argparse.REMAINDER)
    unit = parser.parse_args()
    install_filter = prepare_filter(permitted_calls() | set(unit.allow))
    restrict_files(unit.visible, unit.writable, unit.protect_proc)
    if stat.S_ISFIFO(os.fstat(2).st_mode):
        os.fchown(2, unit.user, unit.group)  # The supervisor of marmot run reopens it.
    os.chdir("/")
    os.umask(0o077)
    os.setgroups([])
    os.setgid(unit.group)
    os.setuid(unit.user)
    if unit.private_users:
        enter_user_namespace(unit.user, unit.group)
    check(libc.prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0))
    install_filter()
    os.execvp(unit.command[0], unit.command)


if __name__ == "__main__":
    main()
