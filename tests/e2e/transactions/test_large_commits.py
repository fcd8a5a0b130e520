"""Streams of large commits, and of a sole writer's small ones."""

import os
import resource
import time
import unittest

import marmot
from marmot import eventually
from reads import COUNT, ReadsCase
from tenants import cpu_seconds

import pane

MB = 1 << 20
ONE_ROW = "INSERT INTO rows VALUES('a', 1)"
# It rewrites the same 250 pages each time.
REWRITE = "UPDATE rows SET tag = randomblob(4000)"
FILL = """WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 250)
INSERT INTO rows SELECT randomblob(4000), i FROM n"""
CONTENT = "SELECT hex(substr(tag, -8)) FROM rows"


def wal_bytes(node):
    return os.path.getsize(f"{node.path()}-wal")


class LargeCommits(ReadsCase):
    def assertCopiesEqual(self, cluster, session):
        rows = [tuple(row) for row in session.sql(CONTENT)]
        for node in cluster.nodes:
            self.assertSees(node, rows, CONTENT)

    def test_the_wal_is_longer_only_during_a_stream(self):
        cluster = self.rows_cluster(3)
        writer = cluster.session(1)
        self.writes(writer, FILL)
        longest = 0
        for _ in range(130):
            writer.sql(REWRITE)
            longest = max(longest, *map(wal_bytes, cluster.nodes))
        self.assertGreater(longest, 40 * MB)
        self.assertLess(longest, 110 * MB)
        self.assertCopiesEqual(cluster, writer)
        self.assertTrue(eventually(lambda: max(map(wal_bytes, cluster.nodes)) < 17 * MB))
        for node in cluster.nodes:
            self.assertEqual(pane.ask(node, "/health").json()["warnings"], [])

    def test_commit_waits_for_a_host_that_needs_a_second_to_apply_it(self):
        cluster = self.led_by_one()
        writer, reader = cluster.session(1), cluster.session(3, preload=False)
        self.writes(writer, ONE_ROW)
        self.assertWaitsFor(cluster[1], {2, 3})
        writer.sql("BEGIN")
        writer.sql("INSERT INTO rows VALUES(zeroblob(?), 2)", 30 * MB)
        self.pause(cluster[3])
        writer.send("sql", sql="COMMIT", parameters=[])
        self.assertSees(cluster[2], [(2,)], COUNT)
        time.sleep(0.6)  # This is longer than a small commit waits.
        self.resume(cluster[3])
        writer.receive()
        self.assertEqual(reader.value(COUNT), 2)

    def test_a_commit_whose_wal_cannot_be_written_takes_no_effect(self):
        """The node has most of its pages by the time that the write fails."""
        cluster = self.rows_cluster(3)
        writer = cluster.session(1)
        self.writes(writer, ONE_ROW)
        pid, unlimited = writer.process.pid, resource.RLIM_INFINITY
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (MB // 2, unlimited))
        with self.assertRaisesRegex(marmot.SqlError, "disk"):
            writer.sql(FILL)
        self.writes(cluster.session(2), ONE_ROW)
        self.assertSees(cluster[1], [(2,)], COUNT)
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (unlimited, unlimited))
        writer.sql(FILL)
        self.assertEqual(writer.value(COUNT), 252)
        self.assertCopiesEqual(cluster, writer)

    def test_nodes_sleep_again_after_a_sole_writer(self):
        cluster = self.rows_cluster(3)
        writer = cluster.session(1)
        self.writes(writer, ONE_ROW)
        writer.script(f"{ONE_ROW};" * 500)
        before = [cpu_seconds(node) for node in cluster.nodes]
        time.sleep(1)
        for node, seconds in zip(cluster.nodes, before):
            self.assertLess(cpu_seconds(node) - seconds, 0.15)


if __name__ == "__main__":
    unittest.main()
