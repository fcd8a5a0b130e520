"""One ROLLBACK succeeds after Marmot has failed a transaction, unless a part has committed."""

import subprocess
import unittest

import marmot
from case import ROWS, Case

INSERT = "INSERT INTO rows VALUES('lost', 1)"
ABORTED = "abort due to ROLLBACK"
PYTHON_3_12 = "python3"  # marmot.PYTHON is the system's, which may be older.
NONE_ACTIVE = "no transaction is active"
# Reads lines of "CONNECTION SQL", and answers each with one line.
PROGRAM = """
import os, sqlite3, sys
path, options, extension, connect = sys.argv[1:]
if extension:
    loader = sqlite3.connect(":memory:")
    loader.enable_load_extension(True)
    loader.load_extension(extension)
connections, traced = {}, []
for line in sys.stdin:
    name, sql = line.rstrip("\\n").split(" ", 1)
    if name not in connections:
        uri = f"file:{path}?{options}"
        connections[name] = sqlite3.connect(uri, uri=True, timeout=20, **eval(f"dict({connect})"))
        connections[name].set_trace_callback(traced.append)
    db = connections[name]
    try:
        if sql == "fork" and os.fork():
            os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
        if sql in ("commit()", "rollback()"):
            getattr(db, sql[:-2])()
        elif sql not in ("fork", "traced"):
            db.execute(sql.replace("\\\\n", "\\n")).fetchall()
        answer = traced[-1] if sql == "traced" else "ok"
    except sqlite3.Error as error:
        answer = error
    print(answer, "open" * db.in_transaction, flush=True)
"""


class Preloaded(Case):
    extension = ""

    def setUp(self):
        self.node = self.rows_cluster(1)[1]

    def start(self, options="", python=marmot.PYTHON, connect="isolation_level=None"):
        options += "&vfs=marmot" * bool(self.extension)
        self.program = self.enterContext(
            marmot.spawn(
                [python, "-c", PROGRAM, self.node.path(), options, self.extension, connect],
                env=marmot.environment(not self.extension),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
            )
        )

    def run_sql(self, sql, connection="a"):
        print(connection, sql, file=self.program.stdin, flush=True)
        return self.program.stdout.readline().strip()

    def crash_node(self):
        self.node.kill()
        self.node.start()

    def fail_transaction(self, begin="BEGIN", end="COMMIT", connection="a"):
        self.assertEqual(self.run_sql(begin, connection), "ok open")
        self.assertEqual(self.run_sql(INSERT, connection), "ok open")
        self.crash_node()
        self.assertEqual(self.run_sql(end, connection), ABORTED)

    def test_one_rollback_succeeds_and_a_repeated_commit_fails(self):
        self.start()
        for begin, end, rollback in (
            ("BEGIN", "COMMIT", "ROLLBACK"),
            ("BEGIN IMMEDIATE", "/* why */ end", "-- why\\n rollback /* a */ transaction ;"),
            ("SAVEPOINT s", "COMMIT", "ROLLBACK"),
        ):
            self.fail_transaction(begin, end)
            self.assertIn(NONE_ACTIVE, self.run_sql("COMMIT"))
            self.assertIn("no such savepoint", self.run_sql("ROLLBACK TO s"))
            self.assertEqual(self.run_sql("SELECT * FROM rows"), "ok")
            self.assertIn(NONE_ACTIVE, self.run_sql("ROLLBACK", "b"))
            self.assertEqual(self.run_sql(rollback), "ok")
            self.assertIn(NONE_ACTIVE, self.run_sql(rollback))
        self.assertEqual(self.run_sql("INSERT INTO rows VALUES('kept', 1)"), "ok")
        self.assertSees(self.node, [("kept",)], "SELECT tag FROM rows")

    def test_no_rollback_succeeds_after_a_later_transaction(self):
        self.start()
        for statements in ["BEGIN", "COMMIT"], ["SAVEPOINT s", "COMMIT"], ["BEGIN", "ROLLBACK"]:
            self.fail_transaction()
            for statement in statements:
                self.assertRegex(self.run_sql(statement), "^ok")
            self.assertIn(NONE_ACTIVE, self.run_sql("ROLLBACK"), statements)

    def test_writes_after_a_failed_commit_are_kept_and_leave_the_rollback(self):
        kept = "INSERT INTO rows VALUES('kept', 1)"
        self.start()
        for statements in [kept, kept], ["CREATE TEMP TABLE local(a)"], ["SAVEPOINT s", kept, "RELEASE s"]:
            self.fail_transaction()
            for statement in statements:
                self.assertRegex(self.run_sql(statement), "^ok")
            self.assertEqual(self.run_sql("ROLLBACK"), "ok", statements)
            self.assertIn(NONE_ACTIVE, self.run_sql("ROLLBACK"), statements)
        self.assertSees(self.node, [("kept",)] * 3, "SELECT tag FROM rows")

    def test_no_rollback_succeeds_after_a_partial_commit(self):
        local = self.node.folder / "local.db"
        marmot.make_database(local, ROWS)
        self.start()
        replicated = f"file:{self.node.path()}" + "?vfs=marmot" * bool(self.extension)
        for statement in (
            f"ATTACH '{local}' AS local",
            f"ATTACH '{replicated}' AS last",
            "BEGIN",
            "INSERT INTO local.rows VALUES('kept', 1)",
            "INSERT INTO last.rows VALUES('lost', 1)",
        ):
            self.assertRegex(self.run_sql(statement), "^ok")
        self.crash_node()
        self.assertEqual(self.run_sql("COMMIT"), "disk I/O error")
        self.assertEqual(marmot.read_plain(local, "SELECT tag FROM rows"), [("kept",)])
        self.assertIn(NONE_ACTIVE, self.run_sql("ROLLBACK"))

    def spill_after_a_crash(self):
        large = """WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n LIMIT 2000)
            INSERT INTO rows SELECT zeroblob(3000), i FROM n"""
        for statement in "PRAGMA cache_size=4", "BEGIN IMMEDIATE", "SAVEPOINT inner_part":
            self.assertRegex(self.run_sql(statement), "^ok")
        self.crash_node()
        return self.run_sql(" ".join(large.split()))

    def test_the_savepoints_of_a_large_transaction_last_until_its_commit(self):
        self.start()
        self.assertEqual(self.spill_after_a_crash(), "ok open")
        self.assertEqual(self.run_sql("ROLLBACK TO inner_part"), "ok open")
        self.assertEqual(self.run_sql(INSERT), "ok open")
        self.assertEqual(self.run_sql("COMMIT"), ABORTED)
        self.assertEqual(self.run_sql("ROLLBACK"), "ok")
        self.assertEqual(self.run_sql("INSERT INTO rows VALUES('kept', 1)"), "ok")
        self.assertSees(self.node, [("kept",)], "SELECT tag FROM rows")

    def test_each_connection_of_a_shared_cache_has_its_own(self):
        self.start("cache=shared")
        self.fail_transaction(connection="a")
        self.assertIn(NONE_ACTIVE, self.run_sql("ROLLBACK", "b"))
        self.fail_transaction(connection="b")
        for connection in "ab":
            self.assertEqual(self.run_sql("ROLLBACK", connection), "ok")

    def test_a_forked_child_inherits_it(self):
        self.start()
        self.fail_transaction()
        for statement in "fork", "ROLLBACK", "INSERT INTO rows VALUES('kept', 1)":
            self.assertEqual(self.run_sql(statement), "ok")

    def test_the_trace_callback_keeps_working(self):
        self.start()
        for _ in range(2):
            self.fail_transaction()
            for statement in "SELECT 1", "ROLLBACK", "SELECT 2":
                self.assertEqual(self.run_sql(statement), "ok")
                self.assertEqual(self.run_sql("traced"), statement)

    def start_python(self, options):
        if subprocess.call([PYTHON_3_12, "-c", "import sys; sys.exit(sys.version_info < (3, 12))"]):
            self.skipTest("python3 has no autocommit=False")
        self.start(python=PYTHON_3_12, connect=options)

    def fail_commit_method(self):
        self.assertEqual(self.run_sql(INSERT), "ok open")
        self.crash_node()
        self.assertEqual(self.run_sql("commit()"), ABORTED)

    def test_python_without_autocommit_cannot_write_until_it_rolls_back(self):
        self.start_python("autocommit=False")
        self.fail_commit_method()
        for statement in "CREATE TABLE other(a)", INSERT, INSERT:
            self.assertEqual(self.run_sql(statement), ABORTED)
        self.assertEqual(self.run_sql("rollback()"), "ok open")
        self.assertEqual(self.run_sql("INSERT INTO rows VALUES('kept', 1)"), "ok open")
        self.assertEqual(self.run_sql("commit()"), "ok open")
        self.assertSees(self.node, [("kept",)], "SELECT tag FROM rows")

    def test_pythons_default_mode_needs_no_rollback(self):
        self.start_python("")
        self.fail_commit_method()
        self.fail_commit_method()
        self.run_sql("CREATE TABLE IF NOT EXISTS other(a)")  # This one may be refused.
        self.assertEqual(self.run_sql("CREATE TABLE IF NOT EXISTS other(a)"), "ok")

    def test_python_with_its_own_begin_is_never_refused(self):
        self.start_python("autocommit=True")
        self.fail_transaction()
        self.assertEqual(self.run_sql(INSERT), "ok")
        self.start_python("isolation_level=None")
        self.assertEqual(self.run_sql("BEGIN"), "ok open")
        self.fail_commit_method()
        self.assertEqual(self.run_sql(INSERT), "ok")


class Extension(Preloaded):
    extension = str(marmot.BUILD / "libmarmot")


if __name__ == "__main__":
    unittest.main()
