"""A check that fails proves neither that a file is corrupt nor that it is absent."""

import os
import unittest

import marmot
import skips
from case import ROWS, Case

COUNT = "SELECT count(*) FROM rows"
INSERT = "INSERT INTO rows VALUES('row', random())"
DEBIAN_13 = marmot.ROOT / "build" / "sqlite-3.46.1"


@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class MistakenForCorrupt(Case):
    """With SQLite 3.46.1, release 0.5.0 replaces an intact log at each start."""

    def upgrade(self, size, stop):
        self.assertTrue(DEBIAN_13.exists(), "run scripts/build-sqlite")
        cluster = self.cluster(size, start=False)
        marmot.make_database(cluster[1].path(), ROWS)
        self.use_release(cluster.nodes, marmot.release("0.5.0"))
        for node in cluster.nodes:
            node.env = {"LD_LIBRARY_PATH": DEBIAN_13}
        session = cluster.start().session(1)
        for _ in range(30):
            self.writes(session, INSERT)
        cluster.close_sessions()
        stop(cluster)
        for node in cluster.nodes:
            for _ in range(10):
                self.assertExits(node.start(), "integrity check")
            self.assertEqual(len(list(node.raft.glob("corrupt-*"))), 20)
        self.use_release(cluster.nodes)
        self.writes(cluster.start().session(size), INSERT)
        for node in cluster.nodes:
            self.assertSees(node, [(31,)], COUNT)
            self.assertIn("log_reinstated", node.log())
            self.assertNotRegex(node.log(), "log_corrupt|changed_alone|kept_aside")
            self.assertEqual(list(node.raft.glob("corrupt-*")), [])

    @staticmethod
    def crash(cluster):
        """Loses the unsynced WALs too, so that only store.ring has the rows."""
        for node in cluster.nodes:
            node.kill()
            os.unlink(node.path() + "-wal")
            os.unlink(node.path() + "-shm")

    def test_a_stopped_node(self):
        self.upgrade(1, marmot.Cluster.stop)

    def test_a_crashed_node(self):
        self.upgrade(1, self.crash)

    def test_a_stopped_cluster(self):
        self.upgrade(3, marmot.Cluster.stop)

    def test_a_crashed_cluster(self):
        self.upgrade(3, self.crash)


class UnreadableFiles(Case):
    """Permissions do not stop root, so a directory or a link takes a file's place."""

    def stopped_node(self):
        node = self.rows_cluster(1)[1]
        node.stop()
        return node

    def assertNotAttached(self, node, pattern):
        node.wait_log(f"not_attached db=main .*{pattern}")
        self.assertEqual(node.wait_ready().stop(), 0)
        self.assertNotIn("ready db=main", node.log())

    def test_an_unreadable_state_file_stops_the_start_or_its_database(self):
        node = self.stopped_node()
        for name in "databases", "main.order", "main.member", "old.member", "members":
            path = node.raft / name
            path.unlink(missing_ok=True)
            path.mkdir()
            check = self.assertNotAttached if "." in name else self.assertExits
            check(node.start(), "cannot read .*: Is a directory")
            path.rmdir()

    def test_a_corrupt_state_file_is_named(self):
        node = self.stopped_node()
        for name in "databases", "main.member":
            (node.raft / name).write_text("junk\n")
            check = self.assertNotAttached if "." in name else self.assertExits
            check(node.start(), f"{name} is corrupt; ")
            self.assertEqual((node.raft / name).read_text(), "junk\n")
            (node.raft / name).unlink()
        node.start().wait_log("ready db=main")

    def test_cleanup_keeps_what_it_cannot_read(self):
        node = self.stopped_node()
        for name in "databases", "other.member":
            (node.raft / name).unlink(missing_ok=True)
            (node.raft / name).mkdir()
            done = marmot.run(node.command("-cleanup"))
            self.assertRegex(done.stdout, f"cannot read .*{name}.*nothing was changed")
            self.assertTrue((node.raft / "store.db").exists())
            (node.raft / name).rmdir()

    def test_an_unreadable_journal_may_be_hot(self):
        node = self.stopped_node()
        os.symlink("main.db-journal", node.path() + "-journal")
        self.assertNotAttached(node.start(), "symbolic links")


class FailingStat(Case):
    injects_failures = True

    def setUp(self):
        if skips.static_node():
            self.skipTest("a static node ignores LD_PRELOAD")
        self.nodes = self.cluster(1, databases=(), start=False)
        self.node = self.nodes[1]
        self.link = self.nodes.folder / "failing"
        library = self.nodes.folder / "failing_stat.so"
        source = marmot.ROOT / "tests/e2e/storage/failing_stat.c"
        built = marmot.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, source])
        self.assertEqual(built.returncode, 0, built.stdout)
        self.node.env = {"LD_PRELOAD": library, "FAILING_LINK": self.link}
        self.nodes.flags = ["-db-dir", self.node.folder]
        marmot.make_database(self.node.path(), ROWS)
        self.node.start().wait_log("ready db=main")
        self.writes(self.nodes.session(1), INSERT)

    def refuses_writes_and_repairs_nothing(self, suffix):
        self.link.symlink_to(self.node.path() + suffix)
        with self.assertRaises(marmot.SqlError):
            self.nodes.session(1, busy_ms=1500).sql(INSERT)
        self.node.wait_log("(?s)(injected EIO.*){4}")
        self.link.unlink()
        self.writes(self.nodes.session(1), INSERT)
        self.assertSees(self.node, [(2,)], COUNT)
        self.assertNotIn("files_changed", self.node.log())

    def test_the_database_is_not_taken_for_deleted(self):
        self.refuses_writes_and_repairs_nothing("")

    def test_the_wal_is_not_taken_for_deleted(self):
        self.refuses_writes_and_repairs_nothing("-wal")

    def test_a_stop_keeps_the_commits_in_the_wal(self):
        self.link.symlink_to(self.node.path())
        self.node.stop()
        self.assertEqual(marmot.read_plain(self.node.path(), COUNT), [(1,)])
