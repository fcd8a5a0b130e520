"""The -shm is deleted during a write transaction, and the node then crashes.

The restarted node cannot see the program's lock, and appends to the same -wal.
"""

import os
import signal

import failpoints
import marmot

INSERT = "INSERT INTO rows VALUES(?, 1)"
TAGS = "SELECT tag FROM rows ORDER BY rowid"


class SplitIndex(failpoints.FailCase):
    def split(self, cluster, tags):
        """Afterwards node 1 has appended a commit of node 2, and shows `tags`."""
        node = cluster[1]
        node.process.send_signal(signal.SIGSTOP)
        os.unlink(node.path() + "-shm")
        node.kill()
        node.start().wait_ready()
        self.writes(cluster.session(2), "INSERT INTO rows VALUES('new', 1)")
        self.assertSees(node, [(tag,) for tag in tags], TAGS)

    def check_copy(self, cluster, tags):
        """This reads only once, so a later repair cannot hide wrong rows."""
        with marmot.Session(cluster[1].path()) as reader:
            self.assertEqual(reader.sql(TAGS), [[tag] for tag in tags])
        self.assertSamePages(cluster)

    def test_an_open_transaction_does_not_overwrite_newer_commits(self):
        cluster = self.rows_cluster(3)
        old = cluster.session(1)
        self.writes(old, "INSERT INTO rows VALUES('before', 1)")
        old.sql("BEGIN IMMEDIATE")
        old.sql(INSERT, "old")
        self.split(cluster, ["before", "new"])
        with self.assertRaises(marmot.SqlError):
            old.sql("COMMIT")
        self.check_copy(cluster, ["before", "new"])

    def test_an_accepted_transaction_does_not_write_its_commit_frame(self):
        cluster = self.rows_cluster(3)
        old, armed = self.fail_session(cluster, cluster[1], "guest.committed:1:pause")
        self.writes(old, "INSERT INTO rows VALUES('before', 1)")
        armed.on()
        old.send("sql", sql="INSERT INTO rows VALUES('old', 1)")
        self.assertTrue(marmot.eventually(lambda: failpoints.is_stopped(old.process)))
        self.split(cluster, ["before", "old", "new"])
        old.process.send_signal(signal.SIGCONT)
        with self.assertRaisesRegex(marmot.SqlError, "disk I/O error"):
            old.receive()
        self.check_copy(cluster, ["before", "old", "new"])
