"""A compiled-in driver that has lost track of its transaction never writes again.

The program has only the names by which the library recognizes such a driver.
tests/drivers runs the real ones."""

import os
import shutil
import subprocess
import unittest

import marmot
from case import Case
from companion import WEB, Application, start_nodes
from methods import SUPERVISED

import pane

INSERT = "INSERT INTO rows VALUES('a', 1)"
COUNT = "SELECT count(*) FROM rows"
REASON = "exits with status 75 to be restarted, because its driver"
DRIVER = """
import ctypes, mmap, os, sqlite3, sys, tempfile
def imitate(driver):
    global library
    if driver == "sqlx":
        ctypes.CDLL(None).prctl(15, b"sqlx-sqlite-worker-0")
    if driver == "sqlite-jdbc":
        with tempfile.NamedTemporaryFile(suffix="-libsqlitejdbc.so") as file:
            file.truncate(1)
            library = mmap.mmap(file.fileno(), 1)
connections = {}
def serve(path, lines, answers):
    for line in lines:
        name, sql = line.rstrip("\\n").split(" ", 1)
        if name not in connections:
            connections[name] = sqlite3.connect(path, timeout=20, isolation_level=None)
            connections[name].create_function("usleep", 1, ctypes.CDLL(None).usleep)
        try:
            connections.pop(name).close() if sql == "close" else connections[name].execute(sql).fetchall()
            print("ok", file=answers, flush=True)
        except sqlite3.Error as error:
            print(error, file=answers, flush=True)
"""
PROGRAM = DRIVER + "imitate(sys.argv[2]); serve(sys.argv[1], sys.stdin, sys.stdout)"


def conditions(node):
    return {c["name"]: c["text"] for c in pane.ask(node, "/health").json()["conditions"]}


class Failures(Case):
    """The subclass sets `node`, and the files `lines` and `answers` of its program."""

    node = lines = answers = None

    def send(self, sql, connection="a"):
        print(connection, sql, file=self.lines, flush=True)

    def run_sql(self, sql, connection="a"):
        self.send(sql, connection)
        return self.answers.readline().strip()

    def fail_transaction(self):
        """The node is down afterwards."""
        for statement in "BEGIN IMMEDIATE", INSERT:
            self.assertEqual(self.run_sql(statement), "ok")
        self.node.kill()
        self.assertEqual(self.run_sql("COMMIT"), "disk I/O error")


class Preloaded(Failures):
    via = ()

    def start(self, driver, wrapper=(), **variables):
        self.node = self.rows_cluster(1)[1]
        if not self.via:
            variables["LD_PRELOAD"] = marmot.alone(marmot.PRELOAD, self.node.folder)
        self.program = self.enterContext(
            marmot.spawn(
                [*self.via, *wrapper, marmot.PYTHON, "-c", PROGRAM, self.node.path(), driver],
                env=marmot.environment(False, MARMOT_LOCK_WAIT=50, **variables),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                text=True,
            )
        )
        self.lines, self.answers = self.program.stdin, self.program.stdout
        self.assertEqual(self.run_sql(COUNT, "b"), "ok")

    def assertRestarts(self, driver, connection="a"):
        self.node.start().wait_ready()
        self.assertEqual(self.run_sql(INSERT, connection), "")
        self.assertEqual(self.program.wait(marmot.DEADLINE), 75)
        self.assertEqual(self.program.stderr.read().count(f"{REASON} {driver} "), 1)
        self.node.wait_log(f"W program_restarted .*{REASON} {driver} ")
        self.assertIn(REASON, conditions(self.node)["program-restarted"])
        self.assertEqual(self.node.cluster.session(1).value(COUNT), 0)

    def assertContinues(self):
        self.node.start().wait_ready()
        self.assertEqual(self.run_sql(INSERT), "ok")
        self.assertSees(self.node, [(1,)], COUNT)

    def test_it_reads_until_it_could_write_again(self):
        for driver in "sqlx", "sqlite-jdbc":
            self.start(driver)
            self.fail_transaction()
            self.assertEqual(self.run_sql(COUNT), "ok")
            self.assertRestarts(driver, "b")

    def test_other_drivers_continue(self):
        self.start("another")
        self.fail_transaction()
        self.assertContinues()

    def test_the_variable_turns_it_off(self):
        self.start("sqlx", MARMOT_AFTER_FAILURE="continue")
        self.fail_transaction()
        self.assertContinues()

    def test_only_closing_the_failed_connection_avoids_it(self):
        for next_writer in "a", "b":
            self.start("sqlx")
            self.fail_transaction()
            self.assertEqual(self.run_sql("close"), "ok")
            self.node.start().wait_ready()
            self.assertEqual(self.run_sql(INSERT, next_writer), "ok")
        self.start("sqlx")
        self.fail_transaction()
        self.assertEqual(self.run_sql("close", "b"), "ok")
        self.assertRestarts("sqlx")

    def time_out(self):
        self.assertEqual(self.run_sql("PRAGMA busy_timeout=50"), "ok")
        self.node.stop()
        self.assertEqual(self.run_sql("BEGIN IMMEDIATE"), "database is locked")
        self.assertEqual(self.run_sql("PRAGMA busy_timeout=20000"), "ok")

    def test_a_timeout_in_an_outage_counts_only_for_jdbc(self):
        self.start("sqlite-jdbc")
        self.time_out()
        self.assertRestarts("sqlite-jdbc", "b")
        self.start("sqlx")
        self.time_out()
        self.assertContinues()

    def test_a_sleep_after_the_next_request_does_not_hide_the_timeout(self):
        self.start("sqlite-jdbc")
        self.time_out()
        for statement in COUNT, "SELECT usleep(1000)":
            self.assertEqual(self.run_sql(statement), "ok")
        self.assertRestarts("sqlite-jdbc")


class Waiting(Failures):
    via = ()
    start = Preloaded.start

    def test_jdbc_continues_after_an_outage_that_it_has_waited_for(self):
        self.start("sqlite-jdbc")
        self.node.stop()
        self.send(INSERT)
        with open(f"/proc/{self.program.pid}/maps", encoding="utf-8") as maps:
            self.assertBecomes(lambda: maps.seek(0) or "marmot-restart-due" in maps.read(), True)
            self.node.start().wait_ready()
            self.assertEqual(self.answers.readline(), "ok\n")
            self.assertNotIn("marmot-restart-due", maps.seek(0) or maps.read())


class Supervised(Preloaded):
    via = SUPERVISED

    def test_a_wrapper_cannot_hide_the_status(self):
        directory = self.cluster(1, start=False).folder
        for preload in "", marmot.alone(marmot.PRELOAD, directory):
            self.start("sqlx", ["sh", "-c", f'LD_PRELOAD={preload} "$@"; true', "-"])
            self.fail_transaction()
            self.assertRestarts("sqlx")


# The unit's main process is the web server, and its child has the driver.
SERVICE = f"""{DRIVER}
import signal
signal.signal(signal.SIGTERM, lambda *_: sys.exit(open(sys.argv[5] + ".stopped", "w").close()))
if os.fork() == 0:
    ctypes.CDLL(None).prctl(1, signal.SIGKILL)
    imitate("sqlx")
    serve(sys.argv[4], open(sys.argv[5]), open(sys.argv[6], "w"))
    os._exit(0)
{WEB}"""


class Connected(Failures):
    def test_the_companion_restarts_the_service_in_order_after_the_outage(self):
        cluster = self.cluster(1, start=False)
        marmot.make_database(cluster[1].path(), "CREATE TABLE rows(tag, n)")
        node = self.node = start_nodes(cluster)[1]
        lines, answers = node.folder / "lines", node.folder / "answers"
        os.mkfifo(lines)
        os.mkfifo(answers)
        app = Application(node, singletons=())
        self.addCleanup(app.kill)
        app.unit("web", SERVICE, app.port, app.answer, app.ip, node.path(), lines, answers)
        unit = app.env["UNITS"] / "web.service"
        alone = shutil.copy(marmot.PRELOAD, node.folder)
        unit.write_text(unit.read_text().replace(str(marmot.PRELOAD), str(alone)))
        app.systemctl("start", "web", "worker")
        self.lines = self.enterContext(open(lines, "w", encoding="utf-8"))
        self.answers = self.enterContext(open(answers, encoding="utf-8"))
        self.assertBecomes(app.start().state, "running")
        first, worker = app.pid("web"), app.pid("worker")

        self.fail_transaction()
        self.assertBecomes(app.state, "failed")
        self.assertEqual(self.run_sql(COUNT), "ok")
        self.assertEqual(app.pid("web"), first)
        node.start("-config", node.folder / "marmot.conf").wait_ready()
        self.assertBecomes(lambda: pane.ask(node, "/health").status, 200)
        self.assertNotIn(app.pid("web"), (first, None))
        self.assertEqual(app.pid("worker"), worker)
        self.assertTrue(lines.with_suffix(".stopped").exists())
        self.assertRegex(conditions(node)["program-restarted"], "web.service was restarted")
        self.assertIn("restarting web.service, which needs a restart", app.log())


if __name__ == "__main__":
    unittest.main()
