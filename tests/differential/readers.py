#!/usr/bin/python3
"""Compares the readers of every kind of copy with the readers of one plain file.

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
4. Where a plain file has no counterpart, such as health, all kinds of copy must give the
   one result that the event expects.

reader_differences.py has the intended exceptions.
"""

import argparse
import collections
import contextlib
import functools
import itertools
import json
import multiprocessing
import os
import pathlib
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import marmot
import reader_differences
from followers import Follower, Recorder, create_token, serve_followers
from reader_program import QUERY
from small_disk import SmallDisk
from users import GROUP, OTHER, SERVICE

import pane

METHODS = "plain", "preload", "compiled-in", "system-calls", "vfs", "run"
APSW_METHODS = "compiled-in", "system-calls"
STYLES = "lasting", "per request", "mmap", "mode=ro"
ACCESSES = "node's user", "read permission", "writable directory", "read-only mount"
FOLLOWERS = "follower", "directory follower", "relay"
COPIES = "voter", "replica", *FOLLOWERS
EVENTS = ("first copy", "commits", "checkpoint", "vacuum", "stop", "kill", "restart",
          "compaction", "restore", "fresh reads", "private file", "chmod", "stray writes",
          "long reader", "full disk")

SCHEMA = """CREATE TABLE total(n); INSERT INTO total VALUES(0); CREATE TABLE notes(text);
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
SUFFIXES = "", "-wal", "-shm"
PRIVATE = 0o600
WAIT_MS = 300
CATCH_UP_SECONDS = 10
LOG_ENTRIES = 16


class Scenario(collections.namedtuple("Scenario", "event copy access style")):
    def __str__(self):
        return ", ".join(self)

    @property
    def has_local_writer(self):
        return self.copy == "voter" and self.event in ("commits", "checkpoint", "vacuum")

    @property
    def is_follower(self):
        return self.copy in FOLLOWERS

    @property
    def may_write_file(self):
        return self.access == "node's user" and self.style != "mode=ro"


def all_scenarios():
    return [Scenario(*s) for s in itertools.product(EVENTS, COPIES, ACCESSES, STYLES)]


def pairwise_scenarios():
    """Each event gets every copy, every access and every style, in another combination."""
    return [
        Scenario(event, copy, ACCESSES[(c + e) % 4], STYLES[(c + e // 4) % 4])
        for e, event in enumerate(EVENTS)
        for c, copy in enumerate(COPIES)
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


def create_database(path, scenario):
    marmot.make_database(path, SCHEMA)
    os.chown(path, SERVICE, GROUP)
    if scenario.event == "private file":
        os.chmod(path, PRIVATE)


class Reader:
    """A running reader_program.py. `seen` has the answers of all its own queries."""

    def __init__(self, tools, path, scenario, method, with_marmot, **variables):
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
            env=marmot.environment(False, **variables), stderr=subprocess.PIPE)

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
        create_database(self.path, scenario)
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
    """Node 1 has the writer. The process `node` keeps the copy at `path` for the readers."""

    file_name = "main.db"

    def __init__(self, stack, tools, scenario):
        voters = 3 if scenario.copy == "voter" and not scenario.has_local_writer else 1
        self.cluster = marmot.Cluster(voters, replicas=int(scenario.copy == "replica"),
                                      flags=["-shards", 1, "-max-log-entries", LOG_ENTRIES])
        stack.callback(self.cluster.close)
        self.stack, self.tools, self.scenario = stack, tools, scenario
        self.directory = self.cluster.folder / "copy"
        self.directory.mkdir()
        if scenario.event == "full disk":
            self.disk = SmallDisk(self.directory, "16m")
            stack.callback(self.disk.close)
        prepare_directory(self.directory, scenario.access)
        self.path = str(self.directory / self.file_name)
        self.readers = {method: self.add_reader(method) for method in METHODS}
        self.start_all()
        if scenario.event == "first copy":
            marmot.eventually(lambda: os.path.exists(self.path + ".marmot-image"))
            time.sleep(0.2)  # The node sets the size of that file first.
        else:
            self.wait_ready()
        for reader in self.readers.values():
            reader.begin()
        self.writer = self.cluster.session(1, busy_ms=30000)

    def add_reader(self, method, **variables):
        reader = Reader(self.tools, self.path, self.scenario, method, True, **variables)
        self.stack.callback(reader.close)
        return reader

    def start_all(self):
        self.node = self.cluster.nodes[-1]
        self.node.path = lambda _="main": self.path
        self.start_members()

    def start_members(self):
        create_database(self.cluster[1].path(), self.scenario)
        for node in self.cluster.nodes:
            node.program = self.tools / marmot.MARMOT.name
            os.chown(node.folder, SERVICE, GROUP)
            self.start(node)
        self.cluster[1].wait_log("ready db=main")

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

    def wait_ready(self):
        self.node.wait_log("ready db=main")

    def come_back(self):
        self.start(self.node)
        self.wait_ready()

    def is_running(self):
        return self.node.process.poll() is None

    def is_fresh(self):
        return pane.ask(self.node, "/health?age=0").status == 200

    def relayed_paths(self):
        """Returns the copies that this copy feeds."""
        return []

    def leave_behind(self, write):
        """Commits until the stopped copy cannot catch up from the log."""
        first = self.cluster[1]
        missing = pane.status(first)["groups"][0]["last"] + LOG_ENTRIES

        def is_compacted():
            for _ in range(LOG_ENTRIES):
                write(COMMIT)
            shard = pane.status(first)["groups"][0]
            return shard["last"] - shard["log_entries"] > missing

        if not marmot.eventually(is_compacted, every=0.2):
            raise AssertionError("the log was not compacted")


class FollowerSide(ClusterSide):
    """`node` follows the only member."""

    names, is_directory = "main", False
    file_name = "copy.db"

    def start_all(self):
        member, self.node = self.cluster[1], None
        serve_followers(member)
        self.start_members()
        self.token = create_token(self.cluster, "readers", self.names)
        self.node = self.add_follower(self.directory)
        if self.scenario.event == "first copy":
            link = Recorder(member.follow)
            self.stack.callback(link.close)
            link.rate = 150 << 10
            self.node.flags += ["-from", link.address]
        self.start_follower()

    def add_follower(self, directory, *flags):
        follower = Follower(directory, self.token, *flags, is_directory=self.is_directory)
        follower.prefix, follower.program = as_user(SERVICE), self.tools / marmot.MARMOT.name
        self.stack.callback(follower.close)
        return follower

    def start_follower(self):
        self.node.start()

    def wait_ready(self):
        self.node.wait_following()

    def come_back(self):
        self.node.start()
        self.wait_ready()

    def is_fresh(self):
        return self.node.health("?age=0")["code"] == 200

    def leave_behind(self, write):
        """A source does not keep a commit of this size."""
        write("UPDATE rows SET pad = randomblob(9000000) WHERE n = 1")


class DirectorySide(FollowerSide):
    names, is_directory = "*", True
    file_name = "main"


class RelaySide(FollowerSide):
    """The readers' follower is the only source of a second follower."""

    def start_follower(self):
        address = f"127.0.0.1:{marmot.free_port()}"
        self.node.flags += ["-bind-follow", address]
        self.node.start()
        self.relayed = self.add_follower(self.cluster.folder / "relayed", "-from", address)
        prepare_directory(self.relayed.directory, "node's user")
        self.relayed.start()

    def relayed_paths(self):
        return [str(self.relayed.path)]


SIDES = {"voter": ClusterSide, "replica": ClusterSide, "follower": FollowerSide,
         "directory follower": DirectorySide, "relay": RelaySide}


@contextlib.contextmanager
def paused(nodes):
    for node in nodes:
        node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for node in nodes:
            node.process.send_signal(signal.SIGCONT)


def read_file(path, query):
    """Returns the rows as lists, or the text of the error."""
    try:
        return [list(row) for row in marmot.read_plain(path, query)]
    except sqlite3.Error as error:
        return str(error)


class Comparison:
    """Runs one scenario, and collects the differences."""

    def __init__(self, tools, read_only_answers, scenario):
        self.scenario, self.read_only_answers = scenario, read_only_answers
        self.differences = set()
        with contextlib.ExitStack() as stack:
            self.plain = PlainSide(stack, tools, scenario)
            self.side = SIDES[scenario.copy](stack, tools, scenario)
            self.compare("at first")
            getattr(self, scenario.event.replace(" ", "_"))()
            self.commit(3)
            self.compare("at the end")
            for method, reader in self.side.readers.items():
                self.check_history(method, reader.seen)

    def differs(self, method, what, answer):
        text = answer["message"] if isinstance(answer, dict) else answer
        self.differences.add(f"{method}: {what} gives {text}")

    def expect(self, what, actual, expected):
        if actual != expected:
            self.differences.add(f"{what} gives {actual}, and not {expected}")

    def expect_soon(self, what, look, expected):
        if not marmot.eventually(lambda: look() == expected, CATCH_UP_SECONDS):
            self.expect(what, look(), expected)

    def check_history(self, method, answers):
        position, has_read = 0, False
        # A restricted file refuses some readers on the plain side too.
        refusal = outcome(self.plain.ask(method, [QUERY]))
        for answer in answers:
            if isinstance(answer, dict):
                if outcome(answer) != refusal and not reader_differences.permits_read_error(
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
        expected = {m: outcome(self.plain.ask(m, [QUERY])) for m in self.side.readers}
        actual = {}

        def has_caught_up():
            actual.update({m: r.ask([QUERY]) for m, r in self.side.readers.items()})
            return {m: outcome(answer) for m, answer in actual.items()} == expected

        marmot.eventually(has_caught_up, CATCH_UP_SECONDS)
        for method in self.side.readers:
            if outcome(actual[method]) != expected[method]:
                self.differs(method, f"the query {when}", actual[method])
            elif isinstance(expected[method], list) and reader_differences.must_refuse_writes(
                    self.scenario, method, self.side.is_running()):
                for name in PROBES:
                    self.check_probe(method, name)
        for path in self.side.relayed_paths() if self.side.is_running() else []:
            self.expect_soon(f"the relayed copy {when}", functools.partial(read_file, path, QUERY),
                             self.side.writer.sql(QUERY))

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

    def check_modes(self):
        for path in self.side.path, *self.side.relayed_paths():
            self.expect_soon(
                "the mode of a copy, its -wal and its -shm",
                lambda path=path: [oct(os.stat(path + s).st_mode & 0o777) for s in SUFFIXES],
                [oct(PRIVATE)] * len(SUFFIXES))

    def write_stray_row(self, name, must_save):
        """Writes to the copy of a node that has ended, and starts the node."""
        exists = f"SELECT count(*) FROM notes WHERE text = '{name}'"
        # SQLite's last connection removes the -wal and the -shm, which some readers cannot
        # create. On the plain side, the writer's connection keeps them.
        keeps_wal = self.scenario.access in ("read permission", "read-only mount")
        done = marmot.run([*as_user(SERVICE), "sqlite3", self.side.path, ".timeout 5000",
                           f".filectrl persist_wal {int(keeps_wal)}",
                           f"INSERT INTO notes VALUES('{name}')"])
        self.expect("the status of a write without Marmot", done.returncode, 0)
        self.side.come_back()
        self.commit(1)
        self.compare(f"after the write {name}")
        for path in self.side.path, self.side.cluster[1].path(), *self.side.relayed_paths():
            self.expect(f"the row {name} in {path}", read_file(path, exists), [[0]])
        saved = [file for file in self.side.directory.glob(f"{self.side.file_name}.*")
                 if not file.name.endswith(SUFFIXES[1:]) and read_file(file, exists) == [[1]]]
        if must_save:
            self.expect(f"the count of saved files with the row {name}", len(saved), 1)

    def check_fresh_reads(self, readers, can_confirm):
        """A fresh read must return the last commit. Without a confirmation, it must fail."""
        wait = f"PRAGMA marmot_wait='now,{WAIT_MS}'"
        newest = self.plain.states[-1]
        for method, reader in readers.items():
            def confirmed(reader=reader):
                answer = reader.ask([QUERY])
                return outcome(answer) != sqlite3.SQLITE_LOCKED and answer

            def waited(reader=self.side.readers[method]):
                answer = reader.ask([wait, QUERY])
                return (isinstance(answer, dict) or ["timeout"] not in answer) and answer

            seconds = CATCH_UP_SECONDS * can_confirm
            self.expect(f"{method}: MARMOT_READ", marmot.eventually(confirmed, seconds),
                        can_confirm and newest)
            self.expect(f"{method}: marmot_wait", marmot.eventually(waited, seconds),
                        can_confirm and [["ok"], *newest])

    # The events follow.

    def first_copy(self):
        """ClusterSide has slowed the copy down, so that the readers began during it."""

    def commits(self):
        self.commit(50)

    def checkpoint(self):
        for mode in "PASSIVE", "TRUNCATE":
            self.commit(5)
            self.write(f"PRAGMA wal_checkpoint({mode})")
            marmot.cli(self.side.path, f"PRAGMA wal_checkpoint({mode})", timeout_ms=5000)
            self.compare(f"after a {mode} checkpoint")

    def vacuum(self):
        self.commit(5)
        self.write("DELETE FROM rows WHERE n = 0")
        self.write("VACUUM")
        marmot.cli(self.side.path, "PRAGMA wal_checkpoint(TRUNCATE)", timeout_ms=5000)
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
        self.side.leave_behind(self.write)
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

    def fresh_reads(self):
        readers = {method: self.side.add_reader(method, MARMOT_READ=f"now,{WAIT_MS}ms")
                   for method in ("preload", "vfs")}
        for reader in readers.values():
            reader.begin()
        with paused([self.side.node]):
            self.commit(20)
        self.check_fresh_reads(readers, True)
        with paused([node for node in self.side.cluster.nodes if node is not self.side.node]):
            self.check_fresh_reads(readers, False)
            self.expect("/health?age=0 without the other nodes", self.side.is_fresh(), False)
        self.expect_soon("/health?age=0", self.side.is_fresh, True)
        self.commit(1)
        self.check_fresh_reads(readers, True)

    def private_file(self):
        self.check_modes()

    def chmod(self):
        self.commit(3)
        self.compare("before chmod")
        for path in self.plain.path, self.side.cluster[1].path():
            for suffix in SUFFIXES:
                os.chmod(path + suffix, PRIVATE)
        self.check_modes()

    def stray_writes(self):
        self.absence(self.side.node.stop, 0)
        self.write_stray_row("after_stop", True)
        self.side.node.kill()
        self.write_stray_row("after_kill",
                               reader_differences.saves_write_after_kill(self.scenario))

    def long_reader(self):
        wal = pathlib.Path(self.side.path + "-wal")

        def rewrite():
            size = 1_000_000 + len(self.plain.states)
            self.write(f"UPDATE rows SET pad = randomblob({size}) WHERE n = 0")

        def is_reset():
            rewrite()
            self.compare("after the long reader")
            return wal_salts(wal) != salts

        self.commit(1)
        self.compare("before the long reader")
        with marmot.Session(self.side.path, preload=False) as reader:
            reader.sql("BEGIN")
            snapshot = reader.sql(QUERY)
            for _ in range(6):
                rewrite()
            self.compare("beside the long reader")
            self.expect("the long reader", reader.sql(QUERY), snapshot)
            salts = wal_salts(wal)
        self.expect("a reset of the WAL", any(is_reset() for _ in range(20)), True)

    def full_disk(self):
        large = "INSERT INTO rows VALUES(0, randomblob(2000000))"
        self.commit(3)
        self.compare("before the disk is full")
        self.side.disk.fill()
        self.side.writer.script(large)
        self.side.node.wait_log("disk.*full")
        self.compare("on a full disk")
        self.expect("/health?age=0 on a full disk", self.side.is_fresh(), False)
        self.side.disk.free()
        self.plain.write(large)
        self.expect_soon("/health?age=0", self.side.is_fresh, True)


def wal_salts(path):
    with path.open("rb") as wal:
        return wal.read(24)[16:]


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
    except (AssertionError, marmot.SqlError, ValueError, OSError, unittest.SkipTest) as error:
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
