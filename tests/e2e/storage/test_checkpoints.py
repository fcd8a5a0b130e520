"""A program's own checkpoints, copies of the file, and the size of the WAL."""

import os
import shutil
import signal
import subprocess
import time
import unittest

import marmot
from marmot import eventually
from reads import COUNT, INSERT, ReadsCase

import pane

COPY = "import shutil, sys; shutil.copyfile(*sys.argv[1:])"
# Each way to copy follows a commit that grows, keeps or shrinks the size.
COPIERS = """
import ctypes, io, os, sqlite3, subprocess, sys, tarfile, time
path = sys.argv[1]
os.symlink(path, path + ".link")
directory = os.open(os.path.dirname(path), os.O_RDONLY)

def read(size=-1, mode="rb"):
    with open(path, mode) as file:
        file.seek(0)
        content = file.read()
    assert size <= len(content), (size, len(content))
    return content if size < 0 else content[:size]

def packed():
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.add(path, "a")
    archive.seek(0)
    return tarfile.open(fileobj=archive).extractfile("a").read()

def old_glibc():
    words = (ctypes.c_int64 * 32)()
    assert ctypes.CDLL(None).__xstat64(0, path.encode(), words) == 0
    return read(words[6])

ways = [packed, old_glibc, lambda: read(mode="r+b"), lambda: read(mode="a+b"),
        lambda: read(os.stat(path + ".link").st_size),
        lambda: read(os.stat(os.path.basename(path), dir_fd=directory).st_size),
        lambda: read(int(subprocess.check_output(["stat", "-c%s", path])))]
for number, way in enumerate(ways):
    for sql in ("INSERT INTO rows VALUES(zeroblob(50000), 1)",
                "INSERT INTO rows VALUES('a', 2)", "DELETE FROM rows; VACUUM"):
        os.utime(path + ".link", follow_symlinks=False)
        time.sleep(0.03)  # The library caches the size of a WAL that is this old.
        os.stat(path)
        db = sqlite3.connect(path, timeout=30)
        db.executescript(sql)
        rows = db.execute("SELECT * FROM rows").fetchall()
        db.close()
        assert os.lstat(path + ".link").st_mtime <= os.stat(path).st_mtime
        with open(path + ".now", "wb") as file:
            file.write(way())
        db = sqlite3.connect(path + ".now")
        assert db.execute("SELECT * FROM rows").fetchall() == rows, (number, sql)
        db.close()
"""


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

    def test_a_copier_may_take_the_size_first_or_open_for_writing(self):
        node = self.rows_cluster(1)[1]
        node.cluster.close_sessions()
        done = marmot.run([marmot.PYTHON, "-S", "-c", COPIERS, node.path()], True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_copy_cannot_overwrite_the_index(self):
        node = self.rows_cluster(1)[1]
        done = marmot.run(["cp", "/dev/null", node.path() + "-shm"], True)
        self.assertIn("Permission denied", done.stdout)
        node.wait_log("write_refused .* run marmot restore")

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
        unread = pane.stream(node, "/backup/main")
        marmot.cli(node.path(), "INSERT INTO rows VALUES('a', 2)")
        self.assertCopyWaits(node.path(), unread.close, 2)

        marmot.cli(node.path(), "INSERT INTO rows VALUES('a', 3)")
        send_signal = node.process.send_signal
        send_signal(signal.SIGSTOP)
        self.assertCopyWaits(node.path(), lambda: send_signal(signal.SIGCONT), 3)

    def test_a_new_connection_waits_for_a_node_that_stalls(self):
        node = self.rows_cluster(1)[1]
        answers = {"wal_checkpoint(FULL)": 0, "marmot_wait='now,30000'": "ok"}
        for pragma, expected in answers.items():
            with self.subTest(pragma), node.cluster.session(1) as session:
                node.process.send_signal(signal.SIGSTOP)
                session.send("sql", sql=f"PRAGMA {pragma}", parameters=[])
                time.sleep(2)
                node.process.send_signal(signal.SIGCONT)
                self.assertEqual(session.receive()[0][0], expected)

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
