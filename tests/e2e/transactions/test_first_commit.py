"""The first transaction of a database that has no content yet."""

import os
import pathlib
import re
import select
import signal

import failpoints
import marmot
from methods import METHODS, session_with
from reads import ReadsCase

import pane

MB = 1 << 20
# One statement creates 40 MB, which is ten times what the library keeps in memory.
LARGE_TABLE = """CREATE TABLE t AS
WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 400)
SELECT i, printf('%.*c', 100000, char(65 + i % 26)) AS body FROM n"""
INTACT_ROWS = "SELECT count(*) FROM t WHERE body = printf('%.*c', 100000, char(65 + i % 26))"


def peak_bytes(session):
    status = pathlib.Path(f"/proc/{session.process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024


class FirstCommit(ReadsCase):
    def test_a_compiled_in_sqlite_gets_the_lock_after_a_rollback(self):
        cluster = self.cluster(3, databases=("near", "far"), flags=("-shards", 2))
        for name, node in ("near", 1), ("far", 2):
            holder = cluster.session(node, name, busy_ms=20000)
            holder.sql("BEGIN IMMEDIATE")
            waiter = self.compiled_in(cluster, 1, name=name, busy_ms=20000)
            waiter.sql("SELECT 1")
            waiter.send("sql", sql="CREATE TABLE t(a)", parameters=[])
            answered, _, _ = select.select([waiter.process.stdout], [], [], 1.5)
            self.assertFalse(answered, name)
            holder.sql("ROLLBACK")
            self.assertEqual(waiter.receive(), [])


class LargeFirstCommit(ReadsCase):
    def test_it_needs_little_memory_with_every_method(self):
        for method in METHODS:
            with self.subTest(method):
                cluster = self.cluster(1)
                session = session_with(self, method, cluster[1].path(), busy_ms=20000)
                session.sql("SELECT 1")
                before = peak_bytes(session)
                for statement in "BEGIN", LARGE_TABLE, "ROLLBACK", LARGE_TABLE:
                    session.sql(statement)
                self.assertLess(peak_bytes(session) - before, 15 * MB)
                session.sql("INSERT INTO t VALUES(0, '')")
                self.assertSees(cluster[1], [(400,)], INTACT_ROWS)
                self.assertIntact(cluster[1])
                session.close()
                cluster.stop()

    def test_vacuum_into_reaches_the_other_host(self):
        cluster = self.cluster(2)
        source = cluster.folder / "source.db"
        marmot.make_database(source, LARGE_TABLE)
        marmot.cli(source, f"VACUUM INTO '{cluster[1].path()}'", timeout_ms=20000)
        for node in cluster.nodes:
            self.assertSees(node, [(400,)], INTACT_ROWS)
        self.assertSameFiles(cluster)


class DeletedAtOnce(failpoints.FailCase):
    def test_a_delete_that_overtakes_the_unlock_is_undone(self):
        cluster = self.cluster(3, flags=("-shards", 2))
        node = cluster[1]
        creator, armed = self.fail_session(
            cluster, node, "guest.created:1:pause", busy_ms=20000
        )
        armed.on()
        creator.send("sql", sql="CREATE TABLE t AS SELECT 'old'", parameters=[])
        self.assertTrue(
            marmot.eventually(lambda: failpoints.is_stopped(creator.process), 30)
        )
        os.unlink(node.path())
        pane.leaders(node)  # The node has read the event when it answers.
        creator.process.send_signal(signal.SIGCONT)
        creator.receive()
        creator.close()
        node.wait_log("W files_changed")
        self.assertSees(node, [("old",)], "SELECT * FROM t")
        cluster.session(1, busy_ms=20000).sql("INSERT INTO t VALUES('new')")
        for each in cluster.nodes:
            self.assertSees(each, [("old",), ("new",)], "SELECT * FROM t")
