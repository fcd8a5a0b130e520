"""One ROLLBACK succeeds after Marmot has failed a transaction, unless a part has committed."""

import subprocess
import unittest

import marmot
from case import ROWS, Case

INSERT = "INSERT INTO rows VALUES('lost', 1)"
NONE_ACTIVE = "no transaction is active"
# Reads lines of "CONNECTION SQL", and answers each with one line.
PROGRAM = """
import os, sqlite3, sys
path, options, extension = sys.argv[1:]
if extension:
    loader = sqlite3.connect(":memory:")
    loader.enable_load_extension(True)
    loader.load_extension(extension)
connections, traced = {}, []
for line in sys.stdin:
    name, sql = line.rstrip("\\n").split(" ", 1)
    if name not in connections:
        uri = f"file:{path}?{options}"
        connections[name] = sqlite3.connect(uri, uri=True, timeout=20, isolation_level=None)
        connections[name].set_trace_callback(traced.append)
    db = connections[name]
    try:
        if sql == "fork" and os.fork():
            os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
        if sql not in ("fork", "traced"):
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

    def start(self, options=""):
        options += "&vfs=marmot" * bool(self.extension)
        self.program = self.enterContext(
            marmot.spawn(
                [marmot.PYTHON, "-c", PROGRAM, self.node.path(), options, self.extension],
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
        self.assertEqual(self.run_sql(end, connection), "abort due to ROLLBACK")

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

    def test_no_rollback_succeeds_after_a_later_commit(self):
        self.start()
        for statements in (
            ["INSERT INTO rows VALUES('kept', 1)"],
            ["CREATE TEMP TABLE local(a)"],
            ["BEGIN", "COMMIT"],
        ):
            self.fail_transaction()
            for statement in statements:
                self.assertRegex(self.run_sql(statement), "^ok")
            self.assertIn(NONE_ACTIVE, self.run_sql("ROLLBACK"), statements)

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
        self.assertEqual(self.run_sql("COMMIT"), "abort due to ROLLBACK")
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

    def test_only_the_extension_replaces_the_trace_callback(self):
        self.start()
        self.fail_transaction()
        self.assertEqual(self.run_sql("ROLLBACK"), "ok")
        self.assertEqual(self.run_sql("traced"), "COMMIT" if self.extension else "ROLLBACK")


class Extension(Preloaded):
    extension = str(marmot.BUILD / "libmarmot")


if __name__ == "__main__":
    unittest.main()
