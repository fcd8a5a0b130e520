"""A commit whose node is killed gets a definite answer after a quick restart,
even if the other nodes have compacted their logs in the meantime. A long busy
timeout prolongs the wait for that answer."""

import signal
import time

import marmot
from case import Case

OTHER_COMMITS = 400
FLAGS = ("-shards", "1", "-max-log-entries", "100")


class Outcome(Case):
    def assertDefinite(self, stopped, busy_database, changes=False):
        """Stop some nodes, commit on node 1 and kill it. Then write to
        `busy_database` until node 1 needs a snapshot."""
        cluster = self.cluster(3, databases=("main", "other"), flags=FLAGS)
        flags = ("-changes", cluster[1].folder / "changes") if changes else ()
        if changes:
            cluster[1].stop()
            cluster[1].start(*flags).wait_ready()
        for name in "main", "other":
            self.writes(cluster.session(2, name), "CREATE TABLE rows(tag, n)")
            self.assertSees(cluster[1], [], "SELECT * FROM rows", name)
        session = cluster.session(1, busy_ms=20000)
        other = cluster.session(2, busy_database, busy_ms=20000)
        session.sql("BEGIN IMMEDIATE")
        session.sql("INSERT INTO rows VALUES('doubt', 1)")
        for node in stopped:
            cluster[node].process.send_signal(signal.SIGSTOP)
        session.send("sql", sql="COMMIT")
        time.sleep(0.3)  # The answer must be definite however far COMMIT got.
        cluster[1].kill()
        for node in set(stopped) - {1}:
            cluster[node].process.send_signal(signal.SIGCONT)
        other.script("INSERT INTO rows VALUES('other', 0);" * OTHER_COMMITS)
        self.wait_compacted(cluster)
        cluster[1].start(*flags)
        try:
            session.receive()
            expected = 1
        except marmot.SqlError as failed:
            self.assertEqual(failed.name, "SQLITE_ABORT_ROLLBACK", str(failed))
            expected = 0
        self.writes(session, "INSERT INTO rows VALUES('doubt', 2)")
        for node in cluster.nodes:
            self.assertSees(node, [(expected + 1,)],
                            "SELECT count(*) FROM rows WHERE tag = 'doubt'")
        self.assertSamePages(cluster)
        self.assertNotIn("unknown_state", cluster[1].log())
        cluster[1].wait_log("behind")

    def test_a_commit_that_never_left_its_node(self):
        self.assertDefinite([1], "main")

    def test_a_commit_that_reached_the_other_nodes(self):
        self.assertDefinite([2, 3], "main")

    def test_a_commit_that_the_change_stream_cannot_get(self):
        self.assertDefinite([2, 3], "main", changes=True)

    def test_a_commit_in_a_database_that_nobody_else_writes(self):
        self.assertDefinite([1], "other")


class LongWait(Case):
    """A commit without a long busy timeout gives up after 10 s, or 13 s if its node is gone."""

    def commit_in_outage(self, stop, start):
        cluster = self.cluster(3, databases=("main", "other"))
        hasty, patient = cluster.session(1, "other"), cluster.session(1, busy_ms=60000)
        for session in hasty, patient:
            self.writes(session, "CREATE TABLE rows(tag, n)")
            session.script("BEGIN IMMEDIATE; INSERT INTO rows VALUES('doubt', 1)")
        for node in cluster.nodes[1:]:
            node.process.send_signal(signal.SIGSTOP)
        for session in hasty, patient:
            session.send("sql", sql="COMMIT")
        time.sleep(0.3)
        stop(cluster[1])
        with self.assertRaises(marmot.SqlError) as failed:
            hasty.receive()
        self.assertTrue(9 < failed.exception.seconds < 20, failed.exception)
        time.sleep(2)
        for node in cluster.nodes[1:]:
            node.process.send_signal(signal.SIGCONT)
        start(cluster[1])
        try:
            patient.receive()
            expected = 1
        except marmot.SqlError as error:
            self.assertEqual(error.name, "SQLITE_ABORT_ROLLBACK", str(error))
            self.assertGreater(error.seconds, failed.exception.seconds + 1)
            expected = 0
        self.writes(patient, "INSERT INTO rows VALUES('doubt', 2)")
        self.assertSees(cluster[2], [(expected + 1,)], "SELECT count(*) FROM rows")

    def test_the_busy_timeout_outlasts_the_loss_of_the_majority(self):
        self.commit_in_outage(lambda _: None, lambda _: None)

    def test_the_busy_timeout_outlasts_a_crash_of_the_node(self):
        self.commit_in_outage(marmot.Node.kill, marmot.Node.start)
