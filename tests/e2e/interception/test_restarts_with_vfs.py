"""With the VFS, a program is ended only if it would otherwise report a wrong result.

The program has only the names by which the library recognizes a driver.
tests/drivers runs the real ones, and test_driver_restarts.py covers programs without the VFS."""

import pathlib
import shutil
import subprocess
import unittest

import marmot
from case import Case

import pane

EXITS = "exits with status 75 to be restarted, because"
INSERT = "INSERT INTO rows VALUES('a', 1)"
COUNT = "SELECT count(*) FROM rows"
# Reads lines of "ACTION ARGUMENT", and prints SQLite's result for each.
PROGRAM = """
import ctypes as t, mmap, sys, tempfile
path, library, extension, driver = sys.argv[1:]
c, db, cursor = t.CDLL(library), t.c_void_p(), t.c_void_p()
if driver == "sqlx":
    t.CDLL(None).prctl(15, b"sqlx-sqlite-worker-0")
if driver == "sqlite-jdbc":
    with tempfile.NamedTemporaryFile(suffix="-libsqlitejdbc.so") as file:
        file.truncate(1)
        mapping = mmap.mmap(file.fileno(), 1)
if driver.endswith(".so"):
    t.CDLL(driver, t.RTLD_GLOBAL)
if extension:
    c.sqlite3_open(b":memory:", t.byref(db))
    c.sqlite3_enable_load_extension(db, 1)
    assert c.sqlite3_load_extension(db, extension.encode(), None, None) == 0
assert c.sqlite3_open_v2(path.encode(), t.byref(db), 2, b"marmot" if extension else None) == 0
c.sqlite3_extended_result_codes(db, 1)
c.sqlite3_busy_timeout(db, 20000)
actions = {
    "exec": lambda sql: c.sqlite3_exec(db, sql, None, None, None),
    "open": lambda sql: c.sqlite3_prepare_v2(db, sql, -1, t.byref(cursor), None) or c.sqlite3_step(cursor),
    "step": lambda _: c.sqlite3_step(cursor),
    "reset": lambda _: c.sqlite3_reset(cursor),
    "finalize": lambda _: c.sqlite3_finalize(cursor),
    "close": lambda _: c.sqlite3_close(db),
}
for line in sys.stdin:
    action, _, argument = line.strip().partition(" ")
    print(actions[action](argument.encode()), flush=True)
"""
OK, BUSY, IOERR_WRITE, ROW, ABORT_ROLLBACK, UNKNOWN = 0, 5, 778, 100, 516, 51210


class Program(Case):
    extension = str(marmot.BUILD / "libmarmot")

    def start(self, driver="", library="libsqlite3.so.0", **variables):
        self.program = self.enterContext(
            marmot.spawn(
                [marmot.PYTHON, "-c", PROGRAM, self.node.path(), library, self.extension, driver],
                env=marmot.environment(not self.extension, **variables),
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
            )
        )
        self.assertEqual(self.ask("exec", COUNT), OK)

    def setUp(self):
        self.node = self.rows_cluster(1)[1]

    def send(self, *words):
        print(*words, file=self.program.stdin, flush=True)

    def receive(self):
        """Returns None if the program has exited."""
        line = self.program.stdout.readline()
        return int(line) if line else None

    def ask(self, *words):
        self.send(*words)
        return self.receive()

    def is_restart_due(self):
        return "marmot-restart-due" in pathlib.Path(f"/proc/{self.program.pid}/maps").read_text()

    def assertEnded(self, reason):
        self.assertEqual(self.program.wait(marmot.DEADLINE), 75)
        self.assertEqual(self.program.stderr.read().count(f"{EXITS} {reason}"), 1)
        self.node.wait_log(f"W program_restarted .*{EXITS} {reason}")
        self.assertIn("program-restarted", str(pane.ask(self.node, "/health").json()["conditions"]))


class Returning(Program):
    def fail_after_the_row(self, action, begin=""):
        """The node is back when the statement commits, so that it gets the report."""
        self.assertEqual(self.ask("exec", begin), OK)
        self.assertEqual(self.ask("open", f"{INSERT} RETURNING rowid"), ROW)
        self.node.kill()
        self.node.start().wait_log(r"\bleader\b")
        return self.ask(action)

    def test_a_commit_that_fails_in_a_reset_ends_the_program(self):
        for action in "reset", "finalize":
            self.start()
            self.assertIsNone(self.fail_after_the_row(action))
            self.assertEnded("it has read a row from RETURNING")

    def test_a_commit_that_fails_in_a_step_is_an_error(self):
        self.start()
        for _ in range(2):
            self.assertEqual(self.fail_after_the_row("step"), ABORT_ROLLBACK)
            self.assertEqual(self.ask("finalize"), ABORT_ROLLBACK)
        self.assertEqual(self.ask("exec", INSERT), OK)
        self.assertSees(self.node, [(1,)], COUNT)

    def test_a_transaction_gets_the_error_at_its_commit(self):
        self.start()
        self.assertEqual(self.fail_after_the_row("reset", "BEGIN"), OK)
        self.assertEqual(self.ask("exec", "COMMIT"), ABORT_ROLLBACK)

    def runtime_with(self, symbol):
        library = self.node.folder / f"{symbol}.so"
        subprocess.run(["cc", "-shared", "-xc", "-", "-o", library], input=f"int {symbol};", text=True, check=True)
        return library

    def test_php_and_perl_are_ended_if_a_step_fails_after_a_row(self):
        for symbol in "zend_throw_exception", "perl_run":
            self.start(self.runtime_with(symbol))
            self.assertIsNone(self.fail_after_the_row("step"))
            self.assertEnded("it has read a row from RETURNING")

    def test_go_sqlx_and_the_variable_continue(self):
        go = self.runtime_with("_cgo_topofstack")
        for options in {"driver": go}, {"driver": "sqlx"}, {"MARMOT_AFTER_FAILURE": "continue"}:
            self.start(**options)
            self.assertEqual(self.fail_after_the_row("reset"), ABORT_ROLLBACK)


class Begin(Program):
    def time_out(self, driver="sqlite-jdbc", begin="begin immediate;", **variables):
        self.node.wait_ready()
        self.start(driver, **variables)
        self.node.stop()
        self.assertEqual(self.ask("exec", f"PRAGMA busy_timeout=50;{begin}"), BUSY)
        self.assertEqual(self.ask("exec", f"PRAGMA busy_timeout=20000;{COUNT}"), OK)
        self.node.start().wait_ready()

    def test_jdbc_is_ended_before_it_writes_outside_its_transaction(self):
        self.time_out()
        self.assertTrue(self.is_restart_due())
        self.assertIsNone(self.ask("exec", INSERT))
        self.assertEnded("its driver sqlite-jdbc")
        self.assertEqual(self.node.cluster.session(1).value(COUNT), 0)

    def test_the_next_begin_or_a_close_avoids_that(self):
        for request in ("exec", f"begin immediate;commit;{INSERT}"), ("close",):
            self.time_out()
            self.assertEqual(self.ask(*request), OK)
            self.assertFalse(self.is_restart_due())

    def test_other_programs_continue(self):
        for options in {"driver": ""}, {"begin": "BEGIN IMMEDIATE"}, {"MARMOT_AFTER_FAILURE": "continue"}:
            self.time_out(**options)
            self.assertFalse(self.is_restart_due())
            self.assertEqual(self.ask("exec", INSERT), OK)

    def test_a_timeout_in_commit_does_not_deny_the_commit(self):
        self.start("sqlite-jdbc")
        self.assertEqual(self.ask("exec", f"begin immediate;{INSERT};PRAGMA busy_timeout=2000"), OK)
        self.node.process.terminate()  # It waits for the open transaction.
        self.node.wait_log("stopping")
        self.assertEqual(self.ask("exec", "commit;begin immediate;"), UNKNOWN)
        self.assertEqual(marmot.read_plain(self.node.path(), COUNT), [(1,)])
        self.assertEqual(self.ask("exec", "PRAGMA busy_timeout=50;begin immediate;"), BUSY)


class BeginPreloaded(Begin):
    extension = ""


class ModulesWithoutVfs(Program):
    extension = ""

    def fail_transaction(self, name):
        maps = subprocess.check_output(
            [marmot.PYTHON, "-c", "import sqlite3; print(open('/proc/self/maps').read())"],
            env=marmot.environment(False), text=True,
        )
        module = self.node.folder / name
        module.parent.mkdir(exist_ok=True)
        shutil.copy(next(word for word in maps.split() if "libsqlite3" in word), module)
        self.start(library=module, LD_PRELOAD=marmot.alone(marmot.PRELOAD, self.node.folder))
        self.assertEqual(self.ask("exec", f"BEGIN;{INSERT}"), OK)
        self.node.kill()
        self.assertEqual(self.ask("exec", "COMMIT"), IOERR_WRITE)
        self.node.start().wait_ready()

    def test_an_unknown_module_is_ended_before_it_writes_again(self):
        self.fail_transaction("driver.node")
        self.assertEqual(self.ask("exec", COUNT), OK)
        self.assertIsNone(self.ask("exec", INSERT))
        self.assertEnded("its driver driver.node")

    def test_a_known_module_continues(self):
        self.fail_transaction("@libsql/index.node")
        self.assertEqual(self.ask("exec", INSERT), OK)


if __name__ == "__main__":
    unittest.main()
