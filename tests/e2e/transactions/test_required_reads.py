"""A read that cannot be checked fails, and marmot run explains each refusal."""

import marmot
import tenants
from methods import METHODS, SUPERVISED, session_with
from reads import COUNT, INSERT, ReadsCase

STRICT = {"MARMOT_READ": "now", "MARMOT_REQUIRE": "1"}
WRITE = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=0.2).executescript(sys.argv[2])"


class RequiredReads(ReadsCase):
    def check_every_method(self, path, check):
        """The sessions read at the same time, because each waits for a missing node."""
        sessions = {
            (method, name): session_with(self, method, name, STRICT, busy_ms=100)
            for method in METHODS
            for name in (path, f"file:{path}?mode=ro")
        }
        for session in sessions.values():
            session.send("sql", sql=COUNT)
        for key, session in sessions.items():
            with self.subTest(key):
                check(session)

    def assertUnreadable(self, session):
        self.assertRaises(marmot.SqlError, session.receive)
        self.assertIsNone(session.process.poll())

    def test_a_read_needs_the_node(self):
        cluster = self.rows_cluster(1)
        path = cluster[1].path()
        self.check_every_method(path, lambda s: self.assertEqual(s.receive(), [[0]]))
        cluster[1].stop()
        self.check_every_method(path, self.assertUnreadable)

    def test_a_file_without_a_node_is_not_read(self):
        cluster = self.cluster(1, start=False)
        marmot.make_database(cluster[1].path(), "CREATE TABLE rows(a)")
        self.check_every_method(cluster[1].path(), self.assertUnreadable)

    def test_only_a_program_with_the_vfs_may_have_a_second_connection(self):
        cluster = self.rows_cluster(1)
        for method in METHODS:
            with self.subTest(method):
                session = session_with(self, method, cluster[1].path(), STRICT)
                self.assertEqual(session.value(COUNT), 0)
                if method in ("shared", "compiled-in"):
                    session.call("open_idle")
                else:
                    self.assertRaisesRegex(marmot.SqlError, "CANTOPEN", session.call, "open_idle")
                self.assertEqual(session.value(COUNT), 0)


class Reasons(ReadsCase):
    def assertExplains(self, path, reason, **env):
        for via in [marmot.MARMOT, "run", "--"], SUPERVISED:
            with self.subTest(via=via):
                insert = INSERT.replace("?", "1")
                done = marmot.run([*via, marmot.PYTHON, "-c", WRITE, path, insert], env=env)
                self.assertEqual(done.returncode, 1, done.stdout)
                self.assertRegex(done.stdout, f"marmot: .*{reason}")

    def test_a_stopped_node(self):
        cluster = self.rows_cluster(1)
        cluster[1].stop()
        self.assertExplains(cluster[1].path(), "node")

    def test_a_replica(self):
        cluster = self.rows_cluster(1, replicas=1)
        self.assertSees(cluster[2], [(0,)], COUNT)
        self.assertExplains(cluster[2].path(), "replica")

    def test_a_file_that_no_node_manages(self):
        path = self.cluster(1, start=False)[1].path()
        marmot.make_database(path, "CREATE TABLE rows(a, b)")
        self.assertExplains(path, "MARMOT_REQUIRE", MARMOT_REQUIRE="1")

    def test_a_saved_copy(self):
        cluster = tenants.cluster(1)
        self.addCleanup(cluster.close)
        cluster.start()
        path = tenants.path(cluster[1], "a") + ".dropped-1700000000"
        marmot.make_database(path, "CREATE TABLE rows(a, b)", journal="delete")
        self.assertExplains(path, "saved copy")

    def test_an_inherited_library_refuses_nothing(self):
        cluster = self.cluster(1)
        script = "PRAGMA busy_timeout=9000; CREATE TABLE t(a); INSERT INTO t VALUES(1)"
        command = [*SUPERVISED, marmot.PYTHON, "-c", WRITE, cluster[1].path(), script]
        done = marmot.run(command, preload=True)
        self.assertEqual((done.returncode, done.stdout), (0, ""))
