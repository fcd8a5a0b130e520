"""Applications that write on all nodes at the same time."""

import re
import signal
import time

import marmot
from case import Case
from stalls import StallWatch

SETUP = """CREATE TABLE counter(n);
INSERT INTO counter VALUES(0);
CREATE TABLE rows(tag, n);"""


class Writers(Case):
    def test_three_writers_lose_nothing_and_see_no_error(self):
        """3 x 300 increments of one counter and 3 x 300 inserts."""
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), SETUP)
        cluster.start()
        for node in cluster.nodes:
            self.assertSees(node, [(0,)], "SELECT n FROM counter")
        writers = [cluster.session(node.id, busy_ms=30000)
                   for node in cluster.nodes]
        for number, writer in enumerate(writers):
            writer.send("repeat", sql=["UPDATE counter SET n = n + 1",
                                       "INSERT INTO rows VALUES(?, ?)"],
                        count=300, tag=number)
        self.assertEqual([w.receive() for w in writers], [300] * 3)
        for node in cluster.nodes:
            self.assertSees(node, [(900,)], "SELECT n FROM counter")
            self.assertSees(node, [(900, 3)], "SELECT count(*), "
                            "count(DISTINCT tag) FROM rows")
        self.assertSameFiles(cluster)

    def test_two_programs_on_one_node_take_turns(self):
        """Contention within one node needs no more than a busy timeout."""
        cluster = self.cluster(2, start=False)
        marmot.make_database(cluster[1].path(), SETUP)
        cluster.start()
        writers = [cluster.session(1, busy_ms=30000) for _ in range(2)]
        for number, writer in enumerate(writers):
            writer.send("repeat", sql=["UPDATE counter SET n = n + 1"],
                        count=500, tag=number)
        self.assertEqual([w.receive() for w in writers], [500] * 2)
        for node in cluster.nodes:
            self.assertSees(node, [(1000,)], "SELECT n FROM counter")


class ManyDatabases(Case):
    def test_sixteen_databases_are_written_at_once(self):
        """16 processes, 16 databases, leaders on all three nodes."""
        names = [f"db{i:02}" for i in range(16)]
        cluster = self.cluster(3, databases=names, start=False)
        for name in names:
            marmot.make_database(cluster[1].path(name),
                                 "CREATE TABLE rows(tag, n)")
        cluster.start()
        writers = []
        for i, name in enumerate(names):
            node = cluster.nodes[i % 3]
            self.assertSees(node, [(0,)], "SELECT count(*) FROM rows", name)
            writers.append(cluster.session(node.id, name, busy_ms=30000))
        for name, writer in zip(names, writers):
            writer.send("repeat", sql=["INSERT INTO rows VALUES(?, ?)"],
                        count=100, tag=name)
        self.assertEqual([w.receive() for w in writers], [100] * 16)
        for name in names:
            for node in cluster.nodes:
                self.assertSees(node, [(name, 100)],
                                "SELECT tag, count(*) FROM rows GROUP BY tag",
                                name)
        self.assertTrue(marmot.eventually(
            lambda: set(cluster.leaders().values()) == {1, 2, 3}),
            f"leaders: {cluster.leaders()}")


class LongTransactions(Case):
    """With -idle-seconds 2."""

    WORK = ("WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n "
            "WHERE x < ?) INSERT INTO rows SELECT 'sum', sum(x % 7) FROM n")

    def holder(self, cluster):
        """A session of node 1 in a write transaction, while one of node 2
        waits for its turn."""
        holder = cluster.session(1)
        holder.sql("BEGIN IMMEDIATE")
        self.idle_since = time.monotonic()
        holder.sql("INSERT INTO rows VALUES('holder', 1)")
        other = cluster.session(2, busy_ms=60000)
        other.send("sql", sql="INSERT INTO rows VALUES('other', 1)")
        return holder, other

    def test_a_long_statement_keeps_the_lock(self):
        """It takes processor time, and neither reads nor writes a page."""
        cluster = self.rows_cluster(3, flags=["-idle-seconds", "2"])
        trial, count = cluster.session(1), 1000000
        started = time.monotonic()
        trial.sql(self.WORK, count)
        count = int(count * 6 / (time.monotonic() - started))
        holder, other = self.holder(cluster)
        holder.sql(self.WORK, count)
        holder.sql("COMMIT")
        other.receive()
        for node in cluster.nodes:
            self.assertSees(node, [("holder", 1), ("other", 1), ("sum", 2)],
                            "SELECT tag, count(*) FROM rows GROUP BY tag")

    def test_an_idle_program_gives_way_and_is_told(self):
        cluster = self.rows_cluster(3, flags=["-idle-seconds", "2"])
        holder, other = self.holder(cluster)
        other.receive()
        self.assertGreater(time.monotonic() - self.idle_since, 1.5)
        failed = self.assertRefused(holder, "COMMIT", "SQLITE_ABORT_ROLLBACK")
        self.assertNotIn("locked", str(failed))
        self.assertIn("-idle-seconds", holder.value("PRAGMA marmot_status"))
        self.writes(holder, "INSERT INTO rows VALUES('again', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [("again",), ("other",)],
                            "SELECT tag FROM rows ORDER BY tag")


class TwoDatabases(Case):
    """One transaction over two of them."""

    def test_a_conflict_in_one_of_two_databases_commits_neither(self):
        """An idle program gave way, and another node wrote to the second."""
        cluster = self.cluster(3, databases=("main", "other"), start=False,
                               flags=["-idle-seconds", "2"])
        for name in cluster.databases:
            marmot.make_database(cluster[1].path(name),
                                 "CREATE TABLE rows(tag, n)")
        cluster.start()
        both = cluster.session(
            1, busy_ms=20000,
            setup=f"ATTACH '{cluster[1].path('other')}' AS other")
        rival = cluster.session(2, "other", busy_ms=20000)
        for attempt in range(2):
            both.sql("BEGIN IMMEDIATE")
            both.sql("INSERT INTO main.rows VALUES('both', ?)", attempt)
            both.sql("INSERT INTO other.rows VALUES('both', ?)", attempt)
            if attempt == 0:
                rival.sql("INSERT INTO rows VALUES('rival', 1)")
                self.assertRefused(both, "COMMIT", "SQLITE_ABORT_ROLLBACK")
            else:
                both.sql("COMMIT")
        for node in cluster.nodes:
            self.assertSees(node, [("both", 1)], "SELECT * FROM rows")
            self.assertSees(node, [("both", 1), ("rival", 1)],
                            "SELECT * FROM rows ORDER BY tag", "other")


class BusyTimeout(Case):
    def test_a_busy_timeout_takes_as_long_as_it_says(self):
        """Another node has the lock; then this node stands still."""
        cluster = self.rows_cluster(3)
        holder, waiter = cluster.session(2), cluster.session(1, busy_ms=2000)
        self.writes(waiter, "INSERT INTO rows VALUES('first', 1)")
        holder.sql("BEGIN IMMEDIATE")
        for at_most in 2.4, 3:
            with StallWatch() as stalls:
                refused = self.assertRefused(
                    waiter, "INSERT INTO rows VALUES('refused', 1)")
                self.assertLess(refused.seconds - stalls.seconds(), at_most)
            self.assertGreater(refused.seconds, 1.95)
            cluster[1].process.send_signal(signal.SIGSTOP)
        cluster[1].process.send_signal(signal.SIGCONT)


class Pragmas(Case):
    def test_a_position_can_be_waited_for_on_another_node(self):
        """marmot_position on the writer, marmot_wait on a reader."""
        cluster = self.rows_cluster(3)
        writer = cluster.session(1)
        writer.sql("INSERT INTO rows VALUES('a', 1)")
        position = writer.value("PRAGMA marmot_position")
        self.assertRegex(position, r"^\d+:[0-9a-f]+$")
        txid = re.match(r"\d+", position).group()
        for node_id in 2, 3:
            reader = cluster.session(node_id)
            reader.sql(f"PRAGMA marmot_wait='{txid}'")
            self.assertEqual(reader.sql("SELECT * FROM rows"), [["a", 1]])
            self.assertEqual(reader.value("PRAGMA marmot_position"), position)

    def test_now_is_all_that_was_acknowledged_before(self):
        """On voters and on a replica, and without a majority not at all."""
        cluster = self.rows_cluster(3, replicas=1)
        writer = cluster.session(1)
        readers = [cluster.session(node_id) for node_id in (2, 3, 4, 1)]
        for i in range(40):
            writer.sql("INSERT INTO rows VALUES('a', ?)", i)
            reader = readers[i % 4]
            self.assertEqual(reader.value("PRAGMA marmot_wait='now'"), "ok")
            self.assertEqual(reader.value("SELECT max(n) FROM rows"), i)
        cluster[1].kill()
        cluster[3].kill()
        self.assertEqual(readers[0].value("PRAGMA marmot_wait='now,1000'"),
                         "timeout")

    def test_status_names_the_leader(self):
        """marmot_status is a text for people."""
        cluster = self.rows_cluster(3)
        self.assertRegex(cluster.session(2).value("PRAGMA marmot_status"),
                         r"leader")
