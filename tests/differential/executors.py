"""Builds executor.c, and runs it with each integration method."""

import os
import pathlib
import socket
import subprocess

import marmot
from calls import Result

# Each integration method needs SQLite to be linked in a certain way.
METHODS = {
    "preload": "shared",
    "vfs": "shared",
    "plain-paths": "builtin",
    "compiled-in": "builtin",
    "system-calls": "builtin",  # Its SQLite does not get the VFS.
    "run": "static",
}
# These methods load the extension, and the executor gets these further arguments.
EXTENSION_METHODS = {"vfs": [], "plain-paths": ["sqlite3_marmot_default_init"]}
PRELOADED_METHODS = "preload", "compiled-in", "system-calls"
LINK_FLAGS = {
    "shared": ["-lsqlite3"],
    "builtin": ["-l:libsqlite3.a", "-lm", "-lz", "-ldl"],
    "static": ["-static", "-lsqlite3", "-lm", "-lz", "-ldl"],
}
# This stands for a method. It is plain SQLite with item 5 of permitted.py.
RETURNING_FIRST = "returning-first"
# This directory has libraries that were built with AddressSanitizer, and `marmot`.
SANITIZED = os.environ.get("MARMOT_SANITIZED")


class ExecutionError(Exception):
    """A program or a node did not answer."""


def build(directory):
    def gcc(*arguments):
        done = marmot.run(["gcc", *arguments], timeout=300)
        if done.returncode != 0:
            raise ExecutionError(f"cannot build the executor:\n{done.stdout}")

    sources, compiled = pathlib.Path(__file__).parent.glob("executor*.c"), directory / "o.o"
    gcc("-O0", "-g", "-D_GNU_SOURCE", "-DXXH_INLINE_ALL", "-r", "-o", compiled, *sources)
    for name, flags in LINK_FLAGS.items():
        gcc("-o", directory / name, compiled, *flags)


def launch(program, method):
    """Returns the command and the environment for an integration method."""
    libraries = pathlib.Path(SANITIZED).resolve() if SANITIZED else marmot.BUILD
    runner = libraries / "marmot" if SANITIZED else marmot.MARMOT
    command = [runner, "run", "--", program] if method == "run" else [program]
    if method in EXTENSION_METHODS:
        command += [libraries / marmot.EXTENSION.name, *EXTENSION_METHODS[method]]
    preloads = [libraries / marmot.PRELOAD.name] * (method in PRELOADED_METHODS)
    env = marmot.environment(False, MARMOT_BEGIN=os.environ.get("MARMOT_BEGIN"))
    if method == "system-calls":
        env["MARMOT_FIND_SQLITE"] = "off"
    if method == RETURNING_FIRST:
        env["RETURNING_FIRST"] = "1"
    elif SANITIZED and method:
        preloads.append(libraries / "libasan.so")
        env["UBSAN_OPTIONS"] = log = f"log_path={libraries}/report"
        # The executor leaks the connections that it discards. Marmot's library comes
        # first, because it identifies SQLite by the return address of a call.
        env["ASAN_OPTIONS"] = f"{log}:detect_leaks=0:verify_asan_link_order=0"
    if preloads:
        env["LD_PRELOAD"] = ":".join(map(str, preloads))
    return command, env


class Executor:
    """One process of executor.c. Without a method, the process uses plain SQLite."""

    def __init__(self, program, directory, method=None):
        command, env = launch(program, method)
        env["SQLITE_TMPDIR"] = str(directory)  # A container may have only one volume.
        self.socket, theirs = socket.socketpair()
        self.socket.settimeout(2 * marmot.DEADLINE)
        self.answers = self.socket.makefile(errors="replace", newline="\n")
        with theirs:
            self.process = marmot.spawn_cheaply(
                command,
                cwd=directory,
                stdin=theirs,
                stdout=theirs,
                stderr=theirs,
                env=env,
            )

    def execute(self, prefix, timed_calls):
        """Sends all (call, busy timeout in ms) pairs at once, and yields the results."""
        lines = [
            "\t".join(
                map(str, (ms, call.connection.number, call.operation, *call.arguments))
            )
            for call, ms in timed_calls
        ]
        try:
            self.socket.sendall("\n".join([*lines, ""]).replace("$", prefix).encode())
            for _ in lines:
                yield self.receive()
        except TimeoutError:
            raise ExecutionError("the program hangs") from None
        except ConnectionError:
            status = self.process.wait(marmot.DEADLINE)
            raise ExecutionError(f"the program exited with {status}") from None

    def receive(self):
        answer = self.answers.readline()
        if not answer:
            raise ConnectionError
        if answer.count("\t") != len(Result._fields) - 1:
            raise ExecutionError(f"the program printed {answer[-200:]!r}")
        rows, code, message, state, log = answer.split("\t")
        return Result(rows, int(code), message, state, tuple(log.split("\x1f")[:-1]))

    def close(self):
        self.answers.close()
        self.socket.close()
        try:
            self.process.wait(2)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
