"""Sequences of calls that plain SQLite allows work on a replicated database."""

import time

import marmot
from case import Case, SharedCase

TABLES = "CREATE TABLE t(a); CREATE TABLE u(a); INSERT INTO u VALUES(1), (2), (3)"

# Prints what SQLite logs while a second connection waits for the write lock.
LOCK_WAIT = """
import ctypes, sys
log = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int, ctypes.c_char_p)(
    lambda _, code, text: print(text.decode()))
sqlite = ctypes.CDLL("libsqlite3.so.0")
assert sqlite.sqlite3_config(16, log, None) == 0
import sqlite3
first = sqlite3.connect(sys.argv[1], timeout=30)
first.execute("BEGIN IMMEDIATE")
try:
    sqlite3.connect(sys.argv[1], timeout=0.1).execute("BEGIN IMMEDIATE")
except sqlite3.OperationalError as error:
    sqlite.sqlite3_log(0, str(error).encode())
"""


class LikeSqlite(SharedCase):
    databases = ("cursor", "stale", "truncate", "wait", "timeout", "blocked", "index")
    prepared = dict.fromkeys(databases, TABLES)

    def test_commits_while_a_cursor_is_open(self):
        session = self.session(2, "cursor")
        self.assertEqual(session.call("first", sql="SELECT a FROM u"), [1])
        for n in range(3):
            session.sql("INSERT INTO t VALUES(?)", n)
        self.assertEqual(session.call("rest"), [[2], [3]])
        self.assertSees(self.shared[1], [(3,)], "SELECT count(*) FROM t", "cursor")

    def test_a_commit_of_another_connection_makes_the_cursor_stale(self):
        session = self.session(2, "stale")
        session.call("first", sql="SELECT a FROM u")
        session.sql("INSERT INTO t VALUES(1)")
        self.session(3, "stale").sql("INSERT INTO t VALUES(2)")
        self.assertRefused(session, "INSERT INTO t VALUES(3)", "SQLITE_BUSY_SNAPSHOT")

    def test_repeated_truncating_checkpoints(self):
        writer, job = self.session(1, "truncate"), self.session(3, "truncate")
        for n in 1, 2:
            writer.sql("INSERT INTO t VALUES(1)")
            self.assertSees(self.shared[3], [(n,)], "SELECT count(*) FROM t", "truncate")
            for _ in range(3):
                self.assertEqual(job.sql("PRAGMA wal_checkpoint(TRUNCATE)"), [[0, 0, 0]])
        self.assertNotIn("apply_failed", self.shared[3].log())

    def test_a_writer_whose_timeout_has_expired_blocks_nobody(self):
        writer = self.session(1, "timeout", busy_ms=30000)
        impatient = self.session(1, "timeout", busy_ms=2)
        writer.script("BEGIN IMMEDIATE; INSERT INTO t VALUES(1)")
        for end in "COMMIT", "ROLLBACK", "COMMIT":
            self.assertRefused(impatient, "INSERT INTO t VALUES(2)")
            for sql in end, "BEGIN", "SELECT * FROM u", "INSERT INTO t VALUES(3)":
                writer.sql(sql)

    def test_a_compiled_in_checkpoint_keeps_its_busy_timeout(self):
        library = marmot.alone(marmot.PRELOAD, self.shared.folder)
        job = self.session(3, "blocked", busy_ms=1500, env={"LD_PRELOAD": library})
        job.sql("SELECT * FROM t")
        self.session(1, "blocked").sql("BEGIN IMMEDIATE")
        began = time.monotonic()
        self.assertEqual(job.value("PRAGMA wal_checkpoint(TRUNCATE)"), 1)
        self.assertLess(time.monotonic() - began, 8)

    def test_an_invalid_wal_index_is_rebuilt(self):
        self.session(1, "index").sql("INSERT INTO t VALUES(1)")
        self.assertSees(self.shared[2], [(1,)], "SELECT a FROM t", "index")
        with open(self.shared[2].path("index") + "-shm", "r+b") as index:
            index.write(bytes(32))
        self.assertEqual(self.session(2, "index").sql("SELECT a FROM t"), [[1]])

    def test_a_refused_writer_learns_that_its_snapshot_is_stale(self):
        """It is still queued, so the other's commit may offer it the next turn."""
        for node in (1, 2, 3) * 3:
            writer = self.session(node, "stale", busy_ms=30000)
            refused = self.session(node, "stale", busy_ms=2)
            for _ in range(5):
                writer.script("BEGIN IMMEDIATE; INSERT INTO t VALUES(1)")
                self.assertRefused(refused, "DELETE FROM t")
                refused.script("BEGIN; SELECT * FROM u")
                self.assertRefused(refused, "DELETE FROM t")
                writer.sql("COMMIT")
                self.assertRefused(refused, "DELETE FROM t", "SQLITE_BUSY_SNAPSHOT")
                refused.sql("ROLLBACK")

    def test_a_lock_wait_logs_nothing(self):
        path = self.shared[2].path("wait")
        self.session(2, "wait").sql("INSERT INTO t VALUES(1)")
        done = marmot.run([marmot.PYTHON, "-c", LOCK_WAIT, path], preload=True)
        self.assertEqual(done.stdout, "database is locked\n")


class MappedFile(Case):
    def test_the_database_grows_again_after_the_node_has_truncated_it(self):
        cluster = self.cluster(1)
        session = cluster.session(1, setup="PRAGMA mmap_size=67108864", busy_ms=30000)
        session.script(f"""
            PRAGMA auto_vacuum=FULL; {TABLES}; INSERT INTO t VALUES(zeroblob(40000));
            PRAGMA wal_checkpoint(FULL); SELECT * FROM u; DELETE FROM t; SELECT * FROM u;
            PRAGMA wal_checkpoint(FULL);
            BEGIN; CREATE TABLE v(a PRIMARY KEY) WITHOUT ROWID; DROP TABLE t; COMMIT""")
        self.assertEqual(session.sql("PRAGMA integrity_check"), [["ok"]])


class UnwrittenPages(Case):
    """With auto_vacuum, DROP TABLE moves the last root page and frees its place."""

    def migrate(self, session, tables):
        session.script(
            "BEGIN;"
            + "".join(f"CREATE TABLE t{n}(a UNIQUE);" for n in range(tables))
            + "".join(f"DROP TABLE t{n};" for n in range(tables))
            + "COMMIT")

    def test_copies_agree_whatever_the_pages_held_before(self):
        cluster = self.cluster(3)
        setup = "PRAGMA secure_delete=OFF; PRAGMA cache_size=5000"
        session = cluster.session(2, setup=setup, busy_ms=30000)
        session.script(f"PRAGMA auto_vacuum=INCREMENTAL; {TABLES}")
        for tables in 400, 20:  # The first migration needs several log entries.
            self.migrate(session, tables)
            self.assertSamePages(cluster)
            session.script("""INSERT INTO t VALUES(randomblob(200000)); DELETE FROM t;
                              PRAGMA incremental_vacuum""")
        self.migrate(session, 10)
        cluster.close_sessions()
        cluster[2].kill()
        cluster[2].start().wait_ready()
        self.assertEqual(list(cluster[2].folder.glob("*before-marmot*")), [])
        self.assertSamePages(cluster)
        self.assertSameFiles(cluster)
