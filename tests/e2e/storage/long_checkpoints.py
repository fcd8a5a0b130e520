"""The WAL stays bounded under overlapping readers, and beside Litestream."""

import os
import subprocess
import time
import unittest

import marmot
from marmot import eventually
from reads import COUNT, ReadsCase

import archive

READER = """
import sqlite3, sys, time
db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
while True:
    db.executescript("BEGIN; SELECT count(*) FROM rows")
    time.sleep(0.3)
    db.execute("COMMIT")
"""
# Without a reset, the WAL would reach 140 MB.
COMMITS, LIMIT_BYTES = 2000, 100 << 20
WRITE = "REPLACE INTO rows(rowid, tag) VALUES(?, randomblob(64000))"


class BoundedWal(ReadsCase):
    def run_beside(self, *command):
        process = marmot.spawn(command, env=marmot.environment(False),
                               stdout=subprocess.DEVNULL)
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)

    def assertBounded(self, cluster, writer):
        largest = {node.id: 0 for node in cluster.nodes}
        for n in range(COMMITS):
            writer.sql(WRITE, n % 50)
            time.sleep(0.002)
            for node in cluster.nodes:
                size = os.path.getsize(node.path() + "-wal")
                largest[node.id] = max(largest[node.id], size)
        self.assertLess(max(largest.values()), LIMIT_BYTES, largest)

    def overlap(self, cluster):
        for _ in range(3):
            for node in cluster[1], cluster[2]:
                self.run_beside(marmot.PYTHON, "-S", "-c", READER, node.path())
            time.sleep(0.1)

    def test_overlapping_readers(self):
        cluster = self.rows_cluster(3)
        self.overlap(cluster)
        self.assertBounded(cluster, cluster.session(1))

    def test_a_compiled_in_sqlite_and_copies_that_are_not_in_step(self):
        cluster = self.rows_cluster(3, flags=["-read-your-writes", "never"])
        self.overlap(cluster)
        self.assertBounded(cluster, self.compiled_in(cluster, 1))

    def test_litestream(self):
        litestream = archive.tool("litestream")
        cluster = self.rows_cluster(3)
        replica, restored = cluster.folder / "replica", cluster.folder / "restored"
        self.run_beside(marmot.MARMOT, "run", "--", litestream, "replicate",
                        cluster[2].path(), f"file://{replica}")
        self.assertTrue(eventually(replica.exists))
        writer = cluster.session(1)
        self.assertBounded(cluster, writer)
        writer.sql("INSERT INTO rows VALUES('last', 1)")

        def is_restored():
            for leftover in cluster.folder.glob("restored*"):
                leftover.unlink()
            marmot.run([litestream, "restore", "-o", restored, f"file://{replica}"])
            return restored.exists() and marmot.read_plain(restored, COUNT) == [(51,)]

        self.assertTrue(eventually(is_restored, every=1))
        everything = "SELECT * FROM rows ORDER BY rowid"
        self.assertTrue(marmot.read_plain(restored, everything)
                        == marmot.read_plain(cluster[1].path(), everything))


if __name__ == "__main__":
    unittest.main()
