"""A node that follows without voting."""

from case import Case
from marmot import eventually

import pane


class Replica(Case):
    def test_a_replica_reads_and_does_not_write(self):
        """Rows arrive; a write is refused as on a read-only file."""
        cluster = self.rows_cluster(2, replicas=1)
        writer = cluster.session(1)
        writer.sql("INSERT INTO rows VALUES('a', 1)")
        self.assertSees(cluster[3], [("a", 1)], "SELECT * FROM rows")
        session = cluster.session(3)
        self.assertEqual(session.sql("SELECT * FROM rows"), [["a", 1]])
        refused = self.assertRefused(
            session, "INSERT INTO rows VALUES('b', 2)", "SQLITE_READONLY")
        self.assertIn("attempt to write a readonly database", str(refused))
        self.assertRegex(session.value("PRAGMA marmot_status"), "replica")
        self.assertSamePages(cluster)

    def test_a_replica_notices_that_its_leader_has_lost_the_majority(self):
        """The former leader stays connected, and a replica starts no election."""
        cluster = self.rows_cluster(3, replicas=1)
        self.assertSees(cluster[4], [], "SELECT * FROM rows")

        def leader():
            status = pane.status(cluster[4])
            shard = status["groups"][status["databases"][0]["shard"]]
            return shard["leader"] == shard["preferred"] and shard["leader"]

        survivor = eventually(leader)
        for voter in {1, 2, 3} - {survivor}:
            cluster[voter].kill()
        # Until the leader steps down, each heartbeat makes the lag known again.
        self.assertBecomes(lambda: set(pane.leaders(cluster[survivor]).values()), {None})
        self.assertTrue(eventually(
            lambda: pane.status(cluster[4])["databases"][0]["lag"] is None))
        session = cluster.session(4)  # The replica may still read a late heartbeat.
        self.assertTrue(eventually(
            lambda: "lag=unknown" in session.value("PRAGMA marmot_status")))

    def test_a_replica_does_not_count_for_the_majority(self):
        """With one of two voters gone, the replica is no substitute; without
        the replica, the voters go on."""
        cluster = self.rows_cluster(2, replicas=1)
        cluster[3].kill()
        session = cluster.session(1, busy_ms=1500)
        self.writes(session, "INSERT INTO rows VALUES('a', 1)")
        cluster[3].start().wait_ready()
        self.assertSees(cluster[3], [("a", 1)], "SELECT * FROM rows")
        cluster[2].kill()
        # Until the node notices the loss, it may still grant the write lock.
        self.assertTrue(eventually(lambda: not any(
            g["quorum"] for g in pane.status(cluster[1])["groups"])))
        self.assertRefused(session, "INSERT INTO rows VALUES('b', 1)")
