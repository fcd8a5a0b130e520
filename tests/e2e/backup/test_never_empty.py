"""During an import or a recovery, a reader gets an error or the content."""

import contextlib
import os
import signal
import sqlite3
import subprocess
import threading

import marmot
import tenants
from failpoints import FailCase
from marmot import eventually
from restores import COUNT, RestoreCase, make_large

from archive import ArchiveCase

TABLES = "SELECT count(*) FROM sqlite_master"


def look(path, mode="rwc"):
    """Returns the number of tables that a program without the library sees, or its error."""
    try:
        with contextlib.closing(sqlite3.connect(f"file:{path}?mode={mode}", uri=True, timeout=0)) as db:
            return db.execute(TABLES).fetchone()[0]
    except sqlite3.Error as error:
        return str(error)


@contextlib.contextmanager
def reading(paths, mode):
    """Collects what look() returns while the block runs."""
    seen, done = set(), threading.Event()

    def read():
        while not done.wait(0.0005):
            seen.update(look(path, mode) for path in paths)

    thread = threading.Thread(target=read)
    thread.start()
    try:
        yield seen
    finally:
        done.set()
        thread.join()


class Import(RestoreCase):
    def start(self, voters, replicas):
        cluster = self.cluster(voters, replicas=replicas, databases=(), start=False)
        for node in cluster.nodes:
            tenants.use_folder(node)
        return cluster.start()

    def test_no_host_shows_an_empty_database(self):
        cluster = self.start(2, 1)
        for rows in 1, 35:
            source = make_large(cluster.folder / f"of{rows}.db", "t", rows)
            paths = [tenants.path(node, f"of{rows}") for node in cluster.nodes]
            with reading(paths, "ro") as seen:
                self.succeeds("import", source, node=cluster[1])
                for node in cluster.nodes:
                    self.assertSees(node, [(rows,)], COUNT, f"tenants/of{rows}")
            self.assertNotIn(0, seen)

    def test_the_file_is_locked_while_the_import_waits_for_a_majority(self):
        cluster = self.start(2, 0)
        source, path = make_large(cluster.folder / "a.db", "t", 1), tenants.path(cluster[1], "a")
        cluster[2].process.send_signal(signal.SIGSTOP)
        words = [marmot.MARMOT, "import", "-pane", f"127.0.0.1:{cluster[1].pane}", source]
        with marmot.spawn(words, stdout=subprocess.DEVNULL) as importer:
            eventually(lambda: os.path.exists(path + "-marmot"))
            found = look(path, "ro")
            cluster[2].process.send_signal(signal.SIGCONT)
        self.assertEqual((found, importer.returncode), ("database is locked", 0))

    def test_a_replica_waits_for_the_first_content(self):
        cluster = self.cluster(1, replicas=1)
        self.assertEqual(look(cluster[2].path()), "database is locked")
        reader = cluster.session(2, busy_ms=200)
        self.assertRefused(reader, TABLES)
        self.succeeds("import", make_large(cluster.folder / "a.db", "t", 1), node=cluster[1])
        self.assertSees(cluster[2], [(1,)], COUNT)
        self.assertEqual(reader.value(COUNT), 1)


class Interrupted(FailCase, RestoreCase):
    def begin(self):
        cluster = self.fail_cluster(1)
        node = cluster[1]
        node.stop()
        node.wipe()
        armed = self.armed(node, "restore.stage:2+:delay=1000")
        node.env = armed.environment()
        node.start().wait_ready()
        armed.on()
        self.source = make_large(cluster.folder / "a.db", "t", 35)
        words = [marmot.MARMOT, "import", "-pane", f"127.0.0.1:{node.pane}", self.source]
        importer = self.enterContext(marmot.spawn(words, stderr=subprocess.PIPE, text=True))
        self.assertTrue(eventually(armed.acted))
        armed.off()
        return node, importer

    def test_after_a_crash_programs_fail_until_the_import_is_repeated(self):
        node, importer = self.begin()
        node.kill()
        self.assertIn("unsupported file format", importer.communicate()[1])
        node.start().wait_ready()
        self.assertEqual(look(node.path()), "unsupported file format")
        self.assertRefused(node.cluster.session(1), "CREATE TABLE t(a)", "SQLITE_ERROR")
        self.succeeds("import", self.source, node=node)
        self.assertSees(node, [(35,)], COUNT)

    def test_a_cancelled_import_leaves_a_usable_database(self):
        node, importer = self.begin()
        importer.terminate()
        self.assertIn("nothing was changed", importer.communicate()[1])
        self.writes(node.cluster.session(1), "CREATE TABLE t(a)")
        self.assertIntact(node)


class FirstCopy(RestoreCase):
    def test_readers_wait_while_no_other_node_sends_the_file(self):
        cluster = self.rows_cluster(2)
        self.assertSamePages(cluster)
        cluster.stop()
        for node in cluster.nodes:
            for file in node.folder.glob("main.db*"):
                file.unlink()
        for node in cluster.nodes:
            node.start()
        cluster[2].wait_log("nobody_has_it")
        self.assertEqual(look(cluster[2].path()), "database is locked")
        cluster[2].stop()
        self.assertEqual([*cluster[2].folder.glob("main.db")], [])


class Recovery(FailCase, ArchiveCase):
    def test_a_path_that_the_archive_lacks_is_left_to_the_first_program(self):
        cluster = self.archiving(1)
        make_large(cluster[1].path(), "t", 1)
        self.archived(cluster.start()[1])
        self.erase(cluster)
        cluster.databases = ["main", "new"]
        node = cluster[1].start("-archive-restore").wait_ready()
        self.assertBecomes(lambda: os.path.exists(node.path("new")), False)
        self.writes(cluster.session(1, "new"), "CREATE TABLE t(a)")

    def test_readers_wait_for_the_archive(self):
        cluster = self.archiving(2, replicas=1)
        make_large(cluster[1].path(), "t", 5)
        os.chmod(cluster[1].path(), 0o600)
        self.archived(cluster.start()[1])
        self.erase(cluster)
        # The replica does not know of the archive, and the voter lacks a majority.
        for node, flags in (cluster[1], ["-archive-restore"]), (cluster[3], []):
            node.start(*flags)
            self.assertTrue(eventually(lambda node=node: os.path.exists(node.path())))
        with reading([cluster[1].path(), cluster[3].path()], "rwc") as seen:
            cluster[2].start("-archive-restore")
            for node in cluster.nodes:
                node.wait_log(r"\bready db=main ")
                self.assertSees(node, [(5,)], COUNT)
                self.assertEqual(os.stat(node.path()).st_mode & 0o077, 0)
        self.assertNotIn(0, seen)
