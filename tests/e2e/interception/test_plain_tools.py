"""Tools that read a database's files without SQLite, such as cp and grep."""

import shutil
import signal
import time

import marmot
from followers import FollowerCase
from marmot import eventually
from methods import SUPERVISED
from reads import COUNT, INSERT

# Its arguments are the path, the number of requests, and how it ends.
WRITER = """
import os, sqlite3, sys, time
path, requests, ending = sys.argv[1], int(sys.argv[2]), sys.argv[3]
for request in range(requests):
    db = sqlite3.connect(path, timeout=30, isolation_level=None)
    if ending == "slow" and request == requests - 1:
        db.execute("SELECT count(*) FROM rows").fetchall()
        time.sleep(1.1)
    db.execute("INSERT INTO rows VALUES('a', 1)")
    if ending == "unclosed":
        __import__("ctypes").CDLL(None).exit(0)
    db.close()
if ending != "exit":
    os._exit(0)
"""
SECRET = "7 Quince Lane"
ERASE = "PRAGMA secure_delete = ON; DELETE FROM rows WHERE n = 0"
TRUNCATE = "PRAGMA wal_checkpoint(TRUNCATE)"


def rows_in_copy(path):
    shutil.copyfile(path, path + ".copy")
    return marmot.read_plain(f"{path}.copy", COUNT)[0][0]


def files_with_secret(*paths):
    names = [f"{path}{suffix}" for path in paths for suffix in ("", "-wal")]
    found = marmot.run(["grep", "-l", "-s", "-a", SECRET, *names])
    return found.stdout.split()


class CopyAfterExit(FollowerCase):
    def write(self, path, requests, ending, via=(), **options):
        command = [*via, marmot.PYTHON, "-S", "-c", WRITER, path, requests, ending]
        done = marmot.run(command, not via, **options)
        self.assertEqual((done.returncode, done.stdout), (0, ""))

    def test_the_file_has_the_last_commit_with_every_method(self):
        cluster = self.rows_cluster(1)
        path, rows = cluster[1].path(), 0
        methods = {
            "shared": {},
            "compiled-in": {"env": {"LD_PRELOAD": marmot.alone(marmot.PRELOAD, cluster.folder)}},
            "supervised": {"via": SUPERVISED},
        }
        endings = (1, "exit"), (20, "exit"), (1, "unclosed"), (2, "_exit"), (20, "slow")
        for method, options in methods.items():
            for requests, ending in endings:
                with self.subTest(method=method, requests=requests, ending=ending):
                    rows += requests
                    self.write(path, requests, ending, **options)
                    self.assertEqual(rows_in_copy(path), rows)

    def test_the_extension_leaves_a_complete_file(self):
        path = self.rows_cluster(1)[1].path()
        load, use = f".load {marmot.EXTENSION}", f".open file:{path}?vfs=marmot"
        insert = "PRAGMA busy_timeout = 30000; INSERT INTO rows VALUES('a', 1)"
        done = marmot.cli(":memory:", load, use, insert, preload=False)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(rows_in_copy(path), 1)

    def test_short_connections_do_not_copy_their_commits(self):
        """The node copies them too, but only after 0.7 s without a commit."""
        path = self.rows_cluster(1)[1].path()
        complete = 0
        for tries in range(1, 4):
            self.write(path, 20, "_exit")
            complete += rows_in_copy(path) == 20 * tries
        self.assertLess(complete, 3)

    def test_a_frozen_node_does_not_hold_up_the_exit_for_long(self):
        cluster = self.rows_cluster(1)
        writer = cluster.session(1)
        self.writes(writer, "INSERT INTO rows VALUES('a', 1)")
        cluster[1].process.send_signal(signal.SIGSTOP)
        self.addCleanup(cluster[1].process.send_signal, signal.SIGCONT)
        began = time.monotonic()
        writer.close()
        self.assertLess(time.monotonic() - began, 4)


class ErasedRows(FollowerCase):
    def store_secret(self, cluster, *paths):
        writer = cluster.session(1)
        self.writes(writer, f"INSERT INTO rows VALUES('{SECRET}', 0)")
        for path in paths:
            self.assertTrue(eventually(lambda path=path: files_with_secret(path)))
        return writer

    def erase(self, writer):
        writer.script(ERASE)
        self.assertEqual(writer.sql(TRUNCATE), [[0, 0, 0]])

    def test_no_voter_replica_or_follower_keeps_them(self):
        cluster = self.sources(3, replicas=1)
        follower = self.following(cluster)
        paths = [*(node.path() for node in cluster.nodes), follower.path]
        self.erase(self.store_secret(cluster, *paths))
        self.assertBecomes(lambda: files_with_secret(*paths), [])
        self.assertSamePages(cluster)

    def test_a_host_that_was_down_removes_them_when_it_returns(self):
        cluster = self.rows_cluster(3)
        writer = self.store_secret(cluster, cluster[3].path())
        cluster[3].kill()
        self.writes(writer, "INSERT INTO rows VALUES('a', 1)")
        self.erase(writer)
        cluster[3].start().wait_ready()
        self.assertBecomes(lambda: files_with_secret(cluster[3].path()), [])

    def test_a_reader_only_delays_the_removal_while_commits_continue(self):
        cluster = self.rows_cluster(3)
        path = cluster[2].path()
        writer = self.store_secret(cluster, path)
        reader = cluster.session(2, preload=False)
        reader.script(f"BEGIN; {COUNT}")
        self.erase(writer)
        writer.sql(INSERT, 1)
        self.assertEqual(reader.sql("SELECT tag FROM rows"), [[SECRET]])
        reader.sql("COMMIT")

        def write_and_look():
            writer.sql(INSERT, 1)
            return files_with_secret(path)

        self.assertBecomes(write_and_look, [])
        self.assertSamePages(cluster)

    def test_truncating_an_idle_database_commits_only_once(self):
        cluster = self.rows_cluster(3)
        writer = self.store_secret(cluster, cluster[2].path())
        self.erase(writer)
        self.assertBecomes(lambda: files_with_secret(cluster[2].path()), [])
        writer.script("BEGIN IMMEDIATE; ROLLBACK")
        before = writer.value("PRAGMA marmot_position")
        for _ in range(3):
            self.assertEqual(writer.sql(TRUNCATE), [[0, 0, 0]])
            writer.script("BEGIN IMMEDIATE; ROLLBACK")
        self.assertEqual(writer.value("PRAGMA marmot_position"), before)
