"""A program without Marmot's VFS gets an error where it cannot get the same result."""

import contextlib
import os

import marmot
import tenants
from case import ROWS, Case
from methods import session_with
from service_user import OTHER, ServiceUserCase

METHODS = "system-calls", "supervised"
COUNT, INSERT = "SELECT count(*) FROM rows", "INSERT INTO rows VALUES('x', 1)"


class FreshReads(Case):
    def test_a_second_connection_is_refused(self):
        node = self.rows_cluster(1)[1]
        for method in METHODS:
            for path, level in (node.path(), "now"), (f"file:{node.path()}?mode=ro", "age:1s"):
                with self.subTest(method=method, level=level):
                    session = session_with(self, method, path, {"MARMOT_READ": level})
                    self.assertEqual(session.value(COUNT), 0)
                    self.assertRaisesRegex(marmot.SqlError, "CANTOPEN", session.call, "open_idle")
                    self.assertEqual(session.value(COUNT), 0)
        node.wait_log("write_refused .*with MARMOT_READ, .* only one connection")

    def test_connections_that_are_older_than_the_node_cannot_read(self):
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        env = {"MARMOT_READ": "now"}
        session = session_with(self, "system-calls", node.path(), env)
        session.sql(COUNT)
        session.call("open_idle")
        node.start().wait_ready()
        self.assertRefused(session, COUNT, "SQLITE_PROTOCOL")

    def test_a_read_only_connection_to_an_empty_file_is_checked(self):
        node = self.cluster(1)[1]
        node.stop()
        open(node.path(), "ab").close()
        for method in METHODS:
            with self.subTest(method):
                env = {"MARMOT_READ": "age:1s,100"}
                session = session_with(self, method, f"file:{node.path()}?mode=ro", env, busy_ms=100)
                self.assertRefused(session, "SELECT * FROM sqlite_schema", "SQLITE_PERM")


class ReadOnlyUser(ServiceUserCase):
    directory_mode = 0o2775

    def test_its_reads_cannot_be_checked_and_are_refused(self):
        path, products = self.hosts[1].dbs / "a.db", self.hosts.folder
        self.writes(self.enterContext(marmot.Session(path)), ROWS)
        self.assertEqual(path.stat().st_mode & 0o006, 0o004)
        (products / "alone").mkdir()
        library = marmot.alone(marmot.PRELOAD, products / "alone")
        user = ["setpriv", f"--reuid={OTHER}", f"--regid={OTHER}", "--clear-groups"]
        supervised = [products / "marmot", "run", "--", "env", "-u", "LD_PRELOAD"]
        for via in ["env", f"LD_PRELOAD={library}"], supervised:
            with self.subTest(via=via):
                command = [*user, *via, "sqlite3", path, COUNT]
                self.assertEqual(marmot.run(command).stdout, "0\n")
                done = marmot.run(command, env={"MARMOT_READ": "now", "MARMOT_LOG": "stderr"})
                self.assertNotEqual(done.returncode, 0, done.stdout)
                self.assertIn("needs write permission", done.stdout)


class DeletedDatabase(Case):
    def setUp(self):
        self.hosts = self.enterContext(contextlib.closing(tenants.cluster(3, flags=["-shards", "1"])))
        self.hosts.start()

    def assertWriteFails(self, session, statement):
        self.assertBecomes(lambda: os.path.exists(session.path), False)
        for _ in range(2):
            with self.assertRaisesRegex(marmot.SqlError, "SQLITE_IOERR") as failed:
                session.sql(statement)
            self.assertLess(failed.exception.seconds, 10)
        self.assertFalse(os.path.exists(session.path))

    def test_a_write_fails_at_once_and_not_as_locked(self):
        for method in METHODS:
            with self.subTest(method):
                here, there = (tenants.path(self.hosts[n], method) for n in (1, 2))
                session = session_with(self, method, here, busy_ms=20000)
                session.sql(ROWS)
                session.sql(INSERT)
                self.assertBecomes(lambda there=there: os.path.exists(f"{there}-wal"), True)
                self.assertEqual(marmot.run(["rm", there], preload=True).stdout, "")
                self.assertWriteFails(session, INSERT)

    def test_the_first_write_to_a_deleted_empty_database_fails_at_once(self):
        for method in METHODS:
            with self.subTest(method):
                path = tenants.path(self.hosts[1], method)
                session = session_with(self, method, path, busy_ms=20000)
                session.sql("SELECT * FROM sqlite_schema")
                self.assertEqual(marmot.run(["rm", path], preload=True).stdout, "")
                self.assertWriteFails(session, ROWS)
