"""Read-your-writes, MARMOT_READ, /health?age and the patience of a sole writer."""

import time
import unittest

import marmot
from marmot import eventually
from reads import COUNT, INSERT, ReadsCase, timeouts, waited_for

import pane


class ReadYourWrites(ReadsCase):
    def test_by_default_every_node_that_accepts_writes_is_waited_for(self):
        cluster = self.cluster(3, replicas=2, start=False)
        marmot.make_database(cluster[1].path(), "CREATE TABLE rows(tag, n)")
        for node in cluster.nodes:
            node.start(*["-write-through"] * (node.id == 5))
        self.assertSees(cluster[4], [(0,)], COUNT)  # Nobody has read on the other nodes.
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('', 0)")
        self.assertWaitsFor(cluster[1], {2, 3, 5})
        self.assertEqual(pane.command("promote", 4, node=cluster[1]).returncode, 0)
        self.assertWaitsFor(cluster[1], {2, 3, 4, 5})

    def test_a_node_is_waited_for_while_it_is_read_and_keeps_up(self):
        cluster = self.led_by_one("-read-your-writes", "auto")
        writer = cluster.session(1)
        writer.sql(INSERT, 0)
        self.assertEqual(waited_for(cluster[1]), set())

        marmot.read_plain(cluster[2].path(), COUNT)  # a connection that is gone
        reader = cluster.session(3, preload=False)
        reader.sql(COUNT)
        self.assertWaitsFor(cluster[1], {2, 3})
        stale = 0
        for n in range(2, 200):
            writer.sql(INSERT, n)
            stale += reader.value(COUNT) != n
        if timeouts(cluster[1]) == 0:  # An overloaded host voids the promise.
            self.assertEqual(stale, 0)

        self.assertWaitsFor(cluster[1], {2, 3})
        before = timeouts(cluster[1])
        self.pause(cluster[3])
        began = time.monotonic()
        writer.sql(INSERT, 0)
        self.assertGreater(time.monotonic() - began, 0.3)
        self.assertNotIn(3, waited_for(cluster[1]))
        writer.sql(INSERT, 0)
        self.assertEqual(timeouts(cluster[1]), before + 1)
        self.resume(cluster[3])
        self.assertWaitsFor(cluster[1], {2, 3})

        # The reader's connection is older than this start of its node.
        for node in cluster[3], cluster[1]:
            node.stop()
            node.start().wait_ready()
        self.assertWaitsFor(cluster[1], {2, 3})

    def test_always_and_never(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), "CREATE TABLE rows(tag, n)")
        for node, mode in zip(cluster.nodes, ("auto", "never", "always")):
            node.start("-read-your-writes", mode)
        self.assertSees(cluster[2], [(0,)], COUNT)
        cluster.session(2).sql(INSERT, 0)
        self.assertWaitsFor(cluster[1], {3})


class BoundedAge(ReadsCase):
    def test_a_reader_gets_current_data_or_an_error(self):
        cluster = self.led_by_one("-read-your-writes", "never")
        writer = cluster.session(1)
        now = cluster.session(3, env={"MARMOT_READ": "now,2000"})
        own = self.compiled_in(cluster, 3, env={"MARMOT_READ": "now"})
        aged = cluster.session(3, env={"MARMOT_READ": "age:300,2000"})
        for n in range(1, 101):
            writer.sql(INSERT, n)
            self.assertEqual((now if n % 2 else own).value(COUNT), n)
        time.sleep(0.3)
        self.assertEqual(aged.value(COUNT), 100)
        self.assertTrue(eventually(
            lambda: pane.ask(cluster[3], "/health?age=0").status == 200))
        self.assertEqual(pane.ask(cluster[3], "/health?age=1s").status, 400)

        self.pause(cluster[1], cluster[2])
        time.sleep(0.4)
        for session in now, aged:
            session.send("sql", sql=COUNT, parameters=[])
        own.send("sql", sql=COUNT, parameters=[])
        health = pane.ask(cluster[3], "/health?age=300")
        self.assertEqual((health.status, health.json()["status"]), (503, "lagging"))
        for session in now, aged:
            with self.assertRaisesRegex(marmot.SqlError, "SQLITE_LOCKED"):
                session.receive()
        self.assertIn("MARMOT_READ", aged.value("PRAGMA marmot_status"))
        self.assertEqual(marmot.read_plain(cluster[3].path(), COUNT), [(100,)])
        self.resume(cluster[1], cluster[2])
        self.assertEqual(own.receive(), [[100]])  # SQLite retries for 10 s.

        wrong = marmot.run(["sqlite3", cluster[3].path(), COUNT], preload=True,
                           env={"MARMOT_READ": "fresh", "LD_LIBRARY_PATH": ""})
        self.assertIn("MARMOT_READ must be now", wrong.stdout)


class SoleWriter(ReadsCase):
    UPGRADE = "BEGIN; SELECT count(*) FROM rows; INSERT INTO rows VALUES(1, 1); COMMIT"

    def test_a_transaction_that_has_read_waits_for_the_cluster(self):
        cluster = self.led_by_one()
        shared = cluster.session(3, busy_ms=20000)
        pool = self.compiled_in(cluster, 3, env={"MARMOT_LOCK_WAIT": 20000})
        pool.call("open_idle")
        for writer in shared, pool:
            writer.script(self.UPGRADE)
            cluster[3].stop()
            writer.send("script", sql=self.UPGRADE)
            time.sleep(0.6)
            cluster[3].start()
            writer.receive()
        self.assertSees(cluster[1], [(4,)], COUNT)

        cluster[3].stop()
        impatient = cluster.session(3, busy_ms=700)
        impatient.script(f"BEGIN; {COUNT}")
        error = self.assertRefused(impatient, "INSERT INTO rows VALUES(1, 1)")
        self.assertGreater(error.seconds, 0.6)

    def test_another_writer_still_fails_it_early(self):
        cluster = self.led_by_one()
        cluster.session(1).sql("BEGIN IMMEDIATE")
        second = cluster.session(2, busy_ms=20000)
        second.script(f"BEGIN; {COUNT}")
        error = self.assertRefused(second, "INSERT INTO rows VALUES(1, 1)")
        self.assertLess(error.seconds, 10)


if __name__ == "__main__":
    unittest.main()
