"""What programs get while the node repairs a file, and afterwards."""

import os
import pathlib
import signal
import sqlite3

import marmot
from case import ROWS, Case
from failpoints import FailCase
from methods import METHODS, session_with

INSERT = "INSERT INTO rows VALUES('a', 1)"
COUNT = "SELECT count(*) FROM rows"


def write_without_library(path):
    db = sqlite3.connect(path, timeout=0, isolation_level=None)
    try:
        db.execute("INSERT INTO rows VALUES('local', 1)")
    finally:
        db.close()


class Locks(FailCase):
    def test_no_local_commit_succeeds_before_the_rescan_of_a_repaired_file(self):
        node = self.fail_cluster()[3]
        node.stop()
        write_without_library(node.path())
        armed = self.armed(node, "file.open:2:pause")
        node.env = armed.environment()
        armed.on()
        node.start()
        self.assertStops(node.process, armed.rules)
        with self.assertRaisesRegex(sqlite3.OperationalError, "locked"):
            write_without_library(node.path())
        armed.off()
        node.process.send_signal(signal.SIGCONT)
        self.assertSees(node, [(0,)], COUNT)


class OpenConnections(Case):
    def check_repair(self, damage):
        """No connection may go on to show the rows from before the repair."""
        cluster = self.rows_cluster(3)
        node = cluster[3]
        readers = {name: session_with(self, name, node.path()) for name in METHODS}
        for reader in readers.values():
            self.assertEqual(reader.value(COUNT), 0)
        damage(node)
        node.wait_log(r"(?s)files_changed.* ready db=main")
        self.writes(cluster.session(1), INSERT)
        self.assertSees(node, [(1,)], COUNT)
        for name, reader in readers.items():
            with self.subTest(name):
                self.assertRefused(reader, COUNT, "SQLITE_CANTOPEN")
                self.assertEqual(session_with(self, name, node.path()).value(COUNT), 1)

    def test_a_deleted_file(self):
        self.check_repair(lambda node: os.unlink(node.path()))

    def test_a_deleted_index(self):
        self.check_repair(lambda node: os.unlink(node.path() + "-shm"))

    def test_an_overwritten_file(self):
        def overwrite(node):
            other = node.folder / "other"
            marmot.make_database(other, f"PRAGMA page_size=1024; {ROWS}; CREATE TABLE more(a)")
            pathlib.Path(node.path()).write_bytes(other.read_bytes())

        self.check_repair(overwrite)

    def test_a_file_that_was_deleted_while_the_node_was_down(self):
        cluster = self.rows_cluster(3)
        node = cluster[3]
        reader = cluster.session(3)
        self.assertEqual(reader.value(COUNT), 0)
        node.kill()
        os.unlink(node.path())
        self.writes(cluster.session(1), INSERT)
        node.start()
        self.assertSees(node, [(1,)], COUNT)
        self.assertRefused(reader, COUNT, "SQLITE_CANTOPEN")
