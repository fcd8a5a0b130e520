"""The write lock of a database that has no content yet."""

import os
import select
import signal

import failpoints
import marmot
from reads import ReadsCase

import pane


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
