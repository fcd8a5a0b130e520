#!/usr/bin/python3
"""Compares the readers of a node's copy with the readers of one plain file.

    readers.py [--all] [--jobs N] [WORD...]

A *scenario* is an event, a kind of copy, an access and a style of connection. Without
--all, only enough scenarios run to cover every pair of those. Each WORD selects the
scenarios whose description contains it. This needs root, to act as other users.

A scenario runs twice: on a plain file in WAL mode with a local writer, and on a cluster.
Both *sides* get the same commits, and have one reader for each integration method
(reader_program.py), which queries all the time. The test requires that:

1. Every answer on the cluster is a state of the plain file, in the same order.
2. At each pause in the event, the readers of both sides arrive at the same answer.
3. Where the reader must not write, the PROBES give what they give on a read-only file.

reader_differences.py has the intended exceptions.
"""

import argparse
import collections
import contextlib
import itertools
import json
import multiprocessing
import os
import pathlib
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import marmot
import reader_differences
from followers import Follower, Recorder, create_token, serve_followers
from reader_program import QUERY
from users import GROUP, OTHER, SERVICE

import pane

METHODS = "plain", "preload", "compiled-in", "system-calls", "vfs", "run"
APSW_METHODS = "compiled-in", "system-calls"
STYLES = "lasting", "per request", "mmap", "mode=ro"
ACCESSES = "node's user", "read permission", "writable directory", "read-only mount"
COPIES = "voter", "replica", "follower"
EVENTS = ("first copy", "commits", "checkpoint", "vacuum", "stop", "kill", "restart",
          "compaction", "restore")

SCHEMA = """CREATE TABLE total(n); INSERT INTO total VALUES(0);
            CREATE TABLE rows(n, pad); INSERT INTO rows VALUES(0, randomblob(300000));"""
COMMIT = """BEGIN IMMEDIATE; UPDATE total SET n = n + 1;
            INSERT INTO rows SELECT n, zeroblob(5000) FROM total; COMMIT"""
# The first query may have to wait for another reader's recovery of the WAL.
NO_WAIT = ["SELECT 1 FROM total", "PRAGMA busy_timeout = 0"]
PROBES = {
    "BEGIN IMMEDIATE": [*NO_WAIT, "BEGIN IMMEDIATE", "SELECT 1 FROM total", "COMMIT"],
    "BEGIN EXCLUSIVE": [*NO_WAIT, "BEGIN EXCLUSIVE", "SELECT 1 FROM total", "COMMIT"],
    "a write": [*NO_WAIT, "DELETE FROM total"],
    "a write in a transaction": [*NO_WAIT, "BEGIN IMMEDIATE", "DELETE FROM total"],
}
CATCH_UP_SECONDS = 10
LOG_ENTRIES = 16


class Scenario(collections.namedtuple("Scenario", "event copy access style")):
    def __str__(self):
        return ", ".join(self)

    @property
    def has_local_writer(self):
        return self.copy == "voter" and self.event in ("commits", "checkpoint", "vacuum")

    @property
    def may_write_file(self):
        return self.access == "node's user" and self.style != "mode=ro"


def all_scenarios():
    return [Scenario(*s) for s in itertools.product(EVENTS, COPIES, ACCESSES, STYLES)]


def pairwise_scenarios():
    """Each event gets every access and every style, in another combination."""
    return [
        Scenario(event, COPIES[(a + e // 4 + e % 2) % 3], access, STYLES[(a + e) % 4])
        for e, event in enumerate(EVENTS)
        for a, access in enumerate(ACCESSES)
    ]


def as_user(user):
    group = GROUP if user == SERVICE else user
    return ["setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups",
            "--pdeathsig", "KILL"]


def install(directory):
    """Copies what other users run, because they may not reach the working tree."""
    directory.chmod(0o755)
    program = pathlib.Path(__file__).with_name("reader_program.py")
    for file in marmot.MARMOT, marmot.PRELOAD, marmot.BUILD / "libmarmot.so", program:
        shutil.copy(file, directory)
    shutil.copytree(marmot.MODULES / "apsw", directory / "apsw")


def prepare_directory(directory, access):
    directory.parent.chmod(0o755)
    os.chown(directory, SERVICE, GROUP)
    directory.chmod(0o1777 if access == "writable directory" else 0o755)


class Reader:
    """A running reader_program.py. `seen` has the answers of all its own queries."""

    def __init__(self, tools, path, scenario, method, with_marmot):
        user = SERVICE if scenario.access in ("node's user", "read-only mount") else OTHER
        command = as_user(user)
        if scenario.access == "read-only mount":
            mount = 'mount --bind -o ro "$0" "$0" && exec "$@"'
            command = ["unshare", "-m", "sh", "-c", mount, os.path.dirname(path), *command]
        if with_marmot and method in ("preload", *APSW_METHODS):
            command += ["env", f"LD_PRELOAD={tools / marmot.PRELOAD.name}"]
            command += ["MARMOT_FIND_SQLITE=off"] * (method == "system-calls")
        if with_marmot and method == "run":
            command += [tools / marmot.MARMOT.name, "run", "--", "env", "-u", "LD_PRELOAD"]
        command += [marmot.PYTHON, "-S", tools / "reader_program.py", path,
                    "apsw" if method in APSW_METHODS else "sqlite3", scenario.style]
        if with_marmot and method == "vfs":
            command.append(tools / "libmarmot")
        self.seen = []
        self.process = marmot.spawn_cheaply(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd="/",
            env=marmot.environment(False), stderr=subprocess.PIPE)

    def begin(self):
        print(file=self.process.stdin, flush=True)

    def ask(self, statements):
        print(json.dumps(statements), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        if not line:
            raise AssertionError(f"a reader has exited: {self.process.stderr.read()}")
        answer, seen = json.loads(line)
        self.seen += seen
        return answer

    def close(self):
        self.process.communicate(timeout=marmot.DEADLINE)


class PlainSide:
    """One file. Its writer stays connected, and nothing happens in place of a node."""

    def __init__(self, stack, tools, scenario):
        directory = pathlib.Path(stack.enter_context(
            tempfile.TemporaryDirectory(dir=marmot.FAST_FOLDER))) / "data"
        directory.mkdir()
        prepare_directory(directory, scenario.access)
        self.path = str(directory / "main.db")
        marmot.make_database(self.path, SCHEMA)
        os.chown(self.path, SERVICE, GROUP)
        self.writer = sqlite3.connect(self.path, isolation_level=None, timeout=30)
        stack.callback(self.writer.close)
        self.states = []
        self.write("")
        self.readers = {}
        for method in "plain", *APSW_METHODS:
            self.readers[method] = Reader(tools, self.path, scenario, method, False)
            stack.callback(self.readers[method].close)
            self.readers[method].begin()

    def write(self, script):
        self.writer.executescript(script)
        self.states.append([list(row) for row in self.writer.execute(QUERY)])

    def restore(self, source):
        with contextlib.closing(sqlite3.connect(source)) as backup:
            backup.backup(self.writer)
        self.write("")

    def ask(self, method, statements):
        return self.readers.get(method, self.readers["plain"]).ask(statements)


class ClusterSide:
    """Node 1 has the writer, and `node` has the readers."""

    def __init__(self, stack, tools, scenario):
        voters = 3 if scenario.copy == "voter" and not scenario.has_local_writer else 1
        self.cluster = marmot.Cluster(voters, replicas=int(scenario.copy == "replica"),
                                      flags=["-shards", 1, "-max-log-entries", LOG_ENTRIES])
        stack.callback(self.cluster.close)
        self.scenario, self.node, self.readers = scenario, self.cluster.nodes[-1], {}
        for method in METHODS:
            self.readers[method] = Reader(tools, self.node.path(), scenario, method, True)
            stack.callback(self.readers[method].close)
        marmot.make_database(self.cluster[1].path(), SCHEMA)
        os.chown(self.cluster[1].path(), SERVICE, GROUP)
        for node in self.cluster.nodes:
            node.program = tools / marmot.MARMOT.name
            prepare_directory(node.folder, scenario.access)
            self.start(node)
        self.cluster[1].wait_log("ready db=main")
        if scenario.event == "first copy":
            marmot.eventually(lambda: os.path.exists(self.node.path() + ".marmot-image"))
            time.sleep(0.2)  # The node sets the size of that file first.
        else:
            self.node.wait_log("ready db=main")
        for reader in self.readers.values():
            reader.begin()
        self.writer = self.cluster.session(1, busy_ms=30000)

    def start(self, node):
        flags = ["-lead", "never"] if node.id > 1 and node.role == "voter" else []
        if self.scenario.event == "first copy" and node is self.node:
            flags += ["-image-rate", "150KiB"]
        node.spare_reserve()
        for file in node.folder.glob("raft/**/*"):
            os.chown(file, SERVICE, GROUP)
        if node.raft.exists():
            os.chown(node.raft, SERVICE, GROUP)
        node.start_command([*as_user(SERVICE), *node.command(*flags)])

    def come_back(self):
        self.start(self.node)
        self.node.wait_log("ready db=main")


class FollowerNode(Follower):
    """A follower with the interface of the node that has the readers."""

    def __init__(self, directory, token):
        super().__init__(directory, token, monitor=False)
        self.file = str(self.path)
        self.path = lambda: self.file

    def command(self):
        return [*self.prefix, "follow", *self.flags, self.token, self.file]

    def running(self):
        return self.process.poll() is None


class FollowerSide:
    """The only node has the writer, and `node` is a follower with the readers."""

    def __init__(self, stack, tools, scenario):
        self.cluster = marmot.Cluster(1, flags=["-shards", 1])
        stack.callback(self.cluster.close)
        padding = "CREATE TABLE padding AS SELECT randomblob(900000)"
        marmot.make_database(self.cluster[1].path(), SCHEMA + padding)
        serve_followers(self.cluster[1])
        token = create_token(self.cluster.start(), "readers")
        self.node, self.readers = FollowerNode(self.cluster.folder / "follower", token), {}
        self.node.prefix = [*as_user(SERVICE), tools / marmot.MARMOT.name]
        stack.callback(self.node.close)
        prepare_directory(self.node.directory, scenario.access)
        for method in set(METHODS) - {"vfs"}:  # The VFS opens only managed paths.
            self.readers[method] = Reader(tools, self.node.path(), scenario, method, True)
            stack.callback(self.readers[method].close)
        if scenario.event == "first copy":
            self.begin_during_first_copy(stack)
        else:
            self.come_back()
            self.begin_readers()
        self.writer = self.cluster.session(1, busy_ms=30000)

    def begin_readers(self):
        for reader in self.readers.values():
            reader.begin()

    def begin_during_first_copy(self, stack):
        """The copy takes two answers, and the second is lost at first."""
        recorder = Recorder(self.cluster[1].follow, limit=800_000)
        stack.callback(recorder.close)
        self.node.flags = ["-from", recorder.address]
        self.node.start().wait_log("copying db=")
        self.begin_readers()
        time.sleep(0.5)
        recorder.limit = None
        self.node.wait_following()

    def come_back(self):
        self.node.start().wait_following()


class Comparison:
    """Runs one scenario, and collects the differences."""

    def __init__(self, tools, read_only_answers, scenario):
        self.scenario, self.read_only_answers = scenario, read_only_answers
        self.differences = set()
        with contextlib.ExitStack() as stack:
            self.plain = PlainSide(stack, tools, scenario)
            side = FollowerSide if scenario.copy == "follower" else ClusterSide
            self.side = side(stack, tools, scenario)
            self.compare("at first")
            getattr(self, scenario.event.replace(" ", "_"))()
            self.commit(3)
            self.compare("at the end")
            for method, reader in self.side.readers.items():
                self.check_history(method, reader.seen)

    def differs(self, method, what, answer):
        text = answer["message"] if isinstance(answer, dict) else answer
        self.differences.add(f"{method}: {what} gives {text}")

    def check_history(self, method, answers):
        position, has_read = 0, False
        for answer in answers:
            if isinstance(answer, dict):
                if not reader_differences.permits_read_error(
                        self.scenario, answer["code"], has_read):
                    self.differs(method, "a query", answer)
            elif answer in self.plain.states[position:]:
                position, has_read = self.plain.states.index(answer, position), True
            else:
                self.differs(method, "a query", f"the wrong state {answer}")

    def check_probe(self, method, name):
        answer = self.side.readers[method].ask(PROBES[name])
        code = answer["code"] if isinstance(answer, dict) else None
        if outcome(answer) != self.read_only_answers[method, name] and not (
                reader_differences.permits_write_error(self.scenario, method, code)):
            self.differs(method, name, answer)

    def compare(self, when):
        expected = {m: self.plain.ask(m, [QUERY]) for m in self.side.readers}
        actual = {}

        def has_caught_up():
            actual.update({m: r.ask([QUERY]) for m, r in self.side.readers.items()})
            return actual == expected

        marmot.eventually(has_caught_up, CATCH_UP_SECONDS)
        for method in self.side.readers:
            if actual[method] != expected[method]:
                self.differs(method, f"the query {when}", actual[method])
            elif reader_differences.must_refuse_writes(
                    self.scenario, method, self.side.node.running()):
                for name in PROBES:
                    self.check_probe(method, name)

    def write(self, script):
        self.plain.write(script)
        self.side.writer.script(script)

    def commit(self, count):
        for _ in range(count):
            self.write(COMMIT)

    def absence(self, end_node, commits):
        self.commit(3)
        self.compare("before the node ends")
        end_node()
        self.compare("without the node")
        self.commit(commits)

    # The events follow.

    def first_copy(self):
        """ClusterSide has slowed the copy down, so that the readers began during it."""

    def commits(self):
        self.commit(50)

    def checkpoint(self):
        for mode in "PASSIVE", "TRUNCATE":
            self.commit(5)
            self.write(f"PRAGMA wal_checkpoint({mode})")
            marmot.cli(self.side.node.path(), f"PRAGMA wal_checkpoint({mode})", timeout_ms=5000)
            self.compare(f"after a {mode} checkpoint")

    def vacuum(self):
        self.commit(5)
        self.write("DELETE FROM rows WHERE n = 0")
        self.write("VACUUM")
        marmot.cli(self.side.node.path(), "PRAGMA wal_checkpoint(TRUNCATE)", timeout_ms=5000)
        self.compare("after VACUUM")

    def stop(self):
        self.absence(self.side.node.stop, 3)
        self.side.come_back()

    def kill(self):
        self.absence(self.side.node.kill, 3)
        self.side.come_back()

    def restart(self):
        self.commit(3)
        self.side.node.stop()
        self.side.come_back()

    def compaction(self):
        self.absence(self.side.node.stop, 0)
        first = self.side.cluster[1]
        if self.scenario.copy == "follower":
            self.write(COMMIT)
            self.write("UPDATE rows SET pad = randomblob(2000000) WHERE n = 1")
            self.side.come_back()  # That commit is too large for the source's queue.
            return
        missing = pane.status(first)["groups"][0]["last"] + LOG_ENTRIES

        def is_compacted():
            self.commit(LOG_ENTRIES)
            shard = pane.status(first)["groups"][0]
            return shard["last"] - shard["log_entries"] > missing

        if not marmot.eventually(is_compacted, every=0.2):
            raise AssertionError("the log was not compacted")
        self.side.come_back()
        self.side.node.wait_log("image_installed")

    def restore(self):
        self.commit(3)
        backup = str(self.side.cluster.folder / "backup.db")
        marmot.make_database(backup, SCHEMA + "CREATE TABLE more(n); UPDATE total SET n = 900")
        self.plain.restore(backup)
        done = pane.command("restore", "-yes", "main", backup, node=self.side.cluster[1])
        if done.returncode != 0:
            raise AssertionError(done.stdout)
        self.compare("after the restore")


def outcome(answer):
    """Returns the rows or the primary result code, whose message depends on the driver."""
    return answer["code"] & 0xFF if isinstance(answer, dict) else answer


def probe_read_only_file(tools):
    with contextlib.ExitStack() as stack:
        side = PlainSide(stack, tools, Scenario("", "", "read permission", "lasting"))
        return {(method, name): outcome(side.ask(method, statements))
                for method in METHODS for name, statements in PROBES.items()}


def run_scenario(arguments):
    try:
        return arguments[-1], sorted(Comparison(*arguments).differences)
    except (AssertionError, marmot.SqlError, ValueError, OSError) as error:
        return arguments[-1], [f"the scenario did not finish: {error!r}"]


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--jobs", type=int, default=3)
    parser.add_argument("words", nargs="*")
    options = parser.parse_args()
    scenarios = [s for s in (all_scenarios() if options.all else pairwise_scenarios())
                 if all(word in str(s) for word in options.words)]
    os.umask(0o022)
    failed = 0
    with tempfile.TemporaryDirectory() as name, multiprocessing.Pool(options.jobs) as pool:
        tools = pathlib.Path(name)
        install(tools)
        answers = probe_read_only_file(tools)
        for scenario, differences in pool.imap_unordered(
                run_scenario, [(tools, answers, s) for s in scenarios]):
            failed += bool(differences)
            if differences:
                print(scenario, *differences, sep="\n    ", flush=True)
    print(f"{len(scenarios) - failed} of {len(scenarios)} scenarios have no difference")
    return int(failed > 0 or not scenarios)


if __name__ == "__main__":
    sys.exit(main())
