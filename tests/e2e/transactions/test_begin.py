"""MARMOT_BEGIN=immediate: a deferred BEGIN takes the write lock."""

import json
import pathlib
import subprocess
import tempfile
import unittest
from typing import ClassVar

import marmot
from case import ROWS, SharedCase

# Runs BEGIN through each function, and prints the functions after which the
# connection has no write transaction.
PROBE = r"""
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

static sqlite3 *db;
static sqlite3_stmt *s;

static void check(const char *function, int rc)
{
    if (s != NULL && sqlite3_step(s) != SQLITE_DONE)
        rc = 1;
    sqlite3_finalize(s);
    s = NULL;
    if (rc != 0 || sqlite3_txn_state(db, "main") != SQLITE_TXN_WRITE)
        printf("%s ", function);
    sqlite3_exec(db, "ROLLBACK", 0, 0, 0);
}

static int row(void *arg, int n, char **values, char **names) { return 0; }

int probe(const char *path)
{
    const char *sql = "begin; SELECT 1", *tail;
    char **table;

    sqlite3_open(path, &db);
    check("prepare", sqlite3_prepare(db, sql, -1, &s, &tail) || tail != sql + 6);
    check("prepare_v2", sqlite3_prepare_v2(db, "BEGIN IMMEDIATE", 5, &s, 0));
    check("prepare_v3", sqlite3_prepare_v3(db, "BEGIN", -1, 0, &s, 0));
    check("prepare16", sqlite3_prepare16(db, u"BEGIN", -1, &s, 0));
    check("prepare16_v2", sqlite3_prepare16_v2(db, u"BEGIN", -1, &s, 0));
    check("prepare16_v3", sqlite3_prepare16_v3(db, u"BEGIN", -1, 0, &s, 0));
    check("exec", sqlite3_exec(db, "SELECT 1; BEGIN", 0, 0, 0));
    check("exec_rows", sqlite3_exec(db, "SELECT 1; BEGIN", row, 0, 0));
    check("get_table", sqlite3_get_table(db, "BEGIN", &table, 0, 0, 0));
    return fflush(stdout) || sqlite3_close(db);
}

int main(int argc, char **argv) { return probe(argv[1]); }
"""
DEEP = """
import ctypes, os, sys
ctypes.CDLL(sys.argv[1], os.RTLD_DEEPBIND).probe(sys.argv[2].encode())
"""
CTYPES = """
import ctypes, sys
sqlite, db = ctypes.CDLL("libsqlite3.so.0"), ctypes.c_void_p()
sqlite.sqlite3_open(sys.argv[1].encode(), ctypes.byref(db))
sqlite.sqlite3_exec(db, b"BEGIN", None, None, None)
print(sqlite.sqlite3_txn_state(db, None))
"""
IMMEDIATE = {"MARMOT_BEGIN": "immediate"}
SPELLINGS = [
    "BEGIN",
    "begin transaction;",
    "BEGIN DEFERRED",
    "Begin\tDeferred\nTransaction immediate_",
    'BEGIN TRANSACTION "deferred"',
    "\ufeff ; -- it's\n /* ; */ BEGIN/**/DEFERRED/**/",
]
SCRIPT = """
CREATE TEMP TABLE "a;begin"([b;begin], `c;begin` DEFAULT 'it''s; begin');
CREATE TEMP TRIGGER t AFTER INSERT ON "a;begin" BEGIN SELECT 1 - 2 / 3; END;
BEGIN EXCLUSIVE; COMMIT; /* ; begin */ BEGIN; END; BEGIN DEFERRED
"""


class Begin(SharedCase):
    prepared: ClassVar = {"main": ROWS}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        folder = tempfile.TemporaryDirectory(prefix="marmot-begin-")
        cls.addClassCleanup(folder.cleanup)
        cls.folder = pathlib.Path(folder.name)
        (cls.folder / "probe.c").write_text(PROBE)
        for name, flags in ("probe", []), ("probe.so", ["-shared", "-Wl,-z,now"]):
            subprocess.run(
                ["gcc", "-w", "-fPIC", *flags, "-o", name, "probe.c", "-lsqlite3"],
                cwd=cls.folder,
                check=True,
            )

    def output(self, *command, env=IMMEDIATE):
        done = marmot.run(command, preload=True, env=env)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def test_every_spelling_takes_the_write_lock(self):
        holder = self.session(1, env=IMMEDIATE)
        other = self.session(1, busy_ms=0, env=IMMEDIATE)
        for spelling in SPELLINGS:
            with self.subTest(spelling):
                holder.sql(spelling)
                self.assertRefused(other, spelling)
                holder.sql("ROLLBACK")

    def test_every_function_takes_the_write_lock(self):
        probe, path = self.folder / "probe", self.shared[1].path()
        self.assertEqual(self.output(probe, path), "")
        self.assertEqual(len(self.output(probe, path, env={}).split()), 9)
        self.assertEqual(len(self.output(probe, self.folder / "plain.db").split()), 9)

    def test_modules_that_bypass_the_preloaded_library(self):
        path = self.shared[1].path()
        python = marmot.PYTHON, "-S", "-c"
        self.assertEqual(self.output(*python, DEEP, self.folder / "probe.so", path), "")
        self.assertEqual(self.output(*python, CTYPES, path), "2\n")

    def test_only_begin_statements_of_a_script_change(self):
        command = ["sqlite3", self.shared[1].path()]
        listing = "; SELECT sql FROM temp.sqlite_schema"
        self.assertEqual(
            self.output(*command, SCRIPT + listing),
            self.output(*command, SCRIPT + listing, env={}),
        )
        exec_script = CTYPES.replace('b"BEGIN"', "sys.argv[2].encode()").replace(
            "db, None))", 'db, b"main"))'
        )
        self.assertEqual(
            self.output(marmot.PYTHON, "-S", "-c", exec_script, command[1], SCRIPT),
            "2\n",
        )

    def test_vacuum_keeps_its_own_transaction(self):
        versions = sorted(marmot.ROOT.glob("build/sqlite-3.[4-9]*"))
        for number, library in enumerate(["", *versions]):
            with self.subTest(library):
                session = self.session(1, env={**IMMEDIATE, "LD_LIBRARY_PATH": library})
                count = session.value("SELECT count(*) FROM rows")
                copy = self.folder / f"copy{number}.db"
                session.sql("VACUUM")
                session.sql(f"VACUUM INTO '{copy}'")
                self.assertEqual(
                    self.output("sqlite3", copy, "SELECT count(*) FROM rows"), f"{count}\n"
                )

    def test_a_query_only_connection_can_begin(self):
        reader = self.session(1, env=IMMEDIATE)
        reader.sql("PRAGMA query_only=1")
        reader.sql("BEGIN")
        self.writes(self.session(2), "INSERT INTO rows VALUES('other', 1)")

    def test_doctor_reports_whether_it_applies(self):
        own = self.folder / "own"
        subprocess.run(
            ["gcc", "-w", "-o", own, self.folder / "probe.c"]
            + ["-l:libsqlite3.a", "-lm", "-lz", "-ldl"],
            check=True,
        )

        def findings(program, *variables):
            report = self.output(
                "env",
                *variables,
                marmot.MARMOT,
                "doctor",
                "-json",
                "-pane",
                f"localhost:{self.shared[1].pane}",
                program,
            )
            return " ".join(f["what"] for f in json.loads(report)["findings"])

        self.assertIn("MARMOT_BEGIN applies", findings(self.folder / "probe"))
        self.assertNotIn("no busy timeout", findings(self.folder / "probe"))
        self.assertRegex(findings(own), "gets Marmot's VFS")
        self.assertNotIn("no busy timeout", findings(own))
        without = findings(own, "MARMOT_FIND_SQLITE=off")
        self.assertRegex(without, "does not apply.*no busy timeout by default")
        self.assertEqual(len(self.output(own, self.shared[1].path()).split()), 9)


if __name__ == "__main__":
    unittest.main()
