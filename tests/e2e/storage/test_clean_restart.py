"""A node starts without reading its databases after an orderly stop, and without
reading its files databases after a crash."""

import os
import pathlib
import re
import shutil
import signal
import sqlite3
import time
from contextlib import closing
from unittest import mock

import marmot
from case import ROWS, Case

import pane

PAGE = 4096
MIB = 1 << 20
TAGS = "SELECT tag FROM rows ORDER BY rowid"


def bytes_read(node):
    """Returns what the process has read from all files and sockets."""
    text = pathlib.Path(f"/proc/{node.process.pid}/io").read_text()
    return int(re.search(r"rchar: (\d+)", text)[1])


def flip(node, page):
    """Corrupts a page as a failing disk does, without a new modification time."""
    times = os.stat(node.path())
    with open(node.path(), "r+b") as file:
        file.seek((page - 1) * PAGE + 1000)
        file.write(b"x")
    os.utime(node.path(), ns=(times.st_atime_ns, times.st_mtime_ns))


class RestartCase(Case):
    injects_failures = True

    def large_cluster(self, nodes, mib, databases=("main",), flags=(), timeout=60):
        """Starts a cluster on a disk, because tmpfs has no reliable times."""
        with mock.patch.object(marmot, "FAST_FOLDER", None):
            cluster = self.cluster(nodes, databases, start=False, flags=flags)
        for name in databases:
            marmot.make_database(cluster[1].path(name), f"""
                PRAGMA synchronous=OFF; PRAGMA journal_mode=OFF;
                {ROWS}; INSERT INTO rows VALUES('first', 0); CREATE TABLE filler(b);
                WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT {mib})
                INSERT INTO filler SELECT zeroblob({MIB}) FROM c""")
        return cluster.start(timeout)

    def start_and_count(self, node, timeout=60):
        """Returns the bytes that the node reads until it is ready."""
        return bytes_read(node.start().wait_ready(timeout))


class CleanRestart(RestartCase):
    def test_only_a_start_after_a_crash_reads_the_database(self):
        cluster = self.large_cluster(1, 32)
        node, session = cluster[1], cluster.session(1)
        self.writes(session, "INSERT INTO rows VALUES('before', 0)")
        self.assertEqual(node.stop(), 0)
        clean = self.start_and_count(node)
        self.assertEqual(list(node.raft.glob("*.hashes")), [])
        self.writes(session, "INSERT INTO rows VALUES('after', 0)")
        node.kill()
        crashed = self.start_and_count(node)
        # Both starts also read the Raft log and the program's libraries.
        self.assertGreater(crashed - clean, 0.98 * 32 * MIB)
        self.assertSees(node, [("first",), ("before",), ("after",)], TAGS)

    def test_a_write_while_the_node_was_down_is_found_before_the_next_commit(self):
        cluster = self.large_cluster(3, 2)
        node = cluster[3]
        self.assertEqual(node.stop(), 0)
        with closing(sqlite3.connect(node.path(), isolation_level=None)) as plain:
            plain.execute("UPDATE rows SET tag = 'stray'")
        node.start().wait_ready()
        self.assertRegex(node.log(), "hashes_not_used db=main .*files have changed")
        self.writes(cluster.session(3), "INSERT INTO rows SELECT tag, 1 FROM rows")
        for each in cluster.nodes:
            self.assertSees(each, [("first",), ("first",)], TAGS)

    def test_a_restarted_node_catches_up_and_repairs_a_corrupt_page(self):
        cluster = self.large_cluster(3, 2, flags=("-scrub-hours", "0"))
        node = cluster[3]
        node.process.send_signal(signal.SIGSTOP)
        flip(node, 300)
        node.process.send_signal(signal.SIGCONT)
        self.assertEqual(node.stop(), 0)
        self.assertTrue((node.raft / "main.hashes").exists())
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('missed', 0)")
        node.start().wait_ready()
        self.assertSees(node, [("first",), ("missed",)], TAGS)
        node.wait_log(r"W damaged db=main .*page=300:")
        node.wait_log("repaired db=main")
        self.assertSameFiles(cluster)

    def test_known_corruption_makes_the_next_start_read_the_database(self):
        node = self.large_cluster(1, 2)[1]
        node.process.send_signal(signal.SIGSTOP)
        flip(node, 300)
        node.process.send_signal(signal.SIGCONT)
        pane.command("verify", node=node)
        node.wait_log(r"W damaged db=main .*page=300:")
        self.assertEqual(node.stop(), 0)
        self.assertEqual(list(node.raft.glob("*.hashes")), [])

    def test_all_databases_share_the_pace_of_the_verification(self):
        names = [f"d{i}" for i in range(8)]
        node = self.large_cluster(1, 3, names)[1]
        self.assertEqual(node.stop(), 0)
        started = time.monotonic()
        node.start()
        for name in names:
            node.wait_log(rf"scrubbed db={name} pages=\d+ damaged=0")
        # It begins after 5 s, and the last database waits for seven others.
        self.assertGreater(time.monotonic() - started, 5 + 7 * 3 / 16)


class FilesDatabaseAfterCrash(RestartCase):
    NAME, MARK = "app.files", 0x4D524D46

    def crashed_node(self, mark=MARK, mib=48):
        """Kills a node whose log has been compacted, and has later commits too."""
        flags = ("-max-log-bytes", "2MiB", "-shards", "1")
        cluster = self.large_cluster(1, mib, [self.NAME], flags)
        node, session = cluster[1], cluster.session(1, self.NAME)
        self.hashes = node.raft / f"{self.NAME}.crash-hashes"
        self.writes(session, f"PRAGMA application_id = {mark}")
        self.assertBecomes(self.hashes.exists, True)
        self.writes(session, "INSERT INTO filler SELECT x'00' FROM filler")
        session.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        self.old = shutil.copy(node.path(self.NAME), node.folder / "old")
        for i in range(1, 25):
            self.writes(session, f"UPDATE filler SET b = randomblob(400000) WHERE rowid = {i}")
            self.writes(session, "INSERT INTO filler VALUES(zeroblob(1000))")
        self.writes(session, "INSERT INTO rows VALUES('checkpointed', 0)")
        session.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        self.writes(session, "UPDATE filler SET b = x'01' WHERE rowid = 60")
        session.kill()
        node.kill()
        self.size = os.stat(node.path(self.NAME)).st_size
        return node

    def test_a_start_reads_only_the_pages_of_the_log(self):
        """The count includes the recovery of the Raft store, which reads 10 to 40 MB."""
        node = self.crashed_node(mib=256)
        for _ in range(2):
            self.assertLess(self.start_and_count(node), 0.3 * self.size)
            node.kill()
        node.start().wait_ready()
        self.assertSees(node, [("first",), ("checkpointed",)], TAGS, self.NAME)
        pane.command("verify", node=node)
        node.wait_log(rf"scrubbed db={self.NAME} pages=\d+ damaged=0")
        self.assertEqual(node.stop(), 0)
        self.assertFalse(self.hashes.exists())

    def test_another_database_with_such_a_name_is_read(self):
        node = self.crashed_node(mark=1)
        self.assertGreater(self.start_and_count(node), self.size)

    def test_a_wrong_hash_makes_the_start_read_the_database(self):
        node = self.crashed_node()
        with open(self.hashes, "r+b") as file:
            file.seek(8 * 11000)
            file.write(b"wrong")
        self.assertGreater(self.start_and_count(node), self.size)
        self.assertRegex(node.log(), "hashes_not_used .*do not match the log")
        self.assertSees(node, [("first",), ("checkpointed",)], TAGS, self.NAME)

    def test_an_older_copy_makes_the_start_read_the_database(self):
        node = self.crashed_node()
        for suffix in "-wal", "-shm":
            os.unlink(node.path(self.NAME) + suffix)
        shutil.copy(self.old, node.path(self.NAME))
        node.start().wait_log("hashes_not_used .*do not match the log")

    def test_a_commit_in_the_wal_that_the_log_lacks_is_noticed(self):
        node = self.crashed_node()
        with closing(sqlite3.connect(node.path(self.NAME), isolation_level=None)) as plain:
            with plain.blobopen("filler", "b", 48) as blob:
                blob[MIB // 2] = 1
            node.start().wait_log("hashes_not_used .*do not match the log")


@marmot.expensive
class LargeRestart(RestartCase):
    def test_a_node_with_5_gb_reads_at_most_two_percent(self):
        cluster = self.large_cluster(1, 4769, timeout=600)
        node, session = cluster[1], cluster.session(1)
        for _ in range(1000):  # A start also reads the Raft log, so fill it.
            self.writes(session, "INSERT INTO filler VALUES(randomblob(40000))")
        size = os.stat(node.path()).st_size
        self.assertEqual(node.stop(), 0)
        count = self.start_and_count(node)
        print(f"read {count} of {size} bytes before ready: {count / size:.3%}")
        self.assertLess(count, 0.02 * size)
