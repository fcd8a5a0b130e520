"""A node starts without reading its databases after an orderly stop, and without
reading its large ones after a crash."""

import os
import pathlib
import re
import shutil
import signal
import sqlite3
import struct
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


def add_free_pages(path, size):
    """Makes a database of that size, below 1 GiB, which takes little disk space."""
    first, pages = os.path.getsize(path) // PAGE + 1, size // PAGE
    with open(path, "r+b") as file:
        for trunk in range(first, pages + 1, 1000):
            leaves = range(trunk + 1, min(trunk + 1000, pages + 1))
            following = trunk + 1000 if trunk + 1000 <= pages else 0
            words = struct.pack(f">II{len(leaves)}I", following, len(leaves), *leaves)
            os.pwrite(file.fileno(), words, (trunk - 1) * PAGE)
        os.pwrite(file.fileno(), struct.pack(">III", pages, first, pages - first + 1), 28)
        file.truncate(size)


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
    def test_only_a_start_after_a_crash_reads_a_small_database(self):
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


class LargeDatabaseAfterCrash(RestartCase):
    def crashed_node(self, mib=66):
        """Kills a node whose log has been compacted, and has later commits too."""
        cluster = self.large_cluster(1, mib, flags=("-max-log-bytes", "2MiB", "-shards", "1"))
        node, session = cluster[1], cluster.session(1)
        self.hashes = node.raft / "main.hashes"
        self.writes(session, "INSERT INTO filler SELECT x'00' FROM filler")
        session.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        self.old = shutil.copy(node.path(), node.folder / "old")
        for i in range(1, 25):
            self.writes(session, f"UPDATE filler SET b = randomblob(400000) WHERE rowid = {i}")
            self.writes(session, "INSERT INTO filler VALUES(zeroblob(1000))")
        self.writes(session, "INSERT INTO rows VALUES('checkpointed', 0)")
        session.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        self.writes(session, "UPDATE filler SET b = x'01' WHERE rowid = 60")
        session.kill()
        node.kill()
        self.size = os.stat(node.path()).st_size
        return node

    def assertSound(self, node):
        self.assertSees(node, [("first",), ("checkpointed",)], TAGS)
        pane.command("verify", node=node)
        node.wait_log(r"scrubbed db=main pages=\d+ damaged=0")

    def test_a_start_reads_only_the_pages_of_the_wal(self):
        """The count includes the recovery of the Raft store, which reads 10 to 40 MB."""
        node = self.crashed_node(mib=256)
        for _ in range(2):
            self.assertLess(self.start_and_count(node), 0.3 * self.size)
            node.kill()
        self.assertSound(node.start().wait_ready())

    def test_the_verification_continues_after_a_crash_and_wraps_around(self):
        cluster = self.large_cluster(1, 66)
        node, middle = cluster[1], 32 * MIB // PAGE

        def saved_position():
            with open(node.raft / "main.hashes", "rb") as file:
                return struct.unpack_from("<Q", file.read(512), 96)[0]

        self.assertEqual(node.stop(), 0)
        node.start()
        self.assertTrue(marmot.eventually(lambda: saved_position() >= middle))
        node.kill()
        resumed = saved_position()
        node.start().wait_ready()
        node.process.send_signal(signal.SIGSTOP)
        flip(node, 300)
        flip(node, resumed + 300)
        node.process.send_signal(signal.SIGCONT)
        node.wait_log(r"W damaged db=main .*page=300:")
        self.assertEqual(re.search(r"W damaged .*page=(\d+)", node.log())[1], str(resumed + 300))

    def test_a_database_that_was_never_written_is_not_read(self):
        """No checkpoint has noted the ctime since the nodes marked their files."""
        for node in self.large_cluster(2, 128).nodes:
            node.kill()
            self.assertLess(self.start_and_count(node), 64 * MIB)

    def test_a_node_whose_enrollment_lost_keeps_its_hashes(self):
        """Both nodes have read the same file when they find a majority."""
        with mock.patch.object(marmot, "FAST_FOLDER", None):
            cluster = self.cluster(2, start=False)
        marmot.make_database(cluster[1].path(), f"CREATE TABLE t AS SELECT zeroblob({66 * MIB})")
        shutil.copy(cluster[1].path(), cluster[2].path())
        for node in cluster.nodes:
            self.assertBecomes((node.start().raft / "main.hashes").exists, True)
            node.kill()
        for node in cluster.start().nodes:
            node.wait_log(r"\bready db=main\b")
            self.assertTrue((node.raft / "main.hashes").exists())

    def test_a_wrong_hash_is_not_used(self):
        node = self.crashed_node()
        with open(self.hashes, "r+b") as file:
            file.seek(8 * 11000)
            file.write(b"wrong")
        self.assertSound(node.start().wait_ready())
        self.assertNotRegex(node.log(), "hashes_not_used| [WE] ")

    def test_an_older_copy_makes_the_start_read_the_database(self):
        node = self.crashed_node()
        for suffix in "-wal", "-shm":
            os.unlink(node.path() + suffix)
        shutil.copy(self.old, node.path())
        node.start().wait_log("hashes_not_used .*files have changed")

    def test_a_plain_commit_is_noticed_in_the_wal_and_in_the_file(self):
        cluster = self.large_cluster(3, 66)
        node = cluster[3]
        for saved, pragma in enumerate(("user_version", "wal_checkpoint(TRUNCATE)"), 1):
            self.writes(cluster.session(3), "UPDATE rows SET n = n + 1")
            node.kill()
            with closing(sqlite3.connect(node.path(), isolation_level=None, timeout=30)) as plain:
                with plain.blobopen("filler", "b", 48) as blob:
                    blob[MIB // 2] = 1
                plain.execute(f"PRAGMA {pragma}")
                node.start().wait_ready()
            self.assertSamePages(cluster)
            self.assertEqual(len(list(node.folder.glob("*.before-marmot-*[0-9]"))), saved)

    def test_a_database_that_one_commit_has_made_large_is_not_read(self):
        cluster = self.large_cluster(2, 1)
        session = cluster.session(1)
        self.writes(session, f"INSERT INTO filler VALUES(zeroblob({200 * MIB}))")
        session.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        session.close()
        for node in cluster.nodes:
            self.assertBecomes(lambda node=node: os.path.getsize(node.path() + "-wal") < MIB, True)
            node.kill()
            self.assertLess(self.start_and_count(node), 100 * MIB)

    def test_a_database_that_has_grown_large_is_not_read(self):
        cluster = self.large_cluster(1, 2, flags=("-max-log-bytes", "2MiB", "-shards", "1"))
        node, session = cluster[1], cluster.session(1)
        for _ in range(64):
            self.writes(session, f"INSERT INTO filler VALUES(zeroblob({4 * MIB}))")
        session.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        node.kill()
        self.assertLess(self.start_and_count(node), 160 * MIB)


class Scans(RestartCase):
    def test_a_fetched_file_is_not_read_again(self):
        node = self.large_cluster(2, 128)[2]
        self.assertLess(bytes_read(node), 64 * MIB)

    def test_a_fetched_file_is_copied_once_for_a_waiting_reader_and_not_scanned(self):
        cluster = self.large_cluster(3, 128)
        node = cluster[3]
        self.assertEqual(node.stop(), 0)
        for suffix in "", "-wal", "-shm":
            os.unlink(node.path() + suffix)
        with closing(sqlite3.connect(node.path())):
            self.assertLess(self.start_and_count(node), 1.75 * 128 * MIB)
        self.assertSees(node, [("first",)], TAGS)

    def test_an_import_hashes_the_pages_that_its_validation_reads(self):
        """The validation reads these pages once, because they are overflow pages."""
        self.assertLess(bytes_read(self.large_cluster(1, 128)[1]), 1.5 * 128 * MIB)

    def test_an_import_takes_the_pages_of_the_wal(self):
        cluster = self.cluster(2, start=False)
        source = str(cluster.folder / "source.db")
        marmot.make_database(source, f"{ROWS}; INSERT INTO rows VALUES('first', zeroblob({MIB}))")
        with closing(sqlite3.connect(source, isolation_level=None)) as plain:
            plain.execute("INSERT INTO rows VALUES('in the WAL', 0)")
            for suffix in "", "-wal":
                shutil.copy(source + suffix, cluster[1].path() + suffix)
        self.assertSees(cluster.start()[2], [("first",), ("in the WAL",)], TAGS)
        self.assertSameFiles(cluster)

    def test_a_validation_shows_its_progress_and_ends_at_a_stop(self):
        """From row 2,500 on, SQLite would compute the column `slow` for several minutes."""
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), f"""{ROWS};
            WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT 10000)
            INSERT INTO rows SELECT zeroblob(3000), (i >= 2500) * 10000000 FROM c;
            PRAGMA writable_schema=ON;
            UPDATE sqlite_master SET sql = 'CREATE TABLE rows(tag, n,
                slow AS (length(hex(zeroblob(n)))) NOT NULL)'""")
        node.start().wait_log("started node=1")

        def progress():
            return re.search(r"being read: 6\d% done", pane.command("status", node=node).stdout)

        self.assertTrue(marmot.eventually(progress))
        self.assertEqual(node.stop(), 0)
        self.assertNotRegex(node.log(), "ready db=main| E ")

    def test_scans_take_turns_and_continue_after_a_stop(self):
        names, size = [f"large{i}" for i in range(6)], 1000 * MIB
        with mock.patch.object(marmot, "FAST_FOLDER", None):
            node = self.cluster(1, [*names, "main"], start=False)[1]
        for name in *names, "main":
            marmot.make_database(node.path(name), ROWS)
        for name in names:
            add_free_pages(node.path(name), size)
        node.start().wait_log("ready db=main")
        self.assertBecomes(lambda: bytes_read(node) > size // 2, True)
        self.assertRegex(pane.command("status", node=node).stdout, r"being read: \d+% done")
        self.assertEqual(node.stop(), 0)
        self.assertNotIn("ready db=large", node.log())
        node.start()
        for name in names:
            node.wait_log(f"ready db={name}", 120)
        self.assertLess(bytes_read(node), (len(names) - 0.25) * size)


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
