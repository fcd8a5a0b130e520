"""marmot run skips work where it can, and still finds the managed files."""

import os
import pathlib
import tempfile
import unittest

import marmot
from case import ROWS, Case
from methods import SUPERVISED, session_with

PRELUDE = """
import glob, os, re, sys
def of_supervisor(key):
    threads = glob.glob(f"/proc/{os.getppid()}/task/*/status")
    return [re.search(rf"^{key}:\\s+(\\S+)", open(t).read(), re.M)[1] for t in threads]
def use_file(path):
    open(path, "w+").close()
    os.rename(path, path + "2")
    os.unlink(path + "2")
"""
COUNT_BUSY_THREADS = """
for _ in range(1000):
    use_file(sys.argv[1])
kinds = map(of_supervisor, ("voluntary_ctxt_switches", "nonvoluntary_ctxt_switches"))
print(sum(int(a) + int(b) > 300 for a, b in zip(*kinds)))
"""
COMMIT_WITHOUT_LOCKS = """
page = open(sys.argv[1], "rb").read(4096)
for path in sys.argv[2:]:
    try:
        os.pwrite(os.open(path, os.O_RDWR | os.O_CREAT), page, 0)
        print("written")
    except OSError:
        print("refused")
"""
REUSE_DESCRIPTOR = """
import sqlite3
db = sqlite3.connect(sys.argv[1], timeout=30, isolation_level=None)
db.execute("INSERT INTO rows VALUES('a', 1)")
(wal,) = (int(n) for n in os.listdir("/proc/self/fd")
          if os.path.realpath(f"/proc/self/fd/{n}").endswith("-wal"))
db.close()
os.dup2(os.open(sys.argv[2], os.O_WRONLY | os.O_CREAT), wal)
os.write(wal, b"unrelated")
"""
LAST_READ_MARK = slice(116, 120)  # These bytes of the -shm belong to READ4.


class Shortcuts(Case):
    def setUp(self):
        made = tempfile.TemporaryDirectory(prefix="marmot-run-")
        self.directory = pathlib.Path(self.enterContext(made))

    def python(self, launcher, script, *arguments):
        done = marmot.run([*launcher, marmot.PYTHON, "-Sc", PRELUDE + script, *arguments])
        self.assertEqual(done.returncode, 0, done.stdout)
        return [line for line in done.stdout.splitlines() if not line.startswith("marmot:")]

    def commit(self, launcher, *paths):
        template = self.directory / "template"
        marmot.make_database(template, ROWS)
        template.chmod(0o644)
        return self.python(launcher, COMMIT_WITHOUT_LOCKS, template, *paths)

    def claim(self):
        claimed = self.directory / "claimed"
        claimed.mkdir()
        (claimed / ".marmot-claim").touch()
        return claimed

    def test_a_program_with_the_library_is_not_stopped(self):
        launcher = marmot.MARMOT, "run", "--"
        self.assertEqual(self.python(launcher, COUNT_BUSY_THREADS, self.directory / "a"), ["0"])

    def test_one_thread_answers_consecutive_calls(self):
        self.assertEqual(self.python(SUPERVISED, COUNT_BUSY_THREADS, self.directory / "a"), ["1"])

    def test_another_file_can_reuse_the_descriptor_of_a_wal(self):
        other = self.directory / "other"
        self.python(SUPERVISED, REUSE_DESCRIPTOR, self.rows_cluster(1)[1].path(), other)
        self.assertEqual(other.read_text(), "unrelated")

    def test_only_the_automatic_checkpoint_stops_at_the_last_read_mark(self):
        path = self.rows_cluster(1)[1].path()
        writer, reader = (session_with(self, m, path) for m in ("supervised", "shared"))
        reader.script("BEGIN; SELECT * FROM rows")  # The node cannot reset the WAL.
        writer.sql("INSERT INTO rows VALUES(zeroblob(1000 * 4096), 0)")

        def mark_after_commit():
            writer.sql("INSERT INTO rows VALUES('a', 1)")
            return pathlib.Path(f"{path}-shm").read_bytes()[LAST_READ_MARK]

        # A checkpoint that had got the lock would have cleared the mark.
        self.assertBecomes(mark_after_commit, bytes(4))
        reader.sql("COMMIT")
        self.assertEqual(writer.sql("PRAGMA wal_checkpoint(TRUNCATE)"), [[0, 0, 0]])

    def test_a_symbolic_link_does_not_hide_a_claim(self):
        link = self.directory / "link"
        link.symlink_to(self.claim() / "new.db")
        results = self.commit(SUPERVISED, link, self.directory / "other.db")
        self.assertEqual(results, ["refused", "written"])

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_a_claim_or_mark_that_only_the_program_can_read_counts(self):
        claimed, marked, other = self.claim(), self.directory / "a", self.directory / "b"
        self.directory.chmod(0o755)
        for path in claimed, marked, other:
            path.touch()
            path.chmod(0o700)
            os.chown(path, 65534, 65534)
        os.setxattr(marked, "user.marmot", b"0 a")
        launcher = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", *SUPERVISED]
        launcher += ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
        results = self.commit(launcher, claimed / "new.db", marked, other)
        self.assertEqual(results, ["refused", "refused", "written"])
