"""A program's own checkpoints, copies of the file, and the size of the WAL."""

import os
import shutil
import signal
import subprocess
import unittest
import urllib.request

import marmot
from marmot import eventually
from test_reads import COUNT, INSERT, ReadsCase

import pane

COPY = "import shutil, sys; shutil.copyfile(*sys.argv[1:])"


def rows_in_copy(path):
    shutil.copyfile(path, path + ".copy")
    try:
        return marmot.read_plain(path + ".copy", COUNT)[0][0]
    finally:
        for suffix in "-wal", "-shm":
            if os.path.exists(path + ".copy" + suffix):
                os.unlink(path + ".copy" + suffix)


class Checkpoints(ReadsCase):
    def checkpoint(self, session, mode):
        return session.sql(f"PRAGMA wal_checkpoint({mode})")[0]

    def assertModesWork(self, session, writer, plain):
        """The results are those of plain SQLite. The three share one file."""
        for mode in "PASSIVE", "FULL", "RESTART", "TRUNCATE":
            self.writes(writer, "INSERT INTO rows VALUES('a', 1)")
            rows = writer.value(COUNT)
            self.assertTrue(eventually(lambda n=rows: session.value(COUNT) == n))
            busy, frames, copied = self.checkpoint(session, mode)
            self.assertEqual((busy, copied), (0, frames), mode)
            self.assertEqual(frames == 0, mode == "TRUNCATE", mode)
            self.assertEqual(rows_in_copy(session.path), rows, mode)
        self.assertEqual(os.path.getsize(session.path + "-wal"), 0)

        writer.sql(INSERT, 1)
        self.assertTrue(eventually(lambda: plain.value(COUNT) == rows + 1))
        plain.script(f"BEGIN; {COUNT}")
        writer.sql(INSERT, 2)
        self.assertTrue(eventually(lambda: session.value(COUNT) == rows + 2))
        session.sql("PRAGMA busy_timeout = 100")
        self.assertEqual(self.checkpoint(session, "PASSIVE"), [0, 2, 1])
        self.assertEqual(self.checkpoint(session, "TRUNCATE"), [1, 2, 1])
        session.sql("PRAGMA busy_timeout = 20000")
        session.send("sql", sql="PRAGMA wal_checkpoint(TRUNCATE)", parameters=[])
        plain.sql("COMMIT")
        self.assertEqual(session.receive(), [[0, 0, 0]])

    def test_every_mode_with_every_integration_method_and_on_a_replica(self):
        cluster = self.rows_cluster(3, replicas=1)
        writer = cluster.session(1)
        supervised = marmot.VIA[:]
        marmot.VIA[:] = [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"]
        try:
            sessions = {3: cluster.session(3, preload=False)}
        finally:
            marmot.VIA[:] = supervised
        sessions.update({1: writer, 2: self.compiled_in(cluster, 2),
                         4: cluster.session(4)})
        for node_id, session in sessions.items():
            with self.subTest(node=node_id):
                self.assertModesWork(session, writer,
                                     cluster.session(node_id, preload=False))
        writer.sql(INSERT, 3)
        self.assertSamePages(cluster)
        for node in cluster.nodes:
            self.assertNotRegex(node.log(), "apply_failed|kept_aside")

    def test_a_copy_of_the_file_is_complete(self):
        cluster = self.rows_cluster(3)
        writer, path = cluster.session(1), cluster[1].path()
        writer.sql(INSERT, 1)
        self.assertTrue(eventually(lambda: rows_in_copy(cluster[2].path()) == 1, 10))
        with open(path + "-wal", "rb") as wal:
            header = wal.read(32)
        self.assertTrue(eventually(lambda: rows_in_copy(path) == 1, 10))
        writer.sql(INSERT, 2)
        with open(path + "-wal", "rb") as wal:
            self.assertEqual(wal.read(32), header, "the commit paid for a reset")

        writer.sql("BEGIN IMMEDIATE")
        marmot.run([marmot.PYTHON, "-S", "-c", COPY, path, path + ".now"], True)
        self.assertEqual(marmot.read_plain(path + ".now", COUNT), [(2,)])

    def assertCopyWaits(self, path, release, rows):
        copier = marmot.spawn(["cp", "-a", path, path + ".now"],
                              env=marmot.environment(True))
        try:
            self.assertRaises(subprocess.TimeoutExpired, copier.wait, 1)
        finally:
            release()
        self.assertEqual(copier.wait(60), 0)
        self.assertEqual(rows_in_copy(path + ".now"), rows)
        os.unlink(path + ".now")

    def test_a_copy_waits_while_the_node_holds_up_the_checkpoint(self):
        node = self.rows_cluster(1)[1]
        node.cluster.close_sessions()
        marmot.cli(node.path(), "INSERT INTO rows VALUES(zeroblob(20000000), 1)")
        unread = urllib.request.urlopen(f"http://127.0.0.1:{node.pane}/backup/main")
        marmot.cli(node.path(), "INSERT INTO rows VALUES('a', 2)")
        self.assertCopyWaits(node.path(), unread.close, 2)

        marmot.cli(node.path(), "INSERT INTO rows VALUES('a', 3)")
        send_signal = node.process.send_signal
        send_signal(signal.SIGSTOP)
        self.assertCopyWaits(node.path(), lambda: send_signal(signal.SIGCONT), 3)

    def test_health_names_a_reader_that_prevents_the_reset(self):
        cluster = self.rows_cluster(1)
        writer, reader = cluster.session(1), cluster.session(1, preload=False)
        writer.sql(INSERT, 1)
        reader.script(f"BEGIN; {COUNT}")
        writer.sql("INSERT INTO rows VALUES(zeroblob(35000000), 2)")

        def named():
            warnings = pane.ask(cluster[1], "/health").json()["warnings"]
            return f"pid {reader.process.pid} " in " ".join(warnings)

        self.assertTrue(eventually(named))
        reader.sql("COMMIT")
        self.assertTrue(eventually(lambda: not named()))


if __name__ == "__main__":
    unittest.main()
