"""Busy writers pass the turn to each other while programs and the node fail."""

import signal
import subprocess
import time
import unittest

import marmot
from case import Case

from pane import ask

needs_release = unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")

SCHEMA = "CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT UNIQUE, n INTEGER UNIQUE)"

# Each row takes the next number, so it depends on the previous transaction. The
# program inserts until the file argv[3] exists. It then prints how many commits
# failed, and whether it has the chain's memory. argv[4] lists its commits.
WRITER = """
import os, sqlite3, sys
path, name, stop, acknowledged = sys.argv[1:]
db = sqlite3.connect(path, 60, isolation_level=None)
out, i, failures = open(acknowledged, "w", buffering=1), 0, 0
while not os.path.exists(stop):
    i += 1
    try:
        db.execute("INSERT INTO t(name, n) SELECT ?, 1 + coalesce(max(n), 0) FROM t", (f"{name}-{i}",))
        out.write(f"{name}-{i}\\n")
    except sqlite3.OperationalError:
        failures += 1
print(failures, int("marmot-chain" in open("/proc/self/maps").read()))
"""

# After its first commit, this writer has no descriptor left for the chain buffer.
STARVED = WRITER.replace("        out.write(", """\
        if i == 1:
            import resource
            limits, spare = resource.getrlimit(resource.RLIMIT_NOFILE), os.dup(0)
            os.close(spare)
            resource.setrlimit(resource.RLIMIT_NOFILE, (spare, limits[1]))
        out.write(""").replace("print(", "resource.setrlimit(resource.RLIMIT_NOFILE, limits)\nprint(")

# The program waits for a direct turn, publishes a record with 0 pages in the
# database (FORMATS.md), and stays connected.
FAULTY = """
import ctypes, mmap, signal, sqlite3, struct, sys
db = sqlite3.connect(sys.argv[1], 60, isolation_level=None)
with open(sys.argv[1] + "-marmot-slot", "r+b") as slot:
    word = ctypes.c_uint64.from_buffer(mmap.mmap(slot.fileno(), 4096), 216)
db.execute("BEGIN IMMEDIATE")
while not word.value & 1 << 28:
    db.execute("PRAGMA user_version = 1")
    db.execute("COMMIT")
    db.execute("BEGIN IMMEDIATE")
line = next(line for line in open("/proc/self/maps") if "marmot-chain" in line)
session, records = word.value >> 32, word.value & 0x0FFFFFFF
record = struct.pack("=QQIIII", 0, 0, session, 0, 0, 0)
ctypes.memmove(int(line.split("-")[0], 16) + 48 + 32 * (records % 64), record, 32)
word.value = 1 << 31 | records + 1
signal.pause()
"""


@unittest.skipIf(marmot.VIA, "system calls alone make no chains")
class DirectTurns(Case):
    def begin(self, writers, program=marmot.MARMOT):
        self.nodes = self.cluster(3, start=False)
        for node in self.nodes.nodes:
            node.program = program
        marmot.make_database(self.nodes[1].path(), SCHEMA)
        self.nodes.start()
        self.folder, self.lists = self.nodes.folder, []
        return [self.writer() for _ in range(writers)]

    def writer(self, source=WRITER, library=marmot.PRELOAD):
        name = f"w{len(self.lists)}"
        self.lists.append(self.folder / name)
        self.lists[-1].touch()
        arguments = [self.nodes[1].path(), name, self.folder / "stop", self.lists[-1]]
        program = marmot.spawn(
            [marmot.PYTHON, "-c", source, *arguments],
            env=marmot.environment(False, LD_PRELOAD=library),
            stdout=subprocess.PIPE,
        )
        self.addCleanup(program.communicate)
        self.addCleanup(program.kill)
        return program

    def acknowledged(self):
        return {name for f in self.lists for name in f.read_text().split("\n")[:-1]}

    def await_commits(self, count):
        goal = len(self.acknowledged()) + count
        self.assertTrue(marmot.eventually(lambda: len(self.acknowledged()) >= goal, 60))

    def finish(self, programs):
        """Checks all copies, and returns the number of failed commits."""
        (self.folder / "stop").touch()
        reports = [p.communicate(timeout=90)[0].split() for p in programs]
        self.assertEqual([p.returncode for p in programs], [0] * len(programs))
        self.has_buffer = [int(shares) for _, shares in reports]
        self.assertIn(1, self.has_buffer)
        self.assertSamePages(self.nodes)
        self.assertIntact(self.nodes[2])
        with marmot.Session(self.nodes[2].path()) as session:
            rows = session.sql("SELECT name, n FROM t ORDER BY id")
        self.assertEqual([n for _, n in rows], list(range(1, len(rows) + 1)))
        self.assertEqual(self.acknowledged() - {name for name, _ in rows}, set())
        return sum(int(failures) for failures, _ in reports)

    def test_killed_and_suspended_writers_fail_no_other_commit(self):
        programs = self.begin(8)
        for _ in range(12):
            self.await_commits(200)
            programs[1].send_signal(signal.SIGSTOP)
            time.sleep(0.06)
            programs[1].send_signal(signal.SIGCONT)
            programs.pop(0).kill()
            programs.append(self.writer())
        self.await_commits(1000)
        self.assertEqual(self.finish(programs), 0)

    def test_no_acknowledged_commit_is_lost_with_the_node(self):
        programs = self.begin(8)
        for _ in range(3):
            self.await_commits(500)
            self.nodes[1].kill()
            self.nodes[1].start()
        self.await_commits(1000)
        self.finish(programs)

    def test_an_invalid_record_ends_only_its_session(self):
        programs = self.begin(4)
        faulty = self.writer(FAULTY)
        self.nodes[1].wait_log(
            rf"session_dropped db=main pid={faulty.pid} .*invalid transaction"
        )
        self.await_commits(500)
        self.assertEqual(self.finish(programs), 0)

    def check_writer_without_buffer(self, program, library):
        self.begin(0, program)
        programs = [self.writer(STARVED, library)]
        self.await_commits(2)
        programs += [self.writer(library=library) for _ in range(3)]
        self.await_commits(500)
        before = self.lists[0].read_text().count("\n")
        self.assertTrue(marmot.eventually(lambda: self.lists[0].read_text().count("\n") > before + 20))
        self.assertEqual(self.finish(programs), 0)
        self.assertEqual(self.has_buffer[0], 0)

    def test_a_writer_without_the_buffer_gets_the_ordinary_lock(self):
        self.check_writer_without_buffer(marmot.MARMOT, marmot.PRELOAD)

    @needs_release
    def test_a_released_library_without_the_buffer_gets_the_ordinary_lock(self):
        self.check_writer_without_buffer(marmot.MARMOT, marmot.RELEASE / marmot.PRELOAD.name)

    @needs_release
    def test_a_released_node_serves_a_writer_without_the_buffer(self):
        self.check_writer_without_buffer(marmot.RELEASE / "marmot", marmot.PRELOAD)

    @needs_release
    def test_pages_that_a_released_node_sends_in_the_socket_are_declined(self):
        """That node sends CHAIN to writers that began to wait while no local program wrote."""
        self.begin(0, marmot.RELEASE / "marmot")
        remote = self.nodes.session(2, busy_ms=20000)
        remote.sql("BEGIN IMMEDIATE")
        programs = [self.writer() for _ in range(4)]
        self.assertTrue(marmot.eventually(
            lambda: ask(self.nodes[1], "/status").json()["databases"][0]["writing"]["waiting"] == 4))
        remote.sql("COMMIT")
        self.await_commits(500)
        self.assertEqual(self.finish(programs), 0)
