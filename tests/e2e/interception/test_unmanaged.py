"""The library leaves unmanaged databases alone, but never guesses which they are."""

import pathlib
import subprocess

import marmot
from case import Case

# A VFS that passes names of its own to the default one. Like PROJ, the program
# relies on the default VFS keeping its file size.
RENAMING_VFS = r"""
#include <sqlite3.h>
static sqlite3_vfs *below, front;
static int open_renamed(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
                        int flags, int *out) {
    const char *own = name ? sqlite3_create_filename(name, "", "", 0, 0) : 0;
    return below->xOpen(below, own, file, flags, out);
}
int main(int argc, char **argv) {
    sqlite3 *db;
    int size = sqlite3_vfs_find(0)->szOsFile;
    sqlite3_open(":memory:", &db);
    if (size != sqlite3_vfs_find(0)->szOsFile) return 99;
    front = *(below = sqlite3_vfs_find(0));
    front.zName = "front";
    front.xOpen = open_renamed;
    sqlite3_vfs_register(&front, 1);
    int rc = sqlite3_open(argv[1], &db);
    return rc ? rc : sqlite3_exec(db, argv[2], 0, 0, 0);
}
"""
SQLITE_CANTOPEN = 14

# Writes to argv[1] through each of the further libraries, and through Python's.
MANY_COPIES = """
import ctypes, sys
for path in sys.argv[2:]:
    sqlite, db = ctypes.CDLL(path), ctypes.c_void_p()
    for name, sql in ((b":memory:", b"CREATE TABLE t(a)"),
                      (sys.argv[1].encode(), b"INSERT INTO rows VALUES(1, 1)")):
        assert sqlite.sqlite3_open(name, ctypes.byref(db)) == 0
        sqlite.sqlite3_busy_timeout(db, 30000)
        assert sqlite.sqlite3_exec(db, sql, None, None, None) == 0
        sqlite.sqlite3_close(db)
import sqlite3
with sqlite3.connect(sys.argv[1], timeout=30) as db:
    assert db.execute("PRAGMA marmot_position").fetchall()
    db.execute("INSERT INTO rows VALUES(1, 1)")
"""


class Unmanaged(Case):
    def test_a_vfs_in_front_that_renames_files(self):
        cluster = self.rows_cluster(1)
        program, plain = cluster.folder / "front", cluster.folder / "plain.db"
        subprocess.run(["gcc", "-xc", "-", "-o", program, "-lsqlite3"],
                       input=RENAMING_VFS, text=True, check=True)
        sql = "CREATE TABLE t(a); PRAGMA journal_mode=WAL; INSERT INTO t VALUES(1)"
        for path, code in (plain, 0), (cluster[1].path(), SQLITE_CANTOPEN):
            done = marmot.run([program, path, sql], preload=True)
            self.assertEqual(done.returncode, code, path)
        self.assertEqual(marmot.read_plain(plain, "SELECT a FROM t"), [(1,)])

    def test_another_vfs_cannot_write_while_the_node_is_down(self):
        node = self.rows_cluster(1)[1]
        node.stop()
        with marmot.Session(f"file:{node.path()}?vfs=unix", busy_ms=10) as session:
            self.assertRefused(session, "INSERT INTO rows VALUES(1, 1)")
            self.assertRefused(session, "PRAGMA journal_mode=DELETE")
            self.assertEqual(session.sql("SELECT * FROM rows"), [])

    def test_wal_mode_reaches_an_attached_database(self):
        cluster = self.rows_cluster(1, databases=("main", "new"))
        session = cluster.session(1, busy_ms=30000)
        session.sql("ATTACH ? AS plain", str(cluster.folder / "plain.db"))
        session.sql("ATTACH ? AS new", cluster[1].path("new"))
        for schema, mode in ("main.", "delete"), ("", "wal"):
            self.assertEqual(session.value(f"PRAGMA {schema}journal_mode=WAL"), "wal")
            self.assertEqual(session.value("PRAGMA plain.journal_mode"), mode)
        for schema in "main", "new":
            session.sql(f"CREATE TABLE {schema}.t AS SELECT 1")
            self.assertSees(cluster[1], [(1,)], "SELECT * FROM t", schema)

    def test_eleven_copies_of_sqlite_in_one_process(self):
        cluster = self.rows_cluster(2)
        [system] = pathlib.Path("/usr/lib").glob("*/libsqlite3.so.0")
        copies = [cluster.folder / f"libsqlite{x}.so.0" for x in "abcdefghij"]
        for copy in copies:
            copy.write_bytes(
                system.read_bytes().replace(system.name.encode(), copy.name.encode()))
        done = marmot.run([marmot.PYTHON, "-c", MANY_COPIES, cluster[1].path(), *copies],
                          preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertSees(cluster[2], [(11,)], "SELECT count(*) FROM rows")

    def test_a_program_that_requires_a_node_creates_nothing_before_it(self):
        cluster = self.cluster(1, start=False, databases=("vfs", "run"))
        methods = {
            "vfs": ["env", f"LD_PRELOAD={marmot.PRELOAD}"],
            "run": [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"],
        }

        def create(name, mode):
            path = pathlib.Path(cluster[1].path(name))
            sql = f"PRAGMA journal_mode={mode}; CREATE TABLE t(a)"
            program = "import sqlite3, sys; sqlite3.connect(sys.argv[1], 30)"
            program += ".executescript(sys.argv[2])"
            command = [*methods[name], marmot.PYTHON, "-c", program, path, sql]
            done = marmot.run(command, env={"MARMOT_REQUIRE": "1"})
            return done.returncode, path.exists() and path.stat().st_size > 0

        for name in methods:
            for mode in "DELETE", "WAL":
                self.assertEqual(create(name, mode), (1, False), name)
        cluster[1].start()
        cluster[1].wait_ready()
        for name in methods:
            self.assertEqual(create(name, "WAL"), (0, True), name)

    def test_a_claim_that_cannot_be_checked_allows_no_write(self):
        folder = self.cluster(1, start=False).folder
        claim, path = folder / ".marmot-claim", folder / "new.db"
        claim.touch()
        failing = ["strace", "-f", "-o", "/dev/null", "-P", claim,
                   "-e", "inject=%%stat:error=EIO"]
        for method in (
            ["env", f"LD_PRELOAD={marmot.PRELOAD}"],
            ["env", f"LD_PRELOAD={marmot.alone(marmot.PRELOAD, folder)}"],
            [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"],
        ):
            done = marmot.run([*failing, *method, "sqlite3", path, "CREATE TABLE t(a)"],
                              env={"MARMOT_LOG": "stderr", "LD_LIBRARY_PATH": ""})
            self.assertIn("cannot tell whether a node manages it", done.stdout)
            self.assertFalse(path.exists() and path.stat().st_size > 0, method)
