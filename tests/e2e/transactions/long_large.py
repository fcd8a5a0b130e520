"""Transactions above 1 GiB, which pass SQLite's lock page."""

import unittest.mock

import lines
import marmot

from archive import ArchiveCase

ROWS = 1100
FILL = f"""CREATE TABLE t AS
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {ROWS})
SELECT i, zeroblob(1000000) AS b FROM n"""
COUNT = "SELECT count(*) FROM t"
LONG = 600


class AboveOneGibibyte(ArchiveCase):
    def setUp(self):
        on_disk = unittest.mock.patch.object(marmot, "FAST_FOLDER", None)
        on_disk.start()
        self.addCleanup(on_disk.stop)
        super().setUp()

    def test_an_import_reaches_the_other_host_and_the_archive(self):
        cluster = self.archiving(2)
        marmot.make_database(cluster[1].path(), "CREATE TABLE t(i, b)")
        cluster[1].start()
        cluster[2].start("-changes", cluster[2].folder / "changes")
        cluster[2].wait_log(r"\bready db=main\b")
        reader = cluster.session(2, busy_ms=20000)
        self.writes(reader, "INSERT INTO t VALUES(1, 1)")
        self.archived(cluster[1])
        source = cluster.folder / "source.db"
        marmot.make_database(source, FILL)
        cluster[1].stop()
        self.command(
            "recover",
            "-yes",
            "-from",
            source,
            "-raft-path",
            cluster[1].raft,
            timeout=LONG,
        )
        source.unlink()
        cluster[1].start().wait_log("order_done", timeout=LONG)
        self.assertSees(cluster[2], [(ROWS,)], COUNT, timeout=LONG)
        self.assertEqual(reader.value(COUNT), ROWS)
        self.assertBecomes(lambda: lines.read(cluster[2])[-1]["op"], "gap")
        self.assertIn("more than 1 GiB", cluster[2].log())
        self.archived(cluster[1], timeout=LONG)
        self.assertEqual(self.restored(COUNT), [(ROWS,)])
