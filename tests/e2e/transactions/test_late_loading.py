"""Group commit for programs that reach SQLite through dlsym or RTLD_DEEPBIND."""

import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from unittest import mock

import marmot
from group_commit import ChainCase

CHILD = pathlib.Path(__file__).with_name("child_c_api.py")
MODULE = """
#include <sqlite3.h>
int module_sqlite3_step(sqlite3_stmt *s) { return sqlite3_step(s); }
int module_sqlite3_exec(sqlite3 *db, char *sql, void *row, void *arg, char **why)
{
    return sqlite3_exec(db, sql, row, arg, why);
}
int insert(const char *path)
{
    sqlite3 *db;
    return sqlite3_open(path, &db) || sqlite3_busy_timeout(db, 60000) ||
           sqlite3_exec(db, "INSERT INTO rows VALUES('module', 1)", 0, 0, 0);
}
"""
INSERT = """
import ctypes, os, sys
sys.exit(ctypes.CDLL(sys.argv[1], os.RTLD_DEEPBIND).insert(sys.argv[2].encode()))
"""
CONFIGURE = """
import ctypes, sys
sqlite = ctypes.CDLL(sys.argv[1], int(sys.argv[2]))
sqlite.sqlite3_open, sqlite.sqlite3_step
assert sqlite.sqlite3_config(3) == 0
assert sqlite.sqlite3_open(b":memory:", ctypes.byref(ctypes.c_void_p())) == 0
assert sqlite.sqlite3_vfs_find(b"marmot")
"""
NAMESPACE = """
from ctypes import CDLL, byref, c_long, c_void_p
dlmopen, db = CDLL(None).dlmopen, c_void_p()
dlmopen.restype = c_void_p
sqlite = CDLL("sqlite", handle=dlmopen(c_long(-1), b"libsqlite3.so.0", 2))
assert sqlite.sqlite3_open(b":memory:", byref(db)) == 0
assert sqlite.sqlite3_exec(db, b"CREATE TABLE t(a)", None, None, None) == 0
"""
# Each library must count its own allocations, also before its first open.
ONE_AFTER_ANOTHER = """
import _ctypes, ctypes, sys
for path in sys.argv[2:]:
    sqlite, db = ctypes.CDLL(path, ctypes.RTLD_GLOBAL), ctypes.c_void_p()
    assert sqlite.sqlite3_memory_used() == 0
    assert sqlite.sqlite3_open(sys.argv[1].encode(), ctypes.byref(db)) == 0
    assert sqlite.sqlite3_memory_used() > 0
    sqlite.sqlite3_busy_timeout(db, 60000)
    sql = b"INSERT INTO rows VALUES(1, 1)"
    assert sqlite.sqlite3_exec(db, sql, None, None, None) == 0
    assert sqlite.sqlite3_close(db) == 0
    _ctypes.dlclose(sqlite._handle)
"""
RECONFIGURE = """
import ctypes, sys
for path in sys.argv[1:] * 2:
    sqlite, db = ctypes.CDLL(path), ctypes.c_void_p()
    assert sqlite.sqlite3_config(3) == 0
    assert sqlite.sqlite3_open(b":memory:", ctypes.byref(db)) == 0
    assert sqlite.sqlite3_exec(db, b"CREATE TABLE t(a)", None, None, None) == 0
    assert sqlite.sqlite3_close(db) == sqlite.sqlite3_shutdown() == 0
"""


def copies_of_sqlite(directory):
    [system] = pathlib.Path("/usr/lib").glob("*/libsqlite3.so.0")
    return [shutil.copy(system, f"{directory}/{name}.so") for name in "abc"]


class LateLoading(ChainCase):
    def module(self, source, *libraries):
        directory = tempfile.TemporaryDirectory(prefix="marmot-module-")
        self.addCleanup(directory.cleanup)
        path = f"{directory.name}/module.so"
        command = ["gcc", "-shared", "-fPIC", "-Wl,--no-as-needed", "-o", path]
        subprocess.run(
            [*command, *libraries, "-xc", "-", "-lsqlite3"],
            input=source.encode(),
            check=True,
        )
        return path

    def assertHoldsCachedRow(self, library):
        with mock.patch.object(marmot, "CHILD", CHILD):
            self.chain(env={"CHILD_LIBRARY": library})
        self.second.sql("UPDATE rows SET n = 2")
        self.second.send("step")
        self.lose_first()
        self.assertRaisesRegex(marmot.SqlError, "INTERRUPT", self.second.receive)
        self.assertWhole(self.nodes, {("other", 1)})

    def test_dlsym_returns_no_row_that_never_commits(self):
        self.assertHoldsCachedRow("libsqlite3.so.0")

    def test_a_deepbind_module_returns_no_row_that_never_commits(self):
        self.assertHoldsCachedRow(self.module(MODULE))

    def test_a_module_that_can_bypass_the_redirection_returns_no_such_row_either(self):
        self.assertHoldsCachedRow(self.module(MODULE + "void *p = sqlite3_step;"))
        self.assertHoldsCachedRow(self.module(MODULE, self.module(MODULE)))

    def test_dlsym_does_not_initialize_sqlite(self):
        path = marmot.run(["gcc", "-print-file-name=libsqlite3.so.0"]).stdout.strip()
        for flags in 0, os.RTLD_DEEPBIND:
            program = [marmot.PYTHON, "-c", CONFIGURE, path, str(flags)]
            done = marmot.run(program, preload=True)
            self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_deepbind_module_can_configure_sqlite(self):
        cluster = self.rows_cluster(2)
        source = MODULE.replace("sqlite3_open", "sqlite3_config(3) || sqlite3_open")
        program = [marmot.PYTHON, "-c", INSERT, self.module(source), cluster[1].path()]
        done = marmot.run(program, preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertSees(cluster[2], [("module", 1)], "SELECT * FROM rows")

    def test_sqlite_works_in_another_namespace(self):
        done = marmot.run([marmot.PYTHON, "-c", NAMESPACE], preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_closed_global_sqlite_does_not_affect_the_next(self):
        cluster = self.rows_cluster(2)
        copies = copies_of_sqlite(cluster.folder)
        program = [marmot.PYTHON, "-c", ONE_AFTER_ANOTHER, cluster[1].path(), *copies]
        done = marmot.run(program, preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertSees(cluster[2], [(3,)], "SELECT count(*) FROM rows")

    def test_one_sqlite_does_not_initialize_another(self):
        copies = copies_of_sqlite(self.enterContext(tempfile.TemporaryDirectory()))
        done = marmot.run([marmot.PYTHON, "-c", RECONFIGURE, *copies], preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def begin_serializing(self, library, sql):
        with mock.patch.object(marmot, "CHILD", CHILD):
            self.chain(env={"CHILD_LIBRARY": library})
        self.second.sql(sql)
        self.second.send("serialize")

    def assertSerializesNothing(self):
        self.lose_first()
        self.assertFalse(self.second.receive())
        self.assertRaisesRegex(marmot.SqlError, r"^4\b", self.second.sql, "COMMIT")
        self.assertWhole(self.nodes, {("other", 1)})

    def test_serialize_fails_if_it_cannot_read_a_page(self):
        self.begin_serializing("libsqlite3.so.0", "SELECT 1")
        self.assertSerializesNothing()

    def test_serialize_does_not_hide_the_loss_of_its_transaction(self):
        self.begin_serializing("", "UPDATE rows SET n = 2")
        self.assertSerializesNothing()

    def test_serialize_succeeds_after_the_earlier_commit(self):
        self.begin_serializing("", "UPDATE rows SET n = 2")
        self.signal_others(signal.SIGCONT)
        self.assertTrue(self.second.receive())
        self.second.sql("COMMIT")
        self.assertWhole(self.nodes, {("first", 2)})
