"""The error code of a failed COMMIT tells what became of the transaction."""

import signal
import subprocess
import unittest

import failpoints
import marmot
from case import ROWS
from failpoints import ALL, FailCase

# Python has no name for MARMOT_IOERR_PARTIAL, so this program checks the number.
TWO_DATABASES = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
db.execute("ATTACH ? AS other", (sys.argv[2],))
db.executescript('''BEGIN IMMEDIATE; INSERT INTO main.rows VALUES('main', 1);
                    INSERT INTO other.rows VALUES('other', 1)''')
try:
    db.execute("COMMIT")
except sqlite3.Error as error:
    sys.exit(error.sqlite_errorcode != 10 | 201 << 8)
sys.exit(2)
"""

WITH_LOCAL = """
import sqlite3, sys
db = sqlite3.connect(":memory:", timeout=20, isolation_level=None)
paths = {"local": sys.argv[2], "shared": sys.argv[3]}
for name in sorted(paths, reverse=sys.argv[1] == "shared"):
    db.execute(f"ATTACH ? AS {name}", (paths[name],))
db.executescript('''BEGIN; CREATE TABLE m(a); CREATE TEMP TABLE t(a);
    INSERT INTO local.rows VALUES('a', 1); INSERT INTO shared.rows VALUES('a', 1)''')
print("written", flush=True)
input()
try:
    db.execute("COMMIT")
except sqlite3.Error as error:
    print(error.sqlite_errorcode, *db.execute("SELECT count(*) FROM local.rows").fetchone())
"""


class CommitErrors(FailCase):
    @unittest.skipIf(marmot.VIA, "a failed write has one code")
    def test_half_of_a_transaction_is_not_reported_as_rolled_back(self):
        """The node dies after the first of two databases has committed."""
        cluster = self.cluster(1, databases=("main", "other"), start=False)
        node = cluster[1]
        for name in cluster.databases:
            marmot.make_database(node.path(name), ROWS)
        cluster.start()
        armed = self.armed(node, "guest.shown:1:pause")
        armed.on()
        env = marmot.environment(
            False, LD_PRELOAD=failpoints.BUILD / "libmarmot-preload.so",
            **armed.environment())
        program = marmot.spawn([marmot.PYTHON, "-c", TWO_DATABASES, node.path(),
                                node.path("other")], env=env)
        self.addCleanup(program.kill)
        self.assertTrue(marmot.eventually(lambda: failpoints.is_stopped(program)))
        node.kill()
        program.send_signal(signal.SIGCONT)
        self.assertEqual(program.wait(30), 0)
        node.start().wait_ready()
        self.assertSees(node, [("main", 1)], ALL)
        self.assertSees(node, [], ALL, "other")

    @unittest.skipIf(marmot.VIA, "a failed write has one code")
    def test_a_commit_to_an_unreplicated_database_is_not_reported_as_rolled_back(self):
        cluster = self.rows_cluster(1)
        node = cluster[1]
        for journal, first, expected in (("wal", "local", "51466 1"), ("delete", "local", "516 0"),
                                         ("wal", "shared", "516 0")):
            local = cluster.folder / f"{journal}-{first}.db"
            marmot.make_database(local, ROWS, journal)
            program = marmot.spawn([marmot.PYTHON, "-c", WITH_LOCAL, first, local, node.path()],
                                   env=marmot.environment(True), text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            self.addCleanup(program.kill)
            self.assertEqual(program.stdout.readline(), "written\n")
            node.kill()
            self.assertEqual(program.communicate("\n", 60)[0].strip(), expected)
            node.start().wait_ready()
        self.assertSees(node, [], ALL)

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_a_released_library_does_not_report_a_conflict_as_busy(self):
        cluster = self.rows_cluster(3, flags=["-idle-seconds", "1"])
        old = cluster.session(1, busy_ms=20000, env={
            "LD_PRELOAD": marmot.RELEASE / "libmarmot-preload.so"})
        old.script("BEGIN IMMEDIATE; INSERT INTO rows VALUES('idle', 1)")
        self.writes(cluster.session(2, busy_ms=20000),
                    "INSERT INTO rows VALUES('rival', 1)")
        with self.assertRaises(marmot.SqlError) as caught:
            old.sql("COMMIT")
        self.assertEqual(caught.exception.name, "SQLITE_ABORT_ROLLBACK")
        self.assertSees(cluster[1], [("rival", 1)], ALL)
