"""No file that Marmot creates lets another user read the rows of a private database."""

import os
import pathlib
import sqlite3

import marmot
import tenants
from case import Case
from marmot import eventually

SECRET = "q7Zk2VxP9mWb4TnY"
CONTENT = f"CREATE TABLE t(a); INSERT INTO t VALUES('{SECRET}')"


class PrivateRows(Case):
    def setUp(self):
        self.addCleanup(os.umask, os.umask(0o022))
        self.hosts = tenants.cluster(3)
        self.addCleanup(self.hosts.close)

    def start(self, *nodes):
        for node in nodes:
            node.start_command(node.command("-changes", node.folder / "changes"))
        for node in nodes:
            node.wait_ready()

    def create(self, node, mode=0o600):
        path = tenants.path(node, "app")
        pathlib.Path(path).touch(mode)
        with marmot.Session(path, busy_ms=20000) as session:
            session.script(CONTENT)

    def wait_for_row(self, *nodes):
        for node in nodes:
            self.assertSees(node, [(SECRET,)], "SELECT * FROM t", "tenants/app")

    def command(self, node, *words):
        done = marmot.run([marmot.MARMOT, "-pane", f"localhost:{node.pane}", *words])
        self.assertEqual(done.returncode, 0, done.stdout)

    def assertPrivate(self, *expected):
        """The names of the files that have the row must include each of `expected`."""
        modes = {}
        for path in self.hosts.folder.rglob("*"):
            try:
                if path.is_file() and SECRET.encode() in path.read_bytes():
                    modes[str(path.relative_to(self.hosts.folder))] = path.stat().st_mode
            except FileNotFoundError:
                pass  # The node has just removed a temporary file.
        self.assertEqual([name for name, mode in modes.items() if mode & 0o077], [])
        for part in expected:
            self.assertIn(part, " ".join(modes))

    def test_a_database_that_is_created_before_the_third_host_has_started(self):
        first, second, third = self.hosts.nodes
        self.start(first, second)
        self.create(first)
        self.wait_for_row(second)
        self.start(third)
        self.wait_for_row(third)
        self.assertEqual(self.hosts.stop(), [0, 0, 0])
        self.assertPrivate("n2/tenants/app.db", "n3/tenants/app.db", "n2/raft/store.db",
                           "n2/changes")

    def test_backups_and_saved_copies(self):
        first, second, _ = self.hosts.nodes
        self.start(*self.hosts.nodes)
        self.create(first)
        self.wait_for_row(*self.hosts.nodes)
        backup = self.hosts.folder / "backup.db"
        self.command(first, "backup", "app.db", backup)
        self.command(second, "restore", "-yes", "app.db", backup)
        self.command(first, "drop", "-yes", "app.db")
        self.assertTrue(eventually(lambda: not os.path.exists(tenants.path(second, "app"))))
        self.assertPrivate("backup.db", "n2/tenants/app.db.before-marmot-",
                           "n2/tenants/app.db.dropped-")

    def test_a_repair_keeps_the_mode_that_the_file_had_last(self):
        node = self.hosts[2]
        self.start(*self.hosts.nodes)
        self.create(self.hosts[1], 0o644)
        self.wait_for_row(node)
        node.wait_log(" ready db=app.db .* pages=[1-9]")
        path = tenants.path(node, "app")
        os.chmod(path, 0o600)
        os.unlink(path)
        node.wait_log(" restored db=app.db ")
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)

    def test_an_empty_file_becomes_private_before_it_is_filled(self):
        first, _, third = self.hosts.nodes
        self.start(*self.hosts.nodes)
        third.stop()
        self.create(first)
        sqlite3.connect(tenants.path(third, "app")).close()
        self.start(third)
        self.wait_for_row(third)
        self.assertPrivate("n3/tenants/app.db")

    def test_a_start_restricts_the_raft_log_of_an_earlier_release(self):
        self.start(*self.hosts.nodes)
        node, store = self.hosts[1], self.hosts[1].raft / "store.db"
        node.stop()
        store.chmod(0o644)
        self.start(node)
        self.assertEqual(store.stat().st_mode & 0o777, 0o600)
