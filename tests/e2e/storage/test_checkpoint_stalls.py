"""Commits continue while the disk is busy with a checkpoint."""

import struct
from concurrent.futures import ThreadPoolExecutor

import marmot
from failpoints import ALL, INSERT, FailCase
from group_commit import chained
from marmot import eventually

from pane import command

FILL = """WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n LIMIT 1100)
INSERT INTO wide SELECT zeroblob(3000) FROM n"""


def is_reset(node):
    with open(node.path() + "-shm", "rb") as index:
        return struct.unpack("16xI", index.read(20))[0] < 1100


class StalledCheckpoint(FailCase):
    def stall(self, point, delay_ms=600000):
        """Every node's checkpoint stops at `point`, by default until the end."""
        cluster = self.fail_cluster()
        rule = f"{point}:delay={delay_ms}"
        switches = [self.restart_with(node, rule) for node in cluster.nodes]
        writer = cluster.session(1, busy_ms=60000)
        self.writes(writer, "CREATE TABLE counter AS SELECT 0 AS n")
        for switch in switches:
            switch.on()
        writer.sql(FILL)
        self.assertTrue(eventually(lambda: all(s.acted() for s in switches), 60))
        return cluster, writer

    def test_every_node_shows_commits_while_pages_are_copied(self):
        cluster, _ = self.stall("checkpoint.page:500")
        rows = [("a", node.id) for node in cluster.nodes]
        for node, row in zip(cluster.nodes, rows):
            cluster.session(node.id, busy_ms=60000).sql(INSERT, *row)
        for node in cluster.nodes:
            self.assertSees(node, rows, ALL)
        for node in cluster.nodes:
            node.kill()
            self.start_again(node)
        self.assertWhole(cluster, set(rows))

    def test_backup_and_verify_wait_for_the_checkpoint(self):
        cluster, _ = self.stall("checkpoint.bulk:1", delay_ms=12000)
        backup = cluster.folder / "backup.db"
        with ThreadPoolExecutor() as pool:
            for done in pool.map(
                lambda words: command(*words, node=cluster[1]),
                [("verify", "main"), ("backup", "main", backup)],
            ):
                with self.subTest(done.args[1]):
                    self.assertEqual(done.returncode, 0, done.stdout)
        count = "SELECT count(*) FROM wide"
        self.assertEqual(marmot.read_plain(str(backup), count), [(1100,)])

    def test_group_commit_continues_while_the_file_is_synced(self):
        cluster, writer = self.stall("checkpoint.bulk:1")
        drawn = writer.call("tickets", threads=4, count=50)
        self.assertEqual(sorted(drawn), list(range(1, 181)))
        self.assertTrue(marmot.VIA or chained(writer) > 0)
        self.assertSees(cluster[2], [(180,)], "SELECT n FROM counter")

    def test_pages_that_change_during_the_copy_keep_their_newest_content(self):
        cluster, writer = self.stall("checkpoint.page:500", delay_ms=500)
        for row in range(1, 1100, 20):
            writer.sql("UPDATE wide SET b = randomblob(3000) WHERE rowid = ?", row)
        self.assertTrue(eventually(lambda: all(map(is_reset, cluster.nodes)), 60))
        changed = "SELECT count(*) FROM wide WHERE b != zeroblob(3000)"
        for node in cluster.nodes:
            self.assertSees(node, [(55,)], changed)
            self.assertNotRegex(node.log(), "apply_failed|checkpoint_failed")
        self.assertSamePages(cluster)
