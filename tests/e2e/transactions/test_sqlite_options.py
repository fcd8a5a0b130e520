"""Options of SQLite that bypass its usual locks and files."""

import pathlib

import marmot
import tenants
from case import Case
from methods import METHODS, session_with

COUNT = "SELECT count(*) FROM other.rows"
RESET = ".dbconfig reset_database on", "VACUUM", ".dbconfig reset_database off"


def through_extension(path, *commands):
    opening = f".load {marmot.EXTENSION}", f".open file:{path}?vfs=marmot"
    return marmot.cli(":memory:", *opening, *commands, preload=False)


class Options(Case):
    def test_an_attached_ordinary_file_needs_no_lock(self):
        cluster = self.rows_cluster(1)
        path, copy = cluster[1].path(), cluster.folder / "copy.db"
        marmot.cli(path, "INSERT INTO rows VALUES(1, 1)", f"VACUUM INTO '{copy}'")
        for option in "immutable=1", "nolock=1", "immutable=1&vfs=marmot":
            attach = f"ATTACH 'file:{copy}?{option}' AS other"
            self.assertEqual(through_extension(path, attach, COUNT).stdout, "1\n")

    def test_a_replicated_file_cannot_be_attached_without_locks(self):
        node = self.rows_cluster(1)[1]
        marmot.cli(node.path(), "INSERT INTO rows VALUES(1, 1)")
        wal = pathlib.Path(f"{node.path()}-wal")
        with wal.open() as kept:
            for option in "immutable=1", "nolock=1":
                attach = f"ATTACH 'file:{node.path()}?{option}' AS other"
                done = marmot.cli(":memory:", ".log stdout", attach, COUNT)
                self.assertIn(f"cannot be opened with {option}", done.stdout)
                self.assertIn("unable to open database", done.stdout)
                self.assertTrue(wal.samefile(f"/proc/self/fd/{kept.fileno()}"))

    def test_a_database_with_an_empty_wal_can_be_reset(self):
        cluster = self.cluster(2)
        create, truncate = "CREATE TABLE t(a)", "PRAGMA wal_checkpoint(TRUNCATE)"
        for commands in (create, *RESET), (create, truncate), RESET:
            done = through_extension(cluster[1].path(), *commands)
            self.assertEqual(done.returncode, 0, done.stdout)
        self.assertSees(cluster[2], [], "SELECT name FROM sqlite_schema")
        self.assertSamePages(cluster)

    def test_temporary_files_can_be_in_the_database_directory(self):
        cluster = tenants.cluster(1)
        self.addCleanup(cluster.close)
        node = cluster.start()[1]
        path, env = tenants.path(node, "app"), {"SQLITE_TMPDIR": tenants.folder(node)}
        marmot.cli(path, "CREATE TABLE t AS SELECT randomblob(300000)")
        for method in METHODS:
            with self.subTest(method):
                session = session_with(self, method, path, env)
                session.sql("PRAGMA cache_size = 2")
                session.sql("VACUUM")
                session.sql("PRAGMA temp.cache_size = 2")
                session.sql("CREATE TEMP TABLE report AS SELECT * FROM t")
                self.assertEqual(session.value("SELECT count(*) FROM report"), 1)
