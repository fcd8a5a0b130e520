"""Group commit for programs that reach SQLite through dlsym or RTLD_DEEPBIND."""

import json
import pathlib
import subprocess
import tempfile
from unittest import mock

import marmot
import test_group_commit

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
sqlite = ctypes.CDLL("libsqlite3.so.0")
sqlite.sqlite3_open, sqlite.sqlite3_step
sys.exit(sqlite.sqlite3_config(3))
"""


class LateLoading(test_group_commit.ChainCase):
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

    def test_a_module_that_can_bypass_the_redirection_joins_no_chain(self):
        node = self.rows_cluster(1)[1]

        def takes_part(module):
            doctor = [marmot.MARMOT, "doctor", "-json", "-run"]
            program = [marmot.PYTHON, "-c", INSERT, module, node.path()]
            done = marmot.run([*doctor, "-pane", f"localhost:{node.pane}", *program])
            [database] = json.loads(done.stdout)["databases"].values()
            self.assertEqual(database["commits"], 1)
            return database["group_commit"]

        plain = self.module(MODULE)
        self.assertTrue(takes_part(plain))
        self.assertFalse(takes_part(self.module(MODULE + "void *p = sqlite3_step;")))
        self.assertFalse(takes_part(self.module(MODULE, plain)))

    def test_dlsym_does_not_initialize_sqlite(self):
        done = marmot.run([marmot.PYTHON, "-c", CONFIGURE], preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)
