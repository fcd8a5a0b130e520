"""Restores above the limit of one transaction, and restores that are cut short.

MARMOT_RESTORE_MB (1200) sets the size of the large ones."""

import os
import re
import subprocess
import time
import unittest.mock

import marmot
import singleton
from marmot import eventually
from restores import COUNT, RestoreCase, make_large

from pane import status

MEGABYTES = int(os.environ.get("MARMOT_RESTORE_MB", "1200"))
FILL = """WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {})
          INSERT INTO t SELECT randomblob(1000000) FROM n"""


def peak_megabytes(node):
    with open(f"/proc/{node.process.pid}/status") as file:
        return int(re.search(r"VmHWM:\s+(\d+)", file.read())[1]) >> 10


class LongRestore(RestoreCase):
    def setUp(self):
        on_disk = unittest.mock.patch.object(marmot, "FAST_FOLDER", None)
        on_disk.start()
        self.addCleanup(on_disk.stop)

    def with_rows(self, nodes, rows, **options):
        cluster = self.cluster(nodes, **options)
        first = make_large(cluster.folder / "first.db", "t", rows)
        self.succeeds("import", first, "main", node=cluster[1], timeout=900)
        first.unlink()
        return cluster

    def test_every_page_of_a_large_database_is_replaced_in_bounded_memory(self):
        """An unrelated singleton keeps running meanwhile."""
        cluster = self.with_rows(2, MEGABYTES, databases=("main", "role"))
        second = make_large(cluster.folder / "second.db", "u", MEGABYTES - 10)
        self.idle_singleton(cluster[1], "main")
        supervisor = self.idle_singleton(cluster[2], "role")
        program = supervisor.program()
        started = time.monotonic()
        self.succeeds("restore", "main", second, node=cluster[1], timeout=900)
        rows = "SELECT count(*) FROM u"
        self.assertSees(cluster[2], [(MEGABYTES - 10,)], rows, timeout=300)
        peaks = [peak_megabytes(node) for node in cluster.nodes]
        print(f"restored in {time.monotonic() - started:.0f} s; nodes: {peaks} MB")
        self.assertLess(max(peaks), 400)
        self.assertShortTurns(cluster)
        self.assertEqual(supervisor.pids()[3:4], [program], supervisor.log())
        self.assertEqual(singleton.role(cluster[2], "role")["code"], 200)
        self.assertIntact(cluster[2])
        self.succeeds("verify", "main", node=cluster[1], timeout=300)
        self.assertShortTurns(cluster)

    def test_a_large_commit_and_its_vacuum_keep_the_turns_short(self):
        rows = min(MEGABYTES, 1000)
        cluster = self.cluster(2)
        session = cluster.session(1)
        session.sql("CREATE TABLE t(b)")
        self.writes(session, FILL.format(rows), timeout=900)
        self.assertSees(cluster[2], [(rows,)], COUNT, timeout=300)
        self.assertShortTurns(cluster)
        session.sql("DELETE FROM t WHERE rowid <= 2")
        self.writes(session, "VACUUM", timeout=900)
        self.writes(cluster.session(2), "INSERT INTO t VALUES(1)", timeout=300)
        self.assertShortTurns(cluster)

    def test_recover_from_a_large_file_without_a_valid_copy(self):
        cluster = self.rows_cluster(2)
        cluster.stop()
        for node in cluster.nodes:
            os.unlink(node.path())
        large = make_large(cluster.folder / "large.db", "t", MEGABYTES)
        done = marmot.run(
            [marmot.MARMOT, "recover", "-yes", "-from", large, "-raft-path", cluster[1].raft],
            timeout=300,
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        cluster.start(timeout=300)
        self.assertSees(cluster[2], [(MEGABYTES,)], COUNT, timeout=300)
        self.writes(cluster.session(2), "INSERT INTO t VALUES(1)", timeout=300)
        self.assertSees(cluster[1], [(MEGABYTES + 1,)], COUNT)
        self.assertShortTurns(cluster)

    def test_a_restore_whose_node_dies_changes_no_row(self):
        cluster = self.with_rows(3, 40)
        second = make_large(cluster.folder / "second.db", "u", 200)
        restore = marmot.spawn(
            [marmot.MARMOT, "restore", "main", second],
            env=marmot.environment(False, MARMOT_PANE=f"127.0.0.1:{cluster[1].pane}"),
            stderr=subprocess.PIPE,
            text=True,
        )

        def is_staging():
            now = status(cluster[1])["databases"][0]["restore"]
            return now["state"] == "running" and now["done"] > 0

        self.assertTrue(eventually(is_staging, 120, every=0.01))
        self.assertRefused(cluster.session(2, busy_ms=50), "DELETE FROM t")
        cluster[1].kill()
        self.assertIn("completely or not at all", restore.communicate()[1])
        session = cluster.session(2, busy_ms=20000)
        session.sql("INSERT INTO t VALUES(randomblob(100000))")
        cluster[1].start().wait_ready()
        for node in cluster.nodes:
            self.assertSees(node, [(41,)], COUNT)
            self.assertIntact(node)

        self.succeeds("restore", "main", second, node=cluster[2], timeout=300)
        self.assertSees(cluster[1], [(200,)], "SELECT count(*) FROM u")
        self.assertSameFiles(cluster)
        self.assertEqual(os.path.getsize(cluster[1].path()), second.stat().st_size)

    def test_the_node_logs_what_a_library_of_1_3_0_refuses_for_its_size(self):
        cluster = self.rows_cluster(1)
        log = cluster.folder / "library.log"
        library = marmot.release("1.3.0") / "libmarmot-preload.so"
        session = cluster.session(1, env={"MARMOT_LOG": log, "LD_PRELOAD": library})
        session.sql("BEGIN")
        with self.assertRaisesRegex(marmot.SqlError, "SQLITE_FULL"):
            for _ in range(120):
                session.sql("INSERT INTO rows VALUES('a', zeroblob(10000000))")
        self.assertIn("more than 1 GiB", log.read_text())
        cluster[1].wait_log(r"transaction_too_large db=main .*more than 1 GiB")
        session.close()
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('a', 1)")
        self.assertSees(cluster[1], [(1,)], "SELECT count(*) FROM rows")
