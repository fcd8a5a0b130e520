"""Prints what the calling user can do to Marmot's files beyond what SECURITY.md allows.

The standard input has the paths, separated by zero bytes. Root lists them, so a directory
that only hides its names protects nothing. The arguments are texts that must stay private."""

import os
import pathlib
import socket
import stat
import sys


def accepts(path):
    for kind in socket.SOCK_STREAM, socket.SOCK_SEQPACKET, socket.SOCK_DGRAM:
        with socket.socket(socket.AF_UNIX, kind) as connection:
            if connection.connect_ex(path) == 0:
                return True
    return False


def finding(path):
    mode = os.lstat(path).st_mode
    if stat.S_ISSOCK(mode):
        return accepts(path) and "connect"
    if not stat.S_ISLNK(mode) and os.access(path, os.W_OK):
        return "write"
    if not stat.S_ISREG(mode):
        return None
    content = pathlib.Path(path).read_bytes()
    is_pointer = content.startswith(b"marmot-socket ")  # It only names a socket.
    is_data = content != b"" and not is_pointer and path.startswith(("/var/", "/srv/"))
    is_private = is_data or any(text.encode() in content for text in sys.argv[1:])
    return (is_private or path.endswith("setup.lock")) and "read"


for name in sys.stdin.read().split("\0")[:-1]:
    try:
        if what := finding(name):
            print(what, name)
    except (PermissionError, FileNotFoundError):
        pass
