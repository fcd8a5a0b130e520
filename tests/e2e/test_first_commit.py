"""The write lock of a database that has no content yet."""

import select

from test_reads import ReadsCase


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
