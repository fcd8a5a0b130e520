"""The files of the Raft log are deleted or replaced under a running node."""

import shutil
import time

import marmot
from case import Case

LOST = "was deleted, moved or replaced"


class RaftFiles(Case):
    injects_failures = True

    def test_no_commit_is_acknowledged_after_a_file_is_deleted(self):
        for name in "store.db", "store.db-wal", "store.ring":
            with self.subTest(name):
                cluster = self.cluster(1)
                session = cluster.session(1)
                self.writes(session, "CREATE TABLE t(a)")
                time.sleep(0.05)  # The node then relies on the directory's timestamp.
                self.writes(session, "INSERT INTO t VALUES(0)")
                (cluster[1].raft / name).unlink()
                session.send("sql", sql="INSERT INTO t VALUES(1)", parameters=[])
                self.assertExits(cluster[1], f"{name} {LOST}")
                session.kill()
                rows = marmot.read_plain(cluster[1].path(), "SELECT a FROM t")
                self.assertEqual(rows, [(0,)])

    def test_an_idle_node_exits_and_resumes_with_its_original_directory(self):
        cluster = self.cluster(1)
        node = cluster[1]
        self.writes(cluster.session(1), "CREATE TABLE t AS SELECT 1 AS a")
        original = node.raft.rename(node.folder / "original")
        self.assertExits(node, LOST)
        original.rename(node.raft)
        node.start().wait_ready()
        self.writes(cluster.session(1), "INSERT INTO t VALUES(2)")
        self.assertSees(node, [(1,), (2,)], "SELECT a FROM t")

    def test_a_copy_does_not_count_as_the_open_file(self):
        node = self.cluster(1)[1]
        shutil.copy(node.raft / "store.db", node.raft / "copy")
        (node.raft / "copy").rename(node.raft / "store.db")
        self.assertExits(node, f"store.db {LOST}")
