"""A disk without room. Needs to mount a small tmpfs: root."""

import os

import marmot
from case import Case
from pane import status
from small_disk import SIZE, SmallDisk

COUNT = "SELECT count(*) FROM rows"


class FullDisk(Case):
    injects_failures = True

    def small(self, cluster, node_id, size=SIZE):
        # A log on the full disk would lose the lines that the test waits for.
        cluster[node_id].log_path = cluster.folder / f"log{node_id}"
        disk = SmallDisk(os.path.dirname(cluster[node_id].path()), size)
        self.addCleanup(disk.close)
        return disk

    def fill_until_refused(self, disk, session):
        """The log's pre-written blocks take a while to fill."""
        for i in range(400):
            disk.fill()
            try:
                session.sql("INSERT INTO blobs VALUES(randomblob(200000))")
            except marmot.SqlError as failed:
                return failed
        self.fail("a full disk was never noticed")

    def has_room(self, session):
        try:
            session.sql("INSERT INTO blobs VALUES(2)")
        except marmot.SqlError as failed:
            self.assertIn(failed.name, ("SQLITE_FULL", "SQLITE_BUSY",
                                        "SQLITE_ABORT_ROLLBACK"), str(failed))
            return False
        return True

    def test_a_full_disk_refuses_writes_and_recovers(self):
        """SQLITE_FULL with the way out; reads and the other nodes go on; with
        room again so does this one, without a restart."""
        cluster = self.cluster(3, start=False)
        # The reserve and the ring take 96 MiB. The 20 MB of rows can be in the
        # database, in the log and in both their WALs at once.
        disk = self.small(cluster, 2, "200m")
        cluster.start()
        session = cluster.session(2, busy_ms=5000)
        session.script("CREATE TABLE blobs(b); INSERT INTO blobs VALUES(0)")
        failed = self.fill_until_refused(disk, session)
        self.assertIn(failed.name, ("SQLITE_FULL", "SQLITE_IOERR"),
                      str(failed))
        other = cluster.session(1, busy_ms=20000)
        for _ in range(100):
            other.sql("INSERT INTO blobs VALUES(randomblob(200000))")
        cluster[2].wait_log(r"disk_full .*no disk space")
        # The ring has room for these commits. The log fails when it copies them.
        self.assertTrue(marmot.eventually(
            lambda: "no space on the disk" in session.value("PRAGMA marmot_status")))
        self.assertGreater(session.value("SELECT count(*) FROM blobs"), 0)
        refused = self.assertRefused(
            session, "INSERT INTO blobs VALUES(1)", "SQLITE_FULL")
        self.assertIn("full", str(refused))
        self.assertRegex(session.value("PRAGMA marmot_status"),
                         "no space on the disk .* free at least 64 MB")
        disk.free()
        self.assertTrue(marmot.eventually(lambda: self.has_room(session)))
        count = session.value("SELECT count(*) FROM blobs")
        for node in cluster.nodes:
            self.assertSees(node, [(count,)], "SELECT count(*) FROM blobs")
        self.assertSamePages(cluster)
        cluster.close_sessions()

    def test_only_the_disk_of_the_database_is_full(self):
        """The log has room, so the node knows of all that is committed, and
        its file does not get it: programs are told, health says so, the other
        nodes go on, and so does this one when there is room."""
        cluster = self.cluster(3, start=False)
        cluster[2].raft = cluster.folder / "raft2"
        disk = SmallDisk(str(cluster[2].folder), "20m")
        self.addCleanup(disk.close)
        cluster.start()
        other = cluster.session(1, busy_ms=20000)
        other.sql("CREATE TABLE blobs(b)")
        self.assertSees(cluster[2], [(0,)], "SELECT count(*) FROM blobs")
        disk.fill()
        for _ in range(20):
            other.sql("INSERT INTO blobs VALUES(randomblob(500000))")
        self.assertTrue(marmot.eventually(
            lambda: "is full" in str(status(cluster[2])["health"])))
        session = cluster.session(2, busy_ms=200)
        self.assertRefused(session, "INSERT INTO blobs VALUES(1)",
                           "SQLITE_FULL")
        self.assertRegex(session.value("PRAGMA marmot_status"),
                         "the disk of .* is full, .* Free some space")
        disk.free()
        self.assertTrue(marmot.eventually(lambda: self.has_room(session)))
        count = session.value("SELECT count(*) FROM blobs")
        self.assertGreater(count, 20)
        for node in cluster.nodes:
            self.assertSees(node, [(count,)], "SELECT count(*) FROM blobs")
        self.assertTrue(marmot.eventually(
            lambda: status(cluster[2])["health"]["why"] is None))
        cluster.close_sessions()
        self.assertEqual(cluster.stop(), [0, 0, 0])

    def test_a_node_starts_and_stops_on_a_full_disk(self):
        cluster = self.cluster(3, start=False)
        disk = self.small(cluster, 2)
        cluster.start()
        cluster.session(1).script("CREATE TABLE blobs(b)")
        cluster[2].stop()
        os.unlink(cluster[2].path() + "-shm")  # It has disk space.
        disk.fill()
        cluster[2].start().wait_log("disk_full")
        self.writes(cluster.session(1), "INSERT INTO blobs VALUES(1)")
        cluster[2].stop()
        disk.free()
        cluster[2].start().wait_ready()
        self.assertSees(cluster[2], [(1,)], "SELECT count(*) FROM blobs")
