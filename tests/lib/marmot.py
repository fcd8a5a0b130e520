"""Real marmot nodes and real SQLite programs, for the end-to-end tests.

A Cluster owns its nodes, their folders and logs; a Session is a Python process
with one SQLite connection, under LD_PRELOAD or without. Everything started
here is killed by its own process id at the end, and dies with the runner. All
waits have a deadline. Closing a Cluster fails if one of its nodes exited without
an explanation or logged a bug (node_process.py).
"""

import contextlib
import ctypes
import marshal
import os
import pathlib
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time

from node_process import NodeProcess, problems, require_none
from ports import free_port

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("MARMOT_BUILD", ROOT / "build")).resolve()
# Another node program, say one with sanitizers, beside the usual libraries.
MARMOT = pathlib.Path(os.environ.get("MARMOT_NODE", BUILD / "marmot")).resolve()
PRELOAD = BUILD / "libmarmot-preload.so"
EXTENSION = BUILD / "libmarmot"  # SQLite adds the suffix
# scripts/build-release and scripts/get/python-modules provide these directories.
RELEASE = pathlib.Path(os.environ.get("MARMOT_BEFORE", ROOT / "build/release-1.3.0")).resolve()
MODULES = ROOT / "build" / "python"
CHILD = ROOT / "tests" / "lib" / "child.py"
PYTHON = "/usr/bin/python3" if os.path.exists("/usr/bin/python3") else sys.executable

# Words before the command of each session: with "marmot run -- env -u LD_PRELOAD"
# SQLite is reached by its system calls alone.
VIA = os.environ.get("MARMOT_VIA", "").split()


def alone(library, folder):
    """A copy of the preloaded library without the VFS beside it: it serves the
    system's SQLite as one that a program has compiled in."""
    copy = pathlib.Path(folder) / pathlib.Path(library).name
    return copy if copy.exists() else shutil.copy(library, copy)


DEADLINE = 30  # seconds, for whatever should take a moment
live = []  # clusters to report on when a test fails


# Folders with another libsqlite3.so.0 than the system's, for nodes and for what
# they serve; None: the system's. The runner itself keeps to that.
sqlite = {"nodes": os.environ.get("MARMOT_NODE_SQLITE"),
          "applications": os.environ.get("MARMOT_SQLITE")}


def environment(preload, used_by="applications", **extra):
    """The environment of a child; extra variables may be None to remove."""
    env = {k: v for k, v in os.environ.items() if not k.startswith("MARMOT_")}
    env.pop("LD_PRELOAD", None)
    env["MARMOT_ABORT_ON_BUG"] = "1"
    if preload:
        env["LD_PRELOAD"] = str(PRELOAD)
    if used_by == "nodes" and "MARMOT_PAUSE_MS" in os.environ:
        env["LD_PRELOAD"] = str(BUILD / "libpauses.so")
        env["PAUSE_MS"] = os.environ["MARMOT_PAUSE_MS"]
    if sqlite[used_by]:
        env["LD_LIBRARY_PATH"] = os.path.abspath(sqlite[used_by])
    env.update({k: str(v) for k, v in extra.items() if v is not None})
    return env


_libc = ctypes.CDLL(None, use_errno=True)


def _die_with_parent():
    _libc.prctl(1, signal.SIGKILL)  # PR_SET_PDEATHSIG
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # the tests may run by nohup


def spawn(args, **kwargs):
    return subprocess.Popen([str(a) for a in args], preexec_fn=_die_with_parent,
                            **kwargs)


def spawn_cheaply(args, **kwargs):
    """The same without a fork of this process, for what is started thousands
    of times. It may return before the program has taken setpriv's place."""
    return subprocess.Popen(
        ["/usr/bin/setpriv", "--pdeathsig", "KILL", *map(str, args)], **kwargs)


def run(args, preload=False, timeout=60, env=None):
    """Run a program to its end; returns a CompletedProcess with text."""
    done = subprocess.run([str(a) for a in args], stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=timeout,
                          env=environment(preload, **(env or {})))
    require_none(problems(args[0], [], done.stdout))
    return done


def cli(path, *sql, preload=True, timeout_ms=None, timeout=60):
    """The sqlite3 program on a database, as a user would call it.

    It works with no library but the one that it was built with."""
    args = ["sqlite3", "-batch"]
    if timeout_ms is not None:
        args += ["-cmd", f".timeout {timeout_ms}"]
    return run([*args, path, *sql], preload, timeout,
               env={"LD_LIBRARY_PATH": ""})


def release(version):
    """Returns the directory with the programs of a release, and builds them if necessary."""
    subprocess.run([ROOT / "scripts/build-release", version], check=True, stdout=subprocess.DEVNULL)
    return ROOT / f"build/release-{version}"


def eventually(check, timeout=DEADLINE, every=0.05):
    """Poll until check() is true; returns its last value in any case. A
    check that reads much leaves the processors to those it waits for."""
    end = time.monotonic() + timeout
    while True:
        used = time.thread_time()
        value = check()
        if value or time.monotonic() > end:
            return value
        time.sleep(max(every, min(1, 4 * (time.thread_time() - used))))


def expensive(test):
    """Marks a test or a class that `make long` runs and scripts/test -all omits."""
    test.expensive = True
    return test


def fast_folder():
    """A place in memory, where there is enough of it; None: the usual one.
    What disks do to nodes has tests of its own.
    The node marks its files, which older kernels cannot do there."""
    folder = "/dev/shm"
    try:
        with open("/proc/meminfo") as memory:
            free = int(memory.read().split("MemAvailable:")[1].split()[0]) >> 20
        with tempfile.NamedTemporaryFile(dir=folder) as file:
            os.setxattr(file.name, "user.marmot", b"1")
        room = os.statvfs(folder)
    except OSError:
        return None
    enough = free >= 12 and room.f_bavail * room.f_frsize >= 8 << 30
    return folder if enough and "TMPDIR" not in os.environ else None


FAST_FOLDER = fast_folder()


def remove_faketime_files(process):
    """libfaketime leaves two files behind if its process is killed."""
    if not os.path.exists(f"/proc/{process.pid}"):
        for name in "faketime_shm", "sem.faketime_sem":
            with contextlib.suppress(OSError):
                os.unlink(f"/dev/shm/{name}_{process.pid}")


class SqlError(Exception):
    """What SQLite answered to a Session: its error name and message."""

    def __init__(self, name, message, seconds):
        super().__init__(f"{name}: {message} (after {seconds:.2f} s)")
        self.name, self.message, self.seconds = name, message, seconds


class Session:
    """A Python process with one connection to a database.

    busy_ms is its busy timeout; None leaves what the library sets."""

    def __init__(self, path, preload=True, busy_ms=5000, setup=None, env=None,
                 via=None):
        self.path = path
        args = [*(via or VIA), PYTHON, "-S", CHILD, str(path),
                "default" if busy_ms is None else busy_ms, setup or ""]
        self.process = spawn_cheaply(
            args, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=environment(preload, **(env or {})))

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.close()

    def send(self, do, **arguments):
        """Start a command; its answer is fetched with receive()."""
        marshal.dump({"do": do, **arguments}, self.process.stdin)
        self.process.stdin.flush()

    def receive(self):
        try:
            answer = marshal.load(self.process.stdout)
        except EOFError:
            raise SqlError("DIED", f"child status {self.process.wait()}",
                           0) from None
        if "error" in answer:
            raise SqlError(answer["error"], answer["message"],
                           answer["seconds"])
        return answer["value"]

    def call(self, do, **arguments):
        self.send(do, **arguments)
        return self.receive()

    def sql(self, statement, *parameters):
        """Rows of one statement, as lists; blobs as hex."""
        return self.call("sql", sql=statement, parameters=parameters)

    def value(self, statement, *parameters):
        return self.sql(statement, *parameters)[0][0]

    def script(self, statements):
        return self.call("script", sql=statements)

    def kill(self):
        self.process.kill()
        self.close()

    def close(self):
        if self.process.poll() is None:
            self.process.stdin.close()
            try:
                self.process.wait(DEADLINE)
            except subprocess.TimeoutExpired:
                self.process.kill()
        self.process.wait()
        remove_faketime_files(self.process)
        self.process.stdout.close()
        if not self.process.stdin.closed:
            self.process.stdin.close()


def read_plain(path, statement, *parameters):
    """Rows read by stock SQLite, without the library, in this process."""
    connection = sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=10)
    try:
        return connection.execute(statement, parameters).fetchall()
    finally:
        connection.close()


def pages(path):
    """Every page of a database as a stock reader sees it, WAL included."""
    connection = sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=10)
    try:
        return connection.serialize()
    finally:
        connection.close()


def make_database(path, script, journal="wal"):
    """A plain database, made by stock SQLite before any node knows it."""
    os.makedirs(os.path.dirname(path), exist_ok=True)
    connection = sqlite3.connect(path, isolation_level=None)
    try:
        connection.executescript(script)
        connection.execute(f"PRAGMA journal_mode={journal}").fetchall()
    finally:
        connection.close()


class Node:
    """One marmot process and what belongs to it."""

    def __init__(self, cluster, node_id, role="voter"):
        self.cluster, self.id, self.role = cluster, node_id, role
        self.port, self.pane = free_port(), free_port()
        self.folder = cluster.folder / f"n{node_id}"
        self.folder.mkdir()
        self.raft = self.folder / "raft"
        self.log_path = self.folder / "log"
        self.process, self.mark = None, 0
        self.processes = []  # Each start adds one.
        self.program, self.env = MARMOT, {}
        self.via = None  # members that it asks to be taken in
        self.advertise = None  # Other nodes dial this address, if it is set.

    def address(self):
        return f"127.0.0.1:{self.port}"

    def path(self, name="main"):
        return str(self.folder / f"{name}.db")

    def command(self, *extra):
        peers = [f"{n.id}@{n.advertise or n.address()}"
                 + ("/replica" if n.role == "replica" else "")
                 for n in self.cluster.founders if n is not self]
        args = [self.program, "-node-id", self.id,
                "-bind", self.address(),
                "-bind-pane", f"localhost:{self.pane}",
                "-raft-path", self.raft]
        if self.role != "voter":
            args += ["-role", self.role]
        if self.advertise:
            args += ["-advertise", self.advertise]
        if self.via is not None:
            args += ["-join", ",".join(n.address() for n in self.via)]
        elif peers:
            args += ["-bootstrap", ",".join(peers)]
        for name in self.cluster.databases if self.role != "witness" else ():
            args += ["-db-path", f"{name}={self.path(name)}"]
        for word in [*self.cluster.flags, *extra]:
            if (str(word).startswith("-") and word in args
                    and word not in ("-db-path", "-bootstrap", "-publish")):
                at = args.index(word)  # a flag is given once: the last one
                del args[at:at + 2]
            args.append(word)
        return args

    def start(self, *extra):
        self.spare_reserve()
        return self.start_command(self.command(*extra))

    def spare_reserve(self):
        """In memory, to fill and free a store's reserve and ring takes longer
        than most tests do: it gets holes. Small disks are other devices."""
        if (FAST_FOLDER and not self.raft.exists() and self.raft.parent.exists()
                and self.raft.parent.stat().st_dev == os.stat(FAST_FOLDER).st_dev):
            self.raft.mkdir(0o700)
            for name, size in ("store.reserve", 64 << 20), ("store.ring", 32 << 20):
                (self.raft / name).touch(0o600)
                os.truncate(self.raft / name, size)

    def start_command(self, command):
        """Start with a command line of the test's own."""
        self.mark = self.log_path.stat().st_size if self.log_path.exists() else 0
        with open(self.log_path, "a") as log:
            return self.spawn(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                              env=environment(False, "nodes", **self.env))

    def spawn(self, command, **options):
        """Start with these options of Popen."""
        self.process = NodeProcess(command, **options)
        self.processes.append(self.process)
        if self not in self.cluster.started:
            self.cluster.started.append(self)
        return self

    def log(self, whole=False):
        """What was logged since the last start."""
        if not self.log_path.exists():
            return ""
        with open(self.log_path, errors="replace") as log:
            log.seek(0 if whole else self.mark)
            return log.read()

    def wait_log(self, pattern, timeout=DEADLINE):
        """The match of a regular expression in the log, or an error."""
        compiled = re.compile(pattern, re.M)
        found = eventually(lambda: compiled.search(self.log())
                           or self.process.poll() is not None, timeout)
        found = compiled.search(self.log())
        if found is None:
            raise AssertionError(f"node {self.id} did not log {pattern!r} "
                                 f"(status {self.process.poll()})")
        return found

    def wait_ready(self, timeout=DEADLINE):
        self.wait_log(rf"\bready node={self.id}\b", timeout)
        return self

    def wait_exit(self, timeout=DEADLINE):
        """Wait for an exit that the test expects. The caller checks the status."""
        self.process.exit_expected = True
        return self.wait_stopped(timeout)

    def wait_stopped(self, timeout=DEADLINE):
        try:
            return self.process.wait(timeout)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"node {self.id} is still running") from None

    def running(self):
        return self.process is not None and self.process.poll() is None

    def stop(self, timeout=DEADLINE):
        """The orderly stop; returns the exit status."""
        self.process.terminate()
        return self.wait_stopped(timeout)

    def kill(self):
        if self.running():
            self.process.kill()
        if self.process is not None:
            self.process.wait()

    def wipe(self):
        """Forget everything: store, databases and what lies beside them."""
        shutil.rmtree(self.raft, ignore_errors=True)
        for leftover in self.folder.glob("*.db*"):
            leftover.unlink()


class Cluster:
    """Nodes 1..n (replicas after the voters) in a folder of their own."""

    def __init__(self, n=3, databases=("main",), replicas=0, flags=()):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="marmot-e2e-",
                                                    dir=FAST_FOLDER))
        self.databases, self.flags = list(databases), list(flags)
        self.nodes, self.sessions, self.failed = [], [], False
        for node_id in range(1, n + replicas + 1):
            role = "voter" if node_id <= n else "replica"
            self.nodes.append(Node(self, node_id, role))
        self.gone = []
        self.started = []  # These nodes have run, whether they are members or not.
        live.append(self)

    def __getitem__(self, node_id):
        return next(node for node in self.nodes if node.id == node_id)

    @property
    def founders(self):
        """Those that -bootstrap names, whoever is left of them."""
        return sorted((node for node in self.nodes + self.gone
                       if node.via is None), key=lambda node: node.id)

    def add(self, node_id, via, role="voter"):
        """One more node, not started, that is to join by asking `via`."""
        node = Node(self, node_id, role)
        node.via = list(via)
        self.nodes.append(node)
        return node

    def forget(self, node):
        """It is none of the cluster's any more; it is killed at the end."""
        self.nodes.remove(node)
        self.gone.append(node)

    def start(self, timeout=DEADLINE):
        """Start all; a database that any of them brings is then everywhere."""
        brought = [name for name in self.databases
                   if any(os.path.exists(n.path(name)) for n in self.nodes)]
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_ready(timeout)
            for name in brought:
                node.wait_log(rf"\bready db={name}\b", timeout)
        return self

    def stop(self):
        """Orderly stop of all; their exit statuses, in order of id.

        All are asked before any is awaited, as a host going down would."""
        running = [node for node in self.nodes if node.running()]
        for node in running:
            node.process.terminate()
        return [node.wait_stopped() for node in running]

    def had_failure(self):
        """Returns True if a node got a signal or exited, or if a failpoint is
        switched on or has acted."""
        return any(self.folder.glob("n*/armed-*")) or any(
            process.signals or process.poll() is not None
            for node in self.started for process in node.processes)

    def close_sessions(self):
        while self.sessions:
            self.sessions.pop().close()

    def session(self, node_id, name="main", **options):
        session = Session(self[node_id].path(name), **options)
        self.sessions.append(session)
        return session

    def leaders(self):
        """{shard: node} from the last leader line of each shard, any node."""
        lines = []
        for node in self.nodes:
            lines += re.findall(
                r"^(\S+) . leader .*?\bshard=(\d+)\b.*?\bnode=(\d+)",
                node.log(), re.M)
        return {int(shard): int(leader) for _, shard, leader in sorted(lines)
                if leader != "0"}

    def report(self, lines=40):
        """Print the ends of the logs and keep the folder."""
        self.failed = True
        for node in self.nodes + self.gone:
            tail = node.log(whole=True).splitlines()[-lines:]
            print(f"--- node {node.id} ({node.log_path}) ---")
            print("\n".join(tail))

    def close(self):
        for session in self.sessions:
            if session.process.poll() is None:
                session.process.kill()
            session.close()
        for node in self.started:
            node.kill()
            for process in node.processes:
                remove_faketime_files(process)
        if self in live:
            live.remove(self)
        found = []
        while self.started:
            node = self.started.pop(0)
            found += problems(f"node {node.id}", node.processes, node.log(whole=True))
        if found and not self.failed:
            self.report()
        if not self.failed:
            shutil.rmtree(self.folder, ignore_errors=True)
        require_none(found)
