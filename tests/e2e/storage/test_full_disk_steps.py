"""The disk of one host runs out at each step that creates or grows a file.

Each round leaves a few more pages or inodes free than the one before, so that
the same operations fail at a later step. Needs root, to mount a tmpfs.
"""

import contextlib
import os
import subprocess
import sys

import marmot
import tenants
from file_calls import PRELUDE, DirectoryCase, count, plain_file
from small_disk import SmallDisk

# Each step may fail on the full disk, and is repeated when there is space.
STEPS = """
def fill(name):
    db = sqlite3.connect(name, timeout=patience, isolation_level=None)
    db.executescript("BEGIN IMMEDIATE; CREATE TABLE IF NOT EXISTS t(a); DELETE FROM t;"
                     + "INSERT INTO t VALUES(randomblob(3000));" * 5 + "COMMIT")
    db.close()
def move(source, target):
    if os.path.exists(source):
        os.rename(source, target)
def remove(name):
    if os.path.exists(name):
        os.remove(name)
steps = [
    lambda: fill(f"new{k}.db"),
    lambda: held.execute("REPLACE INTO t(rowid, a) VALUES(1, randomblob(20000))"),
    lambda: move(f"old{k}.db", f"moved{k}.db"),
    lambda: move(f".staged{k}.tmp", f"imported{k}.db"),
    lambda: remove(f"gone{k}.db"),
]
held = sqlite3.connect("a.db", timeout=0.3, isolation_level=None)
held.execute("SELECT * FROM t").fetchall()
import time
print(flush=True)
for patience in 0.3, 20:
    input()
    end = time.monotonic() + patience
    for step in steps:
        while True:
            try:
                step()
                break
            except (OSError, sqlite3.Error):
                if patience < 1:
                    break
                if time.monotonic() > end:
                    raise
                time.sleep(0.1)
    print(flush=True)
"""


class FullDisk(DirectoryCase):
    injects_failures = True

    def start_on_small_disk(self, with_log):
        """Node 3 gets a small disk for its databases, and perhaps for its Raft log."""
        flags = ["-shards", 1, "-db-exclude", "*.tmp"]
        self.nodes = self.cluster(3, databases=(), flags=flags, start=False)
        node = self.nodes[3]
        node.log_path = self.nodes.folder / "log3"
        if not with_log:
            node.raft = self.nodes.folder / "raft3"
        self.disk = SmallDisk(node.folder, "160m,nr_inodes=5000")
        self.addCleanup(self.disk.close)
        for node in self.nodes.nodes:
            tenants.use_folder(node)
        self.nodes.start()
        self.program("build('a.db', 5).close()")
        self.assertRows("a.db", 5)

    @contextlib.contextmanager
    def pages_left(self, pages):
        self.disk.fill(pages * 4096)
        yield
        self.disk.free()

    @contextlib.contextmanager
    def inodes_left(self, inodes):
        fillers = [
            self.disk.folder / f"filler{n}"
            for n in range(os.statvfs(self.disk.folder).f_ffree - inodes)
        ]
        for filler in fillers:
            with contextlib.suppress(OSError):
                filler.touch()
        yield
        for filler in fillers:
            filler.unlink(missing_ok=True)

    def run_steps(self, program):
        print(file=program.stdin, flush=True)
        if program.stdout.readline() != "\n":
            self.fail(f"the program ended with {program.wait()}: {program.stderr.read()}")

    def check_round(self, k, full, library, restart=False):
        self.program(f"build('old{k}.db', 2).close(); build('gone{k}.db', 1).close()")
        self.assertRows(f"old{k}.db", 2)
        self.assertRows(f"gone{k}.db", 1)
        plain_file(self.path(f".staged{k}.tmp", 3), 3)
        plain_file(self.path("../fetched"), 4)
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        command = [sys.executable, "-c", f"{PRELUDE}k = {k}{STEPS}", self.path("", 3)]
        env = marmot.environment(True, LD_PRELOAD=library)
        with marmot.spawn(command, env=env, text=True, **pipes) as program:
            self.assertEqual(program.stdout.readline(), "\n")
            with full:
                if restart:
                    self.nodes[3].kill()
                    self.nodes[3].start()
                self.program(f"os.rename('../fetched', 'fetched{k}.db')")
                self.program(f"build('remote{k}.db', 6).close()")
                self.run_steps(program)
            if not self.nodes[3].running():
                self.nodes[3].start()  # A service manager would do this.
            self.run_steps(program)
        expected = {"new": 5, "moved": 2, "imported": 3, "fetched": 4, "remote": 6}
        for name, rows in {**expected, "old": None, "gone": None}.items():
            self.assertRows(f"{name}{k}.db", rows)

    def check(self, limit, amounts, with_log=False, restart=False):
        self.start_on_small_disk(with_log)
        libraries = marmot.PRELOAD, marmot.alone(marmot.PRELOAD, self.nodes.folder)
        for k, amount in enumerate(amounts):
            self.check_round(k, limit(amount), libraries[k % 2], restart)
        healthy = marmot.eventually(lambda: self.health(3)["status"] in ("ok", "leader"))
        self.assertTrue(healthy, self.health(3))
        self.assertEqual(count(self.path("a.db", 3)), 5)
        self.assertNotRegex(self.nodes[3].log(whole=True), "files_changed")
        self.assertEqual(list(self.path("", 3).glob("*.replaced-*")), [])
        for node in self.nodes.nodes:
            self.assertBecomes(lambda node=node: self.temporary_databases(node), [])

    def temporary_databases(self, node):
        names = (path.name for path in self.path("", node.id).glob(".incoming-*"))
        return [name for name in names if ".dropped-" not in name]

    def test_few_pages(self):
        self.check(self.pages_left, (0, 1, 9))

    def test_few_inodes(self):
        self.check(self.inodes_left, (0, 3))

    def test_the_node_keeps_trying_to_create_a_wal(self):
        self.start_on_small_disk(with_log=False)
        node, wal = self.nodes[3], self.path("a.db-wal", 3)
        node.stop()
        wal.unlink(missing_ok=True)
        wal.symlink_to("missing/wal")  # SQLite fails as it does without a free inode.
        node.start().wait_log("refused db=a.db")
        self.assertIn("input/output error", self.health(3)["why"])
        wal.unlink()
        node.wait_log("ready db=a.db")

    def test_a_rename_keeps_its_source_if_the_member_file_does_not_fit(self):
        self.nodes = self.cluster(1, databases=(), flags=["-shards", 1], start=False)
        tenants.use_folder(self.nodes[1])
        self.disk = SmallDisk(self.nodes[1].raft)
        self.addCleanup(self.disk.close)
        self.nodes.start()
        self.program("build('a.db', 5).close()")
        source = self.path("../source")
        plain_file(source, 3)
        with self.pages_left(0):
            error = self.program("print(error_of(os.rename, '../source', 'a.db'))")
            self.assertEqual(error, ["ENOSPC"])
            self.assertEqual(count(source), 3)
            self.assertRows("a.db", 5)
        self.program("os.rename('../source', 'a.db')")
        self.assertRows("a.db", 3)
        self.assertBecomes(lambda: self.temporary_databases(self.nodes[1]), [])

    @marmot.expensive
    def test_each_number_of_pages(self):
        self.check(self.pages_left, [n // 2 for n in range(100)])

    @marmot.expensive
    def test_each_number_of_inodes(self):
        self.check(self.inodes_left, [n // 2 for n in range(50)])

    @marmot.expensive
    def test_the_raft_log_is_on_the_same_disk(self):
        self.check(self.pages_left, range(0, 60, 3), with_log=True)

    @marmot.expensive
    def test_the_node_starts_on_the_full_disk(self):
        self.check(self.pages_left, range(0, 40, 3), restart=True)
