"""Clusters that serve followers, and `marmot follow` processes."""

import contextlib
import http.client
import json
import pathlib
import re
import socket
import sqlite3
import subprocess
import threading
import time

import marmot
from case import ROWS, Case
from marmot import DEADLINE, eventually
from node_process import NodeProcess, problems, require_none
from ports import free_port

import pane

BLOBS = "CREATE TABLE blobs(id INTEGER PRIMARY KEY, data)"


def fill_blobs(megabytes):
    """Returns a statement that adds so much random data to the table blobs."""
    return (
        "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c"
        f" WHERE i < {int(megabytes * 256)})"
        " INSERT INTO blobs(data) SELECT randomblob(4000) FROM c"
    )


def serve_followers(node):
    """Gives every later start of the node -bind-follow, at node.follow."""
    command = node.command
    node.follow = f"127.0.0.1:{free_port()}"
    node.command = lambda *extra: command("-bind-follow", node.follow, *extra)


def create_token(cluster, label, *words):
    """Returns the path of a new token that names all nodes.

    `words` are names, patterns and flags. Without any, the token is for `main`."""
    sources = ",".join(node.follow for node in cluster.nodes)
    node = next(node for node in cluster.nodes if node.running())
    done = pane.command("follow-token", "-from", sources, label, *words or ["main"], node=node)
    if done.returncode != 0:
        raise AssertionError(done.stdout)
    path = cluster.folder / f"{label}.token"
    path.write_text(done.stdout)
    return path


class Recorder:
    """Passes TCP connections on to `target`, and keeps what comes back. It drops
    all beyond `limit` bytes. Each direction carries at most `rate` bytes a second."""

    def __init__(self, target, limit=None):
        host, port = target.split(":")
        self.target, self.limit = (host, int(port)), limit
        self.rate, self.connections = None, 0
        self.gate = threading.Lock()  # Nothing passes while a test holds it.
        self.received, self.sent = bytearray(), bytearray()
        self.listener = socket.create_server(("127.0.0.1", free_port()))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near = self.listener.accept()[0]
                self.connections += 1
                far = socket.create_connection(self.target)
                for pair in (near, far, self.sent), (far, near, self.received):
                    threading.Thread(target=self.copy, args=pair, daemon=True).start()

    def copy(self, source, sink, record):
        is_cut = False
        with contextlib.suppress(OSError), source:
            while data := source.recv(self.rate // 10 if self.rate else 1 << 16):
                if rate := self.rate:
                    time.sleep(len(data) / rate)
                # TCP leaves no gap, so a connection that has lost bytes stays silent.
                is_cut = is_cut or (self.limit is not None and len(record) >= self.limit)
                if not is_cut:
                    with self.gate:
                        record += data
                    sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Follower:
    """One follower's directory, and the process that may be running there.

    `path` is the copy, or the directory itself if the follower runs with -dir."""

    def __init__(self, directory, token, *flags, monitor=True, is_directory=False):
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(exist_ok=True)
        self.path = self.directory if is_directory else self.directory / "copy.db"
        self.token, self.program = token, marmot.MARMOT
        self.log_path = self.directory.with_suffix(".log")
        self.port = free_port() if monitor else None
        self.flags = ["-dir", *flags] if is_directory else list(flags)
        if monitor:
            self.flags += ["-bind-monitor", f"127.0.0.1:{self.port}"]
        self.prefix, self.env = [], {}
        self.process, self.processes, self.mark = None, [], 0

    def command(self):
        return [*self.prefix, self.program, "follow", *self.flags, self.token, self.path]

    def start(self):
        with open(self.log_path, "a") as log:
            self.mark = log.tell()
            self.process = NodeProcess(
                self.command(), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=marmot.environment(False, "nodes", **self.env))
        self.processes.append(self.process)
        return self

    def log(self):
        """Returns what was logged since the last start."""
        return self.log_path.read_bytes()[self.mark:].decode()

    def report(self):
        if self.process is not None:
            print(f"--- follower ({self.log_path}) ---")
            print("\n".join(self.log_path.read_text().splitlines()[-40:]))

    def wait_log(self, pattern, timeout=DEADLINE):
        eventually(lambda: re.search(pattern, self.log()) or self.process.poll() is not None,
                   timeout)
        if not re.search(pattern, self.log()):
            raise AssertionError(f"the follower did not log {pattern!r}:\n{self.log()}")
        return self

    def wait_following(self, timeout=DEADLINE):
        return self.wait_log(r"\bfollowing (db|databases)=", timeout)

    def stop(self):
        self.process.terminate()
        return self.process.wait(DEADLINE)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        if self.process is not None:
            self.kill()
            require_none(problems("a follower", self.processes, self.log_path.read_text()))

    def get(self, path):
        """Returns the status and the body of a request to the monitor."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=DEADLINE)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def health(self, query=""):
        status, body = self.get("/health" + query)
        return {"code": status, **json.loads(body)}

    def metric(self, name):
        return float(re.search(rf"^marmot_{name} (\S+)$", self.get("/metrics")[1], re.MULTILINE)[1])

    def saved(self):
        """Returns the files that the follower has saved, oldest first."""
        found = [*self.directory.rglob("*.before-marmot-*"), *self.directory.rglob("*.dropped-*")]
        return sorted(path for path in found if not path.name.endswith(("-wal", "-shm")))

    def read(self, statement, name=""):
        """Returns the rows, or the error if the file cannot be read.

        `name` is the path of a copy within a directory."""
        try:
            return marmot.read_plain(self.path / name, statement)
        except sqlite3.DatabaseError as error:
            return error


class FollowerCase(Case):
    def assertLocked(self, follower):
        """A program that would create the database must wait for the first copy."""
        with (
            contextlib.closing(sqlite3.connect(follower.path, timeout=0)) as db,
            self.assertRaisesRegex(sqlite3.OperationalError, "database is locked"),
        ):
            db.execute("SELECT * FROM sqlite_schema")

    def sources(self, n=1, script=f"{ROWS}; {BLOBS}", **options):
        """Returns a running cluster whose nodes all serve followers."""
        cluster = self.cluster(n, start=False, **options)
        for name in cluster.databases:
            marmot.make_database(cluster[1].path(name), script)
        return self.serve(cluster)

    def serve(self, cluster):
        for node in cluster.nodes:
            serve_followers(node)
        return cluster.start()

    def follower(self, cluster, token, *flags, name="follower", **options):
        """Returns a follower that is not started."""
        follower = Follower(cluster.folder / name, token, *flags, **options)
        self.addCleanup(follower.close)
        report = cluster.report
        cluster.report = lambda: (report(), follower.report())
        return follower

    def following(self, cluster, *flags):
        """Returns a follower of `main` that has its first copy."""
        token = create_token(cluster, "edge")
        return self.follower(cluster, token, *flags).start().wait_following()

    def recorder(self, node, limit=None):
        recorder = Recorder(node.follow, limit)
        self.addCleanup(recorder.close)
        return recorder

    def relay(self, cluster, token, *flags, name="relay", **options):
        """Returns a follower that is not started, and that serves others at its `follow`."""
        address = f"127.0.0.1:{free_port()}"
        relay = self.follower(cluster, token, "-bind-follow", address, *flags, name=name, **options)
        relay.follow = address
        return relay

    def service_manager(self, follower):
        """Returns a socket that receives what the follower's next start tells systemd."""
        path = follower.directory.with_suffix(".notify")
        manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(manager.close)
        manager.bind(str(path))
        manager.settimeout(DEADLINE)
        follower.env["NOTIFY_SOCKET"] = path
        return manager

    def assertCurrent(self, follower):
        """The follower comes to have all commits that were acknowledged before the call."""
        def code():
            with contextlib.suppress(ConnectionRefusedError):
                return follower.health("?age=0")["code"]

        self.assertBecomes(code, 200)

    def assertReports(self, follower, pattern):
        """Returns the reason in /health once it matches. The log has a problem a moment earlier."""
        why = ""

        def matches():
            nonlocal why
            why = follower.health("?age=0")["why"] or ""
            return re.search(pattern, why)

        eventually(matches)
        self.assertRegex(why, pattern)
        return why

    def assertCopies(self, follower, node, name="main"):
        """The follower comes to have the node's bytes."""
        def is_same():
            try:
                return marmot.pages(follower.path) == marmot.pages(node.path(name))
            except (sqlite3.OperationalError, MemoryError):
                return False

        self.assertTrue(eventually(is_same), follower.log())
